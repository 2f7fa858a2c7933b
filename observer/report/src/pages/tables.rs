//! The tables of a run's chapters. Their column heads link to the definitions of their terms.

use crate::terms::with_linked_heads;
use maud::{Markup, html};

/// A table of numbers, whose cells do not wrap.
pub(super) fn table<S: Into<String>>(
    heads: impl IntoIterator<Item = S>,
    rows: impl IntoIterator<Item: IntoIterator<Item = String>>,
) -> Markup {
    with_linked_heads(&crate::table::table(heads, rows))
}

/// Like [`table`], but each row has a flag that highlights it.
pub(super) fn marked<S: Into<String>>(
    heads: impl IntoIterator<Item = S>,
    rows: impl IntoIterator<Item = (bool, impl IntoIterator<Item = String>)>,
) -> Markup {
    with_linked_heads(&crate::table::marked(heads, rows))
}

/// A table whose cells may wrap.
pub(super) fn wordy<S: Into<String>>(
    heads: impl IntoIterator<Item = S>,
    rows: impl IntoIterator<Item: IntoIterator<Item = String>>,
) -> Markup {
    html! { div.words { (table(heads, rows)) } }
}
