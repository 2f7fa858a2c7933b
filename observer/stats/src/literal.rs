//! Keeps users' text from being taken for markup or for a formula.

use std::borrow::Cow;

/// Escapes a text for use within one line of Markdown. Characters that cannot begin markup where they stand, as in `R < N` or `[1, 2]`,
/// are left as they are.
#[must_use]
pub fn markdown(text: &str) -> String {
    let letters: Vec<char> = text.chars().collect();
    let mut escaped = String::new();
    for (index, letter) in letters.iter().copied().enumerate() {
        let before = index.checked_sub(1).map_or(' ', |before| letters[before]);
        let after = letters.get(index + 1).copied().unwrap_or(' ');
        let is_markup = match letter {
            '\\' | '`' | '|' => true,
            '*' | '~' | '$' => index == 0 || before != ' ' || after != ' ',
            '_' => !before.is_alphanumeric() || !after.is_alphanumeric(),
            '<' | '&' => after.is_alphabetic() || "/!?#".contains(after),
            '[' => !after.is_numeric() && !"+-−∞".contains(after),
            '(' | ':' => before == ']',
            '#' | '>' => index == 0,
            '+' | '-' => index == 0 && after == ' ' && letters.len() > 1,
            _ => false,
        };
        if is_markup {
            escaped.push('\\');
        }
        escaped.push(if letter.is_control() { ' ' } else { letter });
    }
    escaped
}

/// Prepares a text for a cell of a CSV file: puts an apostrophe in front if a spreadsheet would take it for a formula.
#[must_use]
pub fn cell(text: &str) -> Cow<'_, str> {
    let has_sign = text.len() > 1 && text.starts_with(['=', '+', '-', '@']);
    if has_sign && text.parse::<f64>().is_err() {
        format!("'{text}").into()
    } else {
        text.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_would_be_markup_is_escaped() {
        for (text, escaped) in [
            (
                "Is <replica> fresh after *2* s?",
                r"Is \<replica> fresh after \*2\* s?",
            ),
            ("[a](b) [1](c) `d` _e_", r"\[a]\(b) [1]\(c) \`d\` \_e\_"),
            ("# a|b\n&amp;", r"\# a\|b \&amp;"),
            (
                "R < N: 2 * 3 [1.5, 2] t_star",
                "R < N: 2 * 3 [1.5, 2] t_star",
            ),
        ] {
            assert_eq!(markdown(text), escaped);
        }
    }

    #[test]
    fn a_name_is_no_formula_and_a_number_stays_one() {
        assert_eq!(
            ["=base", "+10 <ops>", "@a", "-1.5", "-", "a=b"].map(cell),
            ["'=base", "'+10 <ops>", "'@a", "-1.5", "-", "a=b"]
        );
    }
}
