//! The grammar of all goals: a figure, a sign and a bound, like `stale <= 1%`. Each command knows its own figures.

use tidemark_core::span::Span;

/// A goal in its three parts, without the spaces around them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Inequality<'a> {
    /// What is before the sign.
    pub figure: &'a str,
    /// The sign.
    pub sign: Sign,
    /// What is after it.
    pub bound: &'a str,
}

/// How a figure must compare with a bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sign {
    /// Whether it is `<` or `<=`.
    pub is_upper: bool,
    /// Whether it is `<` or `>`.
    pub is_strict: bool,
}

impl<'a> Inequality<'a> {
    /// `None` without a sign. The arrow in the name of a fault like `n1 -> n2` is none.
    pub fn parse(text: &'a str) -> Option<Self> {
        ["<=", ">=", "≤", "≥", "<", ">"]
            .into_iter()
            .find_map(|word| {
                let is_sign =
                    |at: &usize| !text[..*at].ends_with('-') && !text[*at..].starts_with("<->");
                let at = text.match_indices(word).map(|(at, _)| at).find(is_sign)?;
                Some(Self {
                    figure: text[..at].trim(),
                    sign: Sign {
                        is_upper: word.starts_with(['<', '≤']),
                        is_strict: word.len() == 1,
                    },
                    bound: text[at + word.len()..].trim(),
                })
            })
    }
}

impl Sign {
    /// Whether the value is on the right side of the bound.
    pub fn holds(self, value: f64, bound: f64) -> bool {
        let room = if self.is_upper {
            bound - value
        } else {
            value - bound
        };
        room > 0.0 || room == 0.0 && !self.is_strict
    }
}

/// Reads `99.9%` or `0.999`.
pub fn share(text: &str) -> Option<f64> {
    // 99.9 divided by 100 would not be exactly 0.999.
    let percent = text.strip_suffix('%').map(|it| format!("{}e-2", it.trim()));
    percent.as_deref().unwrap_or(text).parse().ok()
}

/// Reads a time like `1.5s`.
pub fn milliseconds(text: &str) -> Option<f64> {
    Some(text.trim().parse::<Span>().ok()?.as_f64() / 1e6)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a goal is read with another meaning than it was written with.
    #[test]
    fn every_sign_has_its_meaning_beside_any_arrow() {
        for (sign, holds) in [
            ("<", [true, false, false]),
            ("<=", [true, true, false]),
            ("≤", [true, true, false]),
            (">", [false, false, true]),
            (">=", [false, true, true]),
            ("≥", [false, true, true]),
        ] {
            let text = format!("stale during n1 <-> n2 {sign}99.9 %");
            let goal = Inequality::parse(&text).unwrap();
            assert_eq!(goal.figure, "stale during n1 <-> n2");
            let bound = share(goal.bound).unwrap();
            assert_eq!(
                [0.9, 0.999, 1.0].map(|it| goal.sign.holds(it, bound)),
                holds,
                "{sign}"
            );
        }
    }
}
