//! The parts of a figure's name, such as `stale in eu during cut`. Code that needs a part asks this file, or the figure's definition.

use std::fmt;

/// The name of a figure, with the site and the phase that it is limited to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FigureName<'a> {
    /// The name of the figure for the whole run and all clients.
    pub figure: &'a str,
    pub site: Option<&'a str>,
    pub phase: Option<&'a str>,
}

impl<'a> FigureName<'a> {
    /// Splits a name into its parts, without checking that there is such a figure.
    #[must_use]
    pub fn parse(name: &'a str) -> Self {
        // The phase comes first, because users name their faults, and such a name may contain " in ".
        let (rest, phase) = split_off(name, DURING);
        let (figure, site) = split_off(rest, IN);
        Self {
            figure,
            site,
            phase,
        }
    }

    /// The name of the same figure for the whole measured time.
    #[must_use]
    pub fn without_phase(self) -> Self {
        Self {
            phase: None,
            ..self
        }
    }
}

/// A figure and its scope as people word them: `FIGURE [in CLIENTS] [during PHASE | after FAULT | between faults]`.
pub struct WordedName<'a> {
    /// The name or the label of the figure.
    pub figure: &'a str,
    pub site: Option<&'a str>,
    /// The name of the phase.
    pub phase: Option<String>,
}

impl WordedName<'_> {
    /// The name that the figure called `figure` has in this scope.
    #[must_use]
    pub fn with_figure(&self, figure: &str) -> String {
        let name = FigureName {
            figure,
            site: self.site,
            phase: self.phase.as_deref(),
        };
        name.to_string()
    }
}

impl FigureName<'_> {
    /// Every way to read `text` as a figure and a scope, the shortest figure first. A label may contain the words that begin a scope, as
    /// `fresh after 1s` does.
    pub fn splits(text: &str) -> impl Iterator<Item = WordedName<'_>> {
        text.match_indices(' ').filter_map(|(end, _)| {
            let (figure, scope) = text.split_at(end);
            let Some(clients) = scope.strip_prefix(IN) else {
                let phase = Some(worded_phase(scope)?);
                return Some(WordedName {
                    figure,
                    site: None,
                    phase,
                });
            };
            let mut ends = clients.match_indices(' ').map(|(end, _)| end);
            let end = ends.find(|end| worded_phase(&clients[*end..]).is_some());
            let (site, phase) = clients.split_at(end.unwrap_or(clients.len()));
            Some(WordedName {
                figure,
                site: Some(site.trim()),
                phase: worded_phase(phase),
            })
        })
    }
}

/// The name of the phase that words such as ` after cut` stand for.
fn worded_phase(words: &str) -> Option<String> {
    if let Some(phase) = words.strip_prefix(DURING) {
        return Some(phase.trim_matches(['“', '”', '"', ' ']).to_owned());
    }
    if let Some(fault) = words.strip_prefix(" after ") {
        let fault = fault.strip_prefix("the end of ").unwrap_or(fault);
        return Some(format!(
            "after {}",
            fault.trim().replace(['“', '”', '"'], "")
        ));
    }
    (words.strip_prefix(' ') == Some(BETWEEN_FAULTS)).then(|| BETWEEN_FAULTS.to_owned())
}

impl fmt::Display for FigureName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.figure)?;
        if let Some(site) = self.site {
            write!(f, "{IN}{site}")?;
        }
        if let Some(phase) = self.phase {
            write!(f, "{DURING}{phase}")?;
        }
        Ok(())
    }
}

/// Splits `text` at the first `separator`, which begins with a space. Most names have no space, and looking for one costs less than setting
/// up a search for a text.
fn split_off<'a>(text: &'a str, separator: &str) -> (&'a str, Option<&'a str>) {
    let mut spaces = text.match_indices(' ');
    let found =
        spaces.find_map(|(at, _)| Some((&text[..at], Some(text[at..].strip_prefix(separator)?))));
    found.unwrap_or((text, None))
}

/// The prefix of figure names like `fresh_at_50ms`. That figure is the share of reads that see a write 50 ms after it completes.
pub const FRESH_AT: &str = "fresh_at_";
/// The prefix of figure names like `fresh_after_50ms`. That figure is the share of fresh reads among those that begin at least 50 ms after
/// the newest write of their key.
pub const FRESH_AFTER: &str = "fresh_after_";
/// Separates the name of a figure from the phase that it is limited to, as in `stale during partition-1`.
pub const DURING: &str = " during ";
/// Separates the name of a figure from the site to whose clients it is limited, as in `stale in eu-west-1`.
pub const IN: &str = " in ";
/// The name of the pseudo-phase that combines all phases with a fault. A real fault of this name takes precedence.
pub const FAULTS: &str = "faults";
/// Another name for [`FAULTS`].
pub const THE_FAULT: &str = "the fault";
/// The name of the phase in which a repeating fault has ended, and is still to strike again.
pub const BETWEEN_FAULTS: &str = "between faults";

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, the name of a site or of a fault changes which figure a goal is about.
    #[test]
    fn a_name_is_split_into_figure_site_and_phase() {
        for (name, site, phase) in [
            ("stale", None, None),
            ("stale in eu", Some("eu"), None),
            ("stale in eu during cut", Some("eu"), Some("cut")),
            ("stale during loss in eu", None, Some("loss in eu")),
            ("stale during a during b", None, Some("a during b")),
        ] {
            let parsed = FigureName::parse(name);
            assert_eq!(
                (parsed.figure, parsed.site, parsed.phase),
                ("stale", site, phase)
            );
            assert_eq!(parsed.to_string(), name);
        }
    }
}
