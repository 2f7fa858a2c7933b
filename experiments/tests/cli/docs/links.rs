//! The links between pages resolve, and lead to every page of the manual.

use super::{Page, pages, top};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// If this fails, a page links to a file or a heading that does not exist.
#[test]
fn every_link_resolves() {
    let pages = pages();
    let anchors = pages.iter().map(|page| (file(page), anchors(page)));
    let anchors: BTreeMap<_, _> = anchors.collect();
    let (mut checked, mut broken) = (0, Vec::new());
    for page in &pages {
        for link in links(page) {
            checked += 1;
            let resolves = match (target(page, &link), link.split_once('#')) {
                (None, _) => false,
                (Some(_), None) => true,
                (Some(file), Some((_, anchor))) => anchors
                    .get(&file)
                    .is_some_and(|known| known.iter().any(|known| known == anchor)),
            };
            broken.extend((!resolves).then(|| format!("{}: {link}", page.path)));
        }
    }
    assert!(broken.is_empty(), "\n{}", broken.join("\n"));
    assert!(checked > 300, "only {checked} links found");
}

/// If this fails, a page of the manual is missing from its table of contents, so that readers cannot find it.
#[test]
fn the_table_of_contents_links_to_every_page() {
    let pages = pages();
    let contents = pages.iter().find(|page| page.path == CONTENTS).unwrap();
    let links = links(contents);
    let linked = links.iter().filter_map(|link| target(contents, link));
    let linked: Vec<_> = linked.collect();
    let manual = pages.iter().filter(|page| page.path.starts_with("docs/"));
    for page in manual.filter(|page| page.path != CONTENTS) {
        assert!(linked.contains(&file(page)), "no link to {}", page.path);
    }
}

/// The relative links and images of a page.
fn links(page: &Page) -> Vec<String> {
    let prose = page.prose();
    let text: String = prose.split('`').step_by(2).collect();
    let links = text.split("](").skip(1);
    let links = links.filter_map(|rest| Some(rest.split_once(')')?.0.to_owned()));
    links.filter(|link| !link.contains("://")).collect()
}

/// The file or folder that a link leads to; `None` if it does not exist.
fn target(page: &Page, link: &str) -> Option<PathBuf> {
    match link.split('#').next()? {
        "" => Some(file(page)),
        path => file(page).parent()?.join(path).canonicalize().ok(),
    }
}

/// The anchors that GitHub makes from the headings of a page. A repeated heading gets a number.
fn anchors(page: &Page) -> Vec<String> {
    let prose = page.prose();
    let headings = prose.lines().filter(|line| line.starts_with('#'));
    let mut seen = BTreeMap::new();
    let anchors = headings.map(|heading| {
        let anchor = anchor(heading.trim_start_matches('#'));
        let count = seen.entry(anchor.clone()).or_insert(0);
        *count += 1;
        match *count - 1 {
            0 => anchor,
            repeats => format!("{anchor}-{repeats}"),
        }
    });
    anchors.collect()
}

/// The anchor of a heading: in lower case, without punctuation, and with hyphens for spaces.
pub(super) fn anchor(heading: &str) -> String {
    let mut anchor = heading.trim().to_lowercase().replace(' ', "-");
    anchor.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));
    anchor
}

fn file(page: &Page) -> PathBuf {
    top().join(&page.path).canonicalize().unwrap()
}

const CONTENTS: &str = "docs/SUMMARY.md";
