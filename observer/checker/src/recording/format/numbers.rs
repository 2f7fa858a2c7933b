//! Keeps the digits of numbers that the parsers of JSON and EDN would round.

use super::split::quotation;
use std::borrow::Cow;

/// Puts such numbers in quotes, so that they are compared as texts.
pub(super) fn quote_long_numbers(form: &str) -> Cow<'_, str> {
    let bytes = form.as_bytes();
    let (mut quoted, mut copied, mut start) = (String::new(), 0, 0);
    while start < bytes.len() {
        let word = bytes[start..]
            .iter()
            .take_while(|it| it.is_ascii_alphanumeric() || b"+-.".contains(it));
        let end = match bytes[start] {
            b'"' => quotation(bytes, start + 1).unwrap_or(bytes.len()),
            _ => start + word.count().max(1),
        };
        // In EDN, digits may be part of a keyword or a symbol.
        let stands_alone = || {
            matches!(
                bytes[..start],
                [] | [.., b'"' | b' ', b':'] | [.., ..=b' ' | b',' | b'[' | b'(' | b'{']
            )
        };
        if end - start > FLOAT_DIGITS
            && let number = form[start..end].trim_end_matches(['N', 'M'])
            && stands_alone()
            && would_be_rounded(number)
        {
            quoted.extend([&form[copied..start], "\"", number, "\""]);
            copied = end;
        }
        start = end;
    }
    match copied {
        0 => form.into(),
        _ => (quoted + &form[copied..]).into(),
    }
}

fn would_be_rounded(word: &str) -> bool {
    if word.parse::<i64>().is_ok() || word.parse::<u64>().is_ok() || word.parse::<f64>().is_err() {
        return false;
    }
    let mantissa = word.split(['e', 'E']).next().unwrap_or(word);
    let digits = mantissa.trim_matches(['-', '0', '.']).replace('.', "");
    !word.contains(['.', 'e', 'E']) || digits.len() > FLOAT_DIGITS
}

/// No float needs more significant digits.
const FLOAT_DIGITS: usize = 17;
