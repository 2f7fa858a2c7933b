//! The tables of a run's chapters. Their column heads link to the definitions of their terms, and a note explains their signs.

use crate::table::{Row, Table};
use crate::terms::with_linked_heads;
use crate::values::RunValues;
use maud::{Markup, html};
use tidemark_metrics::sweep::doubt::Bias;
use tidemark_stats::words::{SPACE, count};

/// A table of numbers, whose cells do not wrap.
pub(super) fn table<S: Into<String>>(
    heads: impl IntoIterator<Item = S>,
    rows: impl IntoIterator<Item: IntoIterator<Item = String>>,
) -> Markup {
    with_legend(&crate::table::table(heads, rows))
}

/// Like [`table`], but each row has a flag that highlights it.
pub(super) fn marked<S: Into<String>>(
    heads: impl IntoIterator<Item = S>,
    rows: impl IntoIterator<Item = (bool, impl IntoIterator<Item = String>)>,
) -> Markup {
    with_legend(&crate::table::marked(heads, rows))
}

/// A table whose cells may wrap.
pub(super) fn wordy<S: Into<String>>(
    heads: impl IntoIterator<Item = S>,
    rows: impl IntoIterator<Item: IntoIterator<Item = String>>,
) -> Markup {
    html! { div.words { (table(heads, rows)) } }
}

/// A table with a row for each distribution that has values. Each is given by a label and the name of its mean. Empty without rows.
pub(super) fn distributions(
    values: RunValues<'_>,
    named: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
) -> Markup {
    let rows = named.into_iter().filter_map(|(label, mean)| {
        let observations = count(values.figures.observations(mean.as_ref()));
        let cells = std::iter::once(observations).chain(values.statistics(mean.as_ref())?);
        Some(Row::named(label.as_ref(), cells))
    });
    let heads = ["", "count", "mean", "p50", "p90", "p99", "p99.9", "max"];
    let table = Table::new(heads, rows);
    html! { @if !table.rows.is_empty() { (with_legend(&table)) } }
}

/// Renders a table, and below it the meaning of each sign that its values have.
pub(super) fn with_legend(table: &Table) -> Markup {
    let values = || table.rows.iter().flat_map(|row| row.cells.iter().skip(1));
    let is_used = |bias: &Bias| {
        // The no-break space tells a value's sign from one in the name of a fault.
        let sign = format!("{}{SPACE}", bias.sign());
        values().any(|cell| cell.text.contains(&sign))
    };
    let used = Vec::from_iter(Bias::ALL.into_iter().filter(is_used));
    html! {
        (with_linked_heads(table))
        @if !used.is_empty() {
            p.note {
                @for bias in used { (bias.sign()) " marks " (bias.meaning()) ". " }
                a href="#limitations" { "Limitations" } " says why."
            }
        }
    }
}
