//! Formats figures for people, in the same way for reports, plots and the terminal.

use crate::rate::Rate;
use tidemark_core::event::OperationKind;

/// Formats a count with thousands separators.
#[must_use]
pub fn count(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.char_indices() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a count with its noun, which is given in the plural: "1 read", "2,718 reads".
#[must_use]
pub fn counted(number: u64, nouns: &str) -> String {
    let noun = if number == 1 {
        nouns.strip_suffix('s').unwrap_or(nouns)
    } else {
        nouns
    };
    format!("{} {noun}", count(number))
}

/// Formats a share in per cent, never rounding it to 0% or 100%.
#[must_use]
pub fn percent(share: f64) -> String {
    format!("{}%", bare(share))
}

/// Formats a share in per cent with its interval, or as "3 of 12" if the sample is too small.
#[must_use]
pub fn rate(rate: &Rate) -> String {
    match rate.share {
        None => none(),
        Some(_) if rate.is_thin() => format!("{} of {}", count(rate.count), count(rate.of)),
        Some(share) => format!(
            "{} [{}, {}]",
            percent(share),
            bare(rate.low),
            bare(rate.high)
        ),
    }
}

/// Formats a share in per cent without its interval, or as "3 of 12" if the sample is too small.
#[must_use]
pub fn share(of: &Rate) -> String {
    match of.share {
        Some(share) if !of.is_thin() => percent(share),
        Some(_) | None => self::rate(of),
    }
}

/// Formats a probability in per cent, without trailing zeros.
#[must_use]
pub fn level(p: f64) -> String {
    format!("{}%", trimmed(p * 100.0, 3))
}

/// Formats a time in milliseconds, or in seconds from 10 s on.
#[must_use]
pub fn milliseconds(ms: f64) -> String {
    if ms >= 10_000.0 {
        return seconds(ms / 1_000.0);
    }
    format!("{}{SPACE}ms", number(ms))
}

/// Formats a time in seconds, or in milliseconds below 10 ms.
#[must_use]
pub fn seconds(s: f64) -> String {
    if s > 0.0 && s < 0.01 {
        return milliseconds(s * 1_000.0);
    }
    format!("{}{SPACE}s", number(s))
}

/// Formats a number with about three digits.
#[must_use]
pub fn number(value: f64) -> String {
    match value {
        f64::INFINITY => "∞".to_owned(),
        v if v >= 99.95 => count(v.round() as u64),
        v if v >= 9.995 || v == 0.0 || v == v.round() => trimmed(v, 1),
        v if v >= 0.0995 => trimmed(v, 2),
        v => trimmed(v, 3),
    }
}

/// The plural noun for operations of this kind.
#[must_use]
pub fn kind(kind: OperationKind) -> &'static str {
    match kind {
        OperationKind::Get => "reads",
        OperationKind::Put => "writes",
        OperationKind::Delete => "deletes",
    }
}

/// The placeholder for a missing figure.
#[must_use]
pub fn none() -> String {
    "–".to_owned()
}

/// Formats the name of a phase, such as `loss + crash`, as its faults in quotes: “loss” and “crash”.
#[must_use]
pub fn faults(phase: &str) -> String {
    let quoted: Vec<_> = phase
        .split(" + ")
        .map(|fault| format!("“{fault}”"))
        .collect();
    quoted.join(" and ")
}

/// Rewords the name of a phase that follows a fault: `after crash (2)` becomes `after the end of “crash” (2)`, because the bare name could
/// mean after the fault's start. `None` for the name of any other phase.
#[must_use]
pub fn after_fault(phase: &str) -> Option<String> {
    let fault = phase.strip_prefix("after ")?;
    // If the fault strikes again, the phases get numbers.
    let is_number = |text: &str| {
        text.strip_suffix(')')
            .is_some_and(|digits| digits.parse::<u32>().is_ok())
    };
    Some(match fault.rsplit_once(" (") {
        Some((fault, number)) if is_number(number) => {
            format!("after the end of “{fault}” ({number}")
        }
        Some(_) | None => format!("after the end of “{fault}”"),
    })
}

/// Formats a share in per cent, without the per cent sign.
pub fn bare(share: f64) -> String {
    format!("{:.*}", decimals(share), share * 100.0)
}

/// The number of decimals that keeps a share from being rounded to 0% or 100%.
fn decimals(share: f64) -> usize {
    let distance_to_end = share.min(1.0 - share);
    if distance_to_end <= 0.0 {
        0
    } else if distance_to_end >= 0.005 {
        1
    } else if distance_to_end >= 0.000_1 {
        2
    } else if distance_to_end >= 0.000_01 {
        3
    } else {
        5
    }
}

/// Formats a number with at most `decimals` decimals, without trailing zeros.
fn trimmed(value: f64, decimals: usize) -> String {
    let text = format!("{value:.decimals$}");
    if text.contains('.') {
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    } else {
        text
    }
}

/// A no-break space, which keeps a number and its unit on one line.
pub const SPACE: char = '\u{a0}';

/// Turns a clause into a sentence: capitalizes its first letter and adds a full stop.
pub fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    let first = letters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(letters).chain(['.']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rate::rate as made_up;

    fn plain(text: &str) -> String {
        text.replace(SPACE, " ")
    }

    #[test]
    fn numbers_read_well() {
        for (value, expected) in [
            (0, "0"),
            (999, "999"),
            (1_480, "1,480"),
            (1_234_567, "1,234,567"),
        ] {
            assert_eq!(plain(&count(value)), expected);
        }
        assert_eq!(counted(1, "reads"), "1 read");
        assert_eq!(counted(2_718, "reads"), "2,718 reads");
        for (value, expected) in [
            (0.0, "0 ms"),
            (0.0312, "0.031 ms"),
            (0.83, "0.83 ms"),
            (9.4, "9.4 ms"),
            (41.26, "41.3 ms"),
            (310.0, "310 ms"),
            (5_610.2, "5,610 ms"),
            (12_340.0, "12.3 s"),
        ] {
            assert_eq!(plain(&milliseconds(value)), expected);
        }
    }

    #[test]
    fn a_share_is_never_rounded_to_none_or_all() {
        for (share, expected) in [
            (0.0, "0%"),
            (1.0, "100%"),
            (0.114, "11.4%"),
            (0.9996, "99.96%"),
            (0.00004, "0.004%"),
            (0.000_001, "0.00010%"),
        ] {
            assert_eq!(plain(&percent(share)), expected);
        }
    }

    #[test]
    fn a_rate_of_too_few_opportunities_says_so() {
        assert_eq!(plain(&rate(&made_up(3, 12))), "3 of 12");
        assert_eq!(rate(&made_up(0, 0)), "–");
        assert!(plain(&rate(&made_up(712, 5_968))).starts_with("11.9% [10."));
    }
}
