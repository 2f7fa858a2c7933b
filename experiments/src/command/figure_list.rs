//! A list of figures on the command line, such as the value of `--report`.

use std::str::FromStr;
use tidemark_plan_language::{MetricName, split_figures};

/// Figures that are separated by commas. clap cannot split them, because some labels have a comma of their own.
#[derive(Clone)]
pub(super) struct FigureList(Vec<MetricName>);

impl FigureList {
    /// The figures of all these lists, in order.
    pub(super) fn joined(lists: &[Self]) -> Vec<MetricName> {
        lists.iter().flat_map(|list| &list.0).cloned().collect()
    }
}

impl FromStr for FigureList {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let figures = split_figures(text).into_iter().map(|figure| figure.parse());
        figures.collect::<Result<_, _>>().map(Self)
    }
}
