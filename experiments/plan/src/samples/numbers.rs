//! Reads the cells of one column as times, with a decimal point or a decimal comma, and with or without units.

use super::unit::Unit;
use super::{LONGEST_MS, TableError};

/// Cells, and what is known of them.
pub(super) struct Cells {
    /// The cells, each followed by a line feed. One string takes a fraction of the memory of many.
    texts: String,
    lines: Vec<u64>,
    /// Whether the file is of a kind in which `1,200` is less than 2.
    pub(super) prefers_comma: bool,
}

impl Cells {
    pub(super) fn new() -> Self {
        Self {
            texts: String::new(),
            lines: Vec::new(),
            prefers_comma: false,
        }
    }

    pub(super) fn push(&mut self, line: u64, text: &str) {
        self.texts
            .extend(text.chars().filter(|letter| !letter.is_whitespace()));
        self.texts.push('\n');
        self.lines.push(line);
    }

    fn iter(&self) -> impl Iterator<Item = (u64, &str)> {
        self.lines.iter().copied().zip(self.texts.lines())
    }

    /// The times in milliseconds, and whether their unit was assumed. `unit` is that of cells without one.
    pub(super) fn times(
        &self,
        name: &str,
        unit: Option<Unit>,
    ) -> Result<(Vec<f64>, bool), TableError> {
        let mark = self.decimal_mark(name)?;
        let (mut times, mut bare, mut has_units) = (Vec::new(), None, false);
        for (line, text) in self.iter() {
            let (digits, word) = split(text);
            let own = Unit::named(word);
            let value = number(digits, mark).filter(|_| word.is_empty() || own.is_some());
            let ms = value.map(|value| own.or(unit).unwrap_or(Unit::MILLISECONDS).ms(value));
            let Some(ms) = ms.filter(|ms| (0.0..=LONGEST_MS).contains(ms)) else {
                let text: String = text.chars().take(SHOWN).collect();
                let reason = format!(
                    "{name} is {text:?}, but must be a time from 0 to 30 days, like 1.2 or 950 us"
                );
                return Err(TableError::new(line, reason));
            };
            has_units |= own.is_some();
            bare = bare.or((own.is_none() && ms > 0.0).then_some((line, text)));
            times.push(ms);
        }
        match bare.filter(|_| unit.is_none()) {
            Some((line, text)) if has_units => Err(TableError::new(
                line,
                format!("{name} is {text:?} without a unit, but other rows have one"),
            )),
            bare => Ok((times, bare.is_some())),
        }
    }

    /// The cells as numbers without a unit, none of them negative. `9,000` and `9.000` are thousands, unless a cell shows otherwise.
    pub(super) fn amounts(&self, name: &str) -> Result<Vec<f64>, TableError> {
        let texts = || self.iter().map(|(_, text)| text);
        let has_groups =
            |by| texts().all(|text| !text.contains(['.', ',']) || is_grouped(text, by));
        let mark = match has_groups(',') {
            true => '.',
            false if has_groups('.') && !texts().all(|text| text.ends_with(".000")) => ',',
            false => self.decimal_mark(name)?,
        };
        let read = |(line, text): (u64, &str)| {
            let amount = number(text, mark).filter(|it| it.is_finite() && *it >= 0.0);
            amount.ok_or_else(|| {
                let text: String = text.chars().take(SHOWN).collect();
                TableError::new(
                    line,
                    format!(
                        "{name} is {text:?}, but must say how often the latency occurred, like 90"
                    ),
                )
            })
        };
        self.iter().map(read).collect()
    }

