//! Links the technical terms of a page to their definitions, which the page carries itself so that it needs no network.

mod list;

use crate::table::Table;
use list::TERMS;
use maud::{Markup, html};

/// A technical term that a newcomer may not know.
struct Term {
    /// The ways in which pages write the term. The first one heads its definition.
    spellings: &'static [&'static str],
    definition: &'static str,
}

impl Term {
    /// The `id` of the term's definition, such as `term-stale-read`.
    fn anchor(&self) -> String {
        let words = self.spellings[0].split(|letter: char| !letter.is_alphanumeric());
        let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
        format!("term-{}", words.join("-").to_lowercase())
    }
}

/// A place in a text at which a term is written.
struct Mention {
    term: &'static Term,
    start: usize,
    end: usize,
}

/// Renders a text in which each term links to its definition, and shows it to a reader who points at the term.
pub(crate) fn linked(text: &str) -> Markup {
    let mut parts = Vec::new();
    let mut rest = text;
    while let Some(Mention { term, start, end }) = first_mention(rest) {
        parts.push(html! {
            (rest[..start])
            a.term href={ "#" (term.anchor()) } title=(term.definition) { (rest[start..end]) }
        });
        rest = &rest[end..];
    }
    html! { @for part in parts { (part) } (rest) }
}

/// Renders a table whose column heads link to the definitions of their terms.
pub(crate) fn with_linked_heads(table: &Table) -> Markup {
    table.render_with(linked)
}

/// The folded chapter that defines the terms to which `body` links. Empty if it links to none.
pub(crate) fn definitions(body: &Markup) -> Markup {
    let links = body.0.split("<a class=\"term\" href=\"#").skip(1);
    let anchors: Vec<_> = links.filter_map(|link| link.split('"').next()).collect();
    let is_linked = |term: &&Term| anchors.contains(&term.anchor().as_str());
    let mut terms: Vec<_> = TERMS.iter().filter(is_linked).collect();
    terms.sort_by_cached_key(|term| term.anchor());
    html! {
        @if !terms.is_empty() {
            details.chapter {
                summary { h2 { "Definitions" } " " span.tells { "What the terms with a dotted line mean." } }
                section #definitions {
                    dl.terms {
                        @for term in terms {
                            dt id=(term.anchor()) { (term.spellings[0]) }
                            dd { (term.definition) }
                        }
                    }
                }
            }
        }
    }
}

/// The first term in a text. Of two that start at the same place, such as "p99" and "p99.9", the longer one wins.
fn first_mention(text: &str) -> Option<Mention> {
    let is_in_word = |letter: char| letter.is_alphanumeric() || letter == '-' || letter == '_';
    let is_whole = |mention: &Mention| {
        !text[..mention.start].ends_with(is_in_word) && !text[mention.end..].starts_with(is_in_word)
    };
    let mentions = TERMS.iter().flat_map(|term| {
        let spellings = term.spellings.iter();
        let places = spellings.flat_map(|spelling| text.match_indices(spelling));
        places.map(move |(start, spelling)| Mention {
            term,
            start,
            end: start + spelling.len(),
        })
    });
    mentions
        .filter(is_whole)
        .min_by_key(|mention| (mention.start, std::cmp::Reverse(mention.end)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// The text with each link replaced by `[words→anchor]`.
    fn links(text: &str) -> String {
        let mut shown = String::new();
        let mut rest = text;
        while let Some(Mention { term, start, end }) = first_mention(rest) {
            shown += &format!(
                "{}[{}→{}]",
                &rest[..start],
                &rest[start..end],
                term.anchor()
            );
            rest = &rest[end..];
        }
        shown + rest
    }

    /// If this fails, a word links to the definition of a shorter term within it.
    #[test]
    fn only_whole_terms_are_linked_and_the_longest_wins() {
        assert_eq!(
            links("p99.9 of hinted handoff, not of hinting or a p99-like"),
            "[p99.9→term-percentile] of [hinted handoff→term-hint], not of hinting or a p99-like"
        );
        assert!(linked("<b> p99").0.starts_with("&lt;b&gt; <a "));
    }

    /// If this fails, a link leads to the definition of another term.
    #[test]
    fn each_spelling_and_each_anchor_belongs_to_one_term() {
        let mut spellings = BTreeSet::new();
        let mut anchors = BTreeSet::new();
        for term in TERMS {
            assert!(anchors.insert(term.anchor()), "{}", term.anchor());
            for spelling in term.spellings {
                assert!(spellings.insert(spelling), "{spelling}");
            }
        }
    }

    #[test]
    fn a_page_defines_exactly_the_terms_that_it_links_to() {
        let list = definitions(&linked("siblings, and hints")).0;
        assert_eq!(list.matches("<dt").count(), 2, "{list}");
        assert!(list.contains("id=\"term-siblings\"") && list.contains("id=\"term-hint\""));
        assert_eq!(definitions(&linked("nothing special")).0, "");
    }
}
