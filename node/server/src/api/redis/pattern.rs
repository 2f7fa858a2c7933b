//! The patterns of KEYS, SCAN and CONFIG GET.

/// True if a glob pattern with `*`, `?`, `[a-z]`, `[^a]` and `\` matches the whole text.
pub(super) fn matches<'a>(mut pattern: &'a [u8], mut text: &'a [u8]) -> bool {
    // Only the last star backtracks, so that no pattern takes exponential time.
    let mut backtrack: Option<Backtrack<'_>> = None;
    while let Some((byte, rest)) = text.split_first() {
        if let [b'*', after_star @ ..] = pattern {
            // The star first matches nothing.
            pattern = after_star;
            backtrack = Some(Backtrack {
                pattern,
                text: rest,
            });
        } else if let Some(after_element) = match_one(pattern, *byte) {
            pattern = after_element;
            text = rest;
        } else if let Some(retry) = backtrack {
            // After a mismatch, the last star takes one more byte.
            pattern = retry.pattern;
            text = retry.text;
            backtrack = text.get(1..).map(|text| Backtrack { pattern, text });
        } else {
            return false;
        }
    }
    pattern.iter().all(|byte| *byte == b'*')
}

/// Where matching resumes after a mismatch: the pattern after the last star, and the text that is left if the star takes one more byte.
#[derive(Clone, Copy)]
struct Backtrack<'a> {
    pattern: &'a [u8],
    text: &'a [u8],
}

/// The rest of the pattern, if its first element matches the byte.
fn match_one(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    let (is_match, rest) = match pattern {
        [] => return None,
        [b'?', rest @ ..] => (true, rest),
        [b'[', b'^', class @ ..] => {
            let (is_inside, rest) = match_class(class, byte);
            (!is_inside, rest)
        }
        [b'[', class @ ..] => match_class(class, byte),
        [b'\\', literal, rest @ ..] | [literal, rest @ ..] => (*literal == byte, rest),
    };
    is_match.then_some(rest)
}

/// Matches a byte against a class like `a-z]`, given without its `[`. Returns whether the byte is in it, and the pattern after the class.
fn match_class(mut class: &[u8], byte: u8) -> (bool, &[u8]) {
    let mut is_inside = false;
    loop {
        let (first, last, rest) = match class {
            [] => return (is_inside, class),
            [b']', rest @ ..] => return (is_inside, rest),
            [b'\\', literal, rest @ ..] => (literal, literal, rest),
            [first, b'-', last, rest @ ..] => (first.min(last), first.max(last), rest),
            [literal, rest @ ..] => (literal, literal, rest),
        };
        is_inside |= (*first..=*last).contains(&byte);
        class = rest;
    }
}