    /// Warns if a cell like `1.200` may have a separator of thousands: no cell shows otherwise, and either the file's kind or a cell
    /// like `950` suggests it. Fails if both do.
    pub(super) fn doubt(&self) -> Result<Option<String>, TableError> {
        let cells = || self.iter().map(|(_, text)| split(text));
        let marked = || cells().filter(|(digits, _)| digits.contains(['.', ',']));
        let Some((first, unit)) = marked().next() else {
            return Ok(None);
        };
        let mark = if first.contains('.') { '.' } else { ',' };
        let is_open = marked()
            .all(|(digits, _)| is_grouped(digits, mark) && digits.matches(mark).count() == 1);
        let is_whole =
            |(digits, own): (&str, &str)| own == unit && matches!(digits.parse(), Ok(1..1_000_u32));
        let remedy = "save the file without separators of thousands, or with more decimals";
        match (
            is_open && self.prefers_comma && mark == '.',
            is_open && cells().any(is_whole),
        ) {
            (true, true) => Err(TableError::new(
                self.lines[cells().position(|it| it.0 == first).unwrap_or(0)],
                format!("no row shows whether {first} has a decimal point; {remedy}"),
            )),
            (false, false) => Ok(None),
            _ => Ok(Some(format!(
                "{first} is read as a number with three decimals; to be sure, {remedy}"
            ))),
        }
    }

    fn decimal_mark(&self, name: &str) -> Result<char, TableError> {
        let mut unclear = None;
        for (line, text) in self.iter() {
            let (digits, _) = split(text);
            let Some(last) = digits.rfind([',', '.']) else {
                continue;
            };
            let (mark, other) = if digits[last..].starts_with(',') {
                (',', '.')
            } else {
                ('.', ',')
            };
            if digits[..last].contains(mark) {
                return Ok(other);
            }
            if !is_grouped(digits, mark) {
                return Ok(mark);
            }
            if mark == ',' {
                unclear = unclear.or(Some((line, text)));
            }
        }
        match unclear {
            None => Ok('.'),
            Some(_) if self.prefers_comma => Ok(','),
            Some((line, text)) => Err(TableError::new(
                line,
                format!(
                    "{name} is {text:?}, and no row shows whether that is a decimal comma; write a decimal point, and no separators of thousands"
                ),
            )),
        }
    }
}

/// Whether a text is a number, with or without a unit of time.
pub(super) fn is_number(text: &str) -> bool {
    let text: String = text
        .chars()
        .filter(|letter| !letter.is_whitespace())
        .collect();
    let (digits, word) = split(&text);
    let is_one = ['.', ',']
        .into_iter()
        .any(|mark| number(digits, mark).is_some());
    is_one && (word.is_empty() || Unit::named(word).is_some())
}

/// Whether a text is several numbers with spaces between them, and not one like `12 400`.
pub(super) fn are_several(text: &str) -> bool {
    let (whole, fraction) = text.split_once(['.', ',']).unwrap_or((text, ""));
    text.contains(' ')
        && text.split_whitespace().all(is_number)
        && (fraction.contains(' ') || !is_grouped(split(whole).0, ' '))
}

/// A number, and the letters after it.
pub(crate) fn split(text: &str) -> (&str, &str) {
    text.split_at(text.trim_end_matches(char::is_alphabetic).len())
}

pub(crate) fn number(digits: &str, mark: char) -> Option<f64> {
    let group = if mark == '.' { ',' } else { '.' };
    if mark == '.' && !digits.contains([',', '\'']) {
        return digits.parse().ok();
    }
    let (whole, fraction) = digits.split_once(mark).unwrap_or((digits, "0"));
    let group = [group, '\'']
        .into_iter()
        .find(|group| whole.contains(*group));
    let whole = match group {
        Some(group) => is_grouped(whole, group).then(|| whole.replace(group, ""))?,
        None => whole.to_owned(),
    };
    format!("{whole}.{fraction}")
        .parse()
        .ok()
        .filter(|_| !digits.is_empty())
}

/// Whether digits are in groups of thousands, like `12,400`.
fn is_grouped(digits: &str, by: char) -> bool {
    let is_digits = |group: &str| group.bytes().all(|byte| byte.is_ascii_digit());
    let mut groups = digits.split(by);
    let first = groups.next().unwrap_or_default();
    (1..=3).contains(&first.len())
        && is_digits(first)
        && !first.starts_with('0')
        && groups.all(|group| group.len() == 3 && is_digits(group))
}

/// How many letters of a wrong cell an error shows.
const SHOWN: usize = 60;
