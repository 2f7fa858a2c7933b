//! The schemas of the keys that belong to a sweep as a whole: back-ends, goals, oracles and plots.

use crate::backends::BACKENDS;
use crate::keys::{CELLS, KIND};
use serde_json::{Value, json};
use tidemark_metrics::definition::{DURING, FRESH_AFTER, FRESH_AT, FigureDefinition, IN};
use tidemark_metrics::sweep::overlay::PREDICT;
use tidemark_metrics::sweep::plot::Distribution;

/// The schema of the key `backend`.
pub(crate) fn backend() -> Value {
    let entry = |(name, about): &(&str, &str)| json!({ "const": name, "description": about });
    let predicted = json!({ "const": PREDICT, "description": "only computes what the WARS model \
        predicts for the plan" });
    let names: Vec<_> = BACKENDS.iter().map(entry).chain([predicted]).collect();
    let cells = json!({
        "type": "array",
        "description": "The cells that this back-end runs. A cell's name is its case names joined by \" · \". \
         All cells if absent.",
        "minItems": 1,
        "items": { "type": "string" },
    });
    let table = json!({
        "type": "object",
        "properties": { KIND: { "oneOf": names }, CELLS: cells },
        "required": [KIND],
        "additionalProperties": false,
    });
    let mut entry_forms = names.clone();
    entry_forms.push(table);
    json!({
        "description": "The back-end that runs the plan, unless the command line names another. List several, including \"predict\", to compare them in one report.",
        "anyOf": [{ "oneOf": entry_forms }, { "type": "array", "minItems": 1, "items": { "oneOf": entry_forms } }],
    })
}

/// The schema of a plan's `[[oracle]]` tables, each of which states what theory predicts for a figure. They have the keys of a `[[goal]]`
/// table (see [`goals`]) and some more. `metric` is the schema of a figure's name.
pub(crate) fn oracles(metric: Value) -> Value {
    let mut schema = goals(metric);
    schema["description"] =
        json!("What theory predicts for a metric. The report says whether it holds.");
    let keys = &mut schema["items"]["properties"];
    keys["cell"] = text(
        "The label of a cell, or some of its cases for all cells that have them. Absent if there is only one cell.",
    );
    keys["value"] =
        number("The expected value: the metric's 95% interval over seeds must contain it.");
    keys["formula"] = text("Where the expectation comes from.");
    keys["ablated"] = json!({
        "type": "boolean",
        "description": "Whether this cell removes the anomaly's cause.",
    });
    schema
}

/// The schema of the `[[goal]]` tables. `metric` is the schema of a figure's name.
pub(crate) fn goals(metric: Value) -> Value {
    json!({
        "type": "array",
        "description": "A goal for a metric. A run that misses it ends with exit code 9.",
        "items": {
            "type": "object",
            "properties": {
                "cell": text("The label of a cell, or some of its cases for all cells that have them. If absent, the goal applies to every cell."),
                "metric": metric,
                "at_least": number("The metric's whole interval must be at or above this value."),
                "at_most": number("The metric's whole interval must be at or below this value."),
                "strict": {
                    "type": "boolean",
                    "description": "Whether a metric that equals at_least or at_most is out of bounds, as with > and < in --goal.",
                },
            },
            "required": ["metric"],
            "additionalProperties": false,
        },
    })
}

/// The schema of the key `goal` with its short forms, for editors.
pub(crate) fn goals_as_written() -> Value {
    let mut schema = goals(figures());
    schema["description"] = json!(
        "The goals, each as a table or as a text like \"stale <= 1%\". A run that misses one ends with exit code 9."
    );
    schema["type"] = json!(["array", "string"]);
    schema["items"]["type"] = json!(["object", "string"]);
    for bound in ["at_least", "at_most"] {
        let key = &mut schema["items"]["properties"][bound];
        let forms = [json!({ "type": "number" }), json!({ "type": "string" })];
        *key = json!({ "description": key["description"], "anyOf": forms });
    }
    schema
}

/// The schema of the key `report`.
pub(crate) fn reports() -> Value {
    json!({
        "type": "array",
        "description": "The figures that the summary shows, and that a sweep plots.",
        "items": figures(),
    })
}

/// The schema of a figure's name, in every form that a plan may use.
pub(crate) fn figures() -> Value {
    let metric = |metric: &FigureDefinition<'_>| json!({ "const": metric.name, "description": metric.about() });
    let mut names: Vec<_> = FigureDefinition::all().map(metric).collect();
    let others = FigureDefinition::known()
        .skip(names.len())
        .map(|metric| metric.name);
    names.push(
        json!({ "enum": others.collect::<Vec<_>>(), "description": "another metric of a run" }),
    );
    let numbered = "^(side|replication_lag)_[0-9]+_.+$";
    names.push(json!({ "type": "string", "pattern": numbered, "description": "a metric of one side or replica" }));
    let labels: Vec<_> = FigureDefinition::known()
        .map(FigureDefinition::about)
        .collect();
    names.push(json!({ "enum": labels, "description": "a metric, as reports call it" }));
    let age = format!("^({FRESH_AT}|{FRESH_AFTER})[0-9.]+ ?(ns|us|ms|s|m|h)$").replace('_', "[_ ]");
    names.push(json!({ "type": "string", "pattern": age, "description": "fresh at any age" }));
    let phase = format!("^.+{DURING}.+$");
    names.push(
        json!({ "type": "string", "pattern": phase, "description": "a metric of one phase" }),
    );
    let site = format!("^.+{IN}.+$");
    names.push(json!({ "type": "string", "pattern": site, "description": "a metric of one site" }));
    json!({ "description": "The figure.", "anyOf": names })
}

/// The schema of a number with this description.
pub(crate) fn number(about: &str) -> Value {
    json!({ "type": "number", "description": about })
}

/// The schema of a string with this description.
pub(crate) fn text(about: &str) -> Value {
    json!({ "type": "string", "description": about })
}

/// The schema of the `[[plot]]` tables.
pub(crate) fn plots() -> Value {
    let text = |about: &str| json!({ "type": "string", "description": about });
    let texts = |about: &str| {
        let list = json!({ "type": "array", "items": { "type": "string" } });
        json!({ "description": about, "anyOf": [{ "type": "string" }, list] })
    };
    let word = |words: &[&str], about: &str| json!({ "enum": words, "description": about });
    let scale = |about| word(&["linear", "log"], about);
    json!({
        "type": "array",
        "description": "A plot of the sweep, written to plots/ as SVG, PNG and PDF, with its data as CSV. The first one opens the report.",
        "items": {
            "type": "object",
            "properties": {
                "name": text("The name of its files. By default plot-1, plot-2 and so on."),
                "x": text("An axis of the sweep, by its path or its last word, a figure for a trade-off, or \"time\". By default the axis of numbers with the most cases, if it has three or more."),
                "y": texts("The figures, each in its own panels. By default those of `report`."),
                "distribution": {
                    "description": "Draws the cumulative distribution of this time for each cell, in place of x and y. Every distribution that runs store can be named, such as \"outage\" or \"remote visibility\". A strategy's own timing has a name like \"timing.commit\".",
                    "anyOf": [{ "enum": Distribution::ALL.map(Distribution::name) }, { "type": "string" }],
                },
                "tail": { "type": "boolean", "description": "Whether to show the tail of the distribution, with 90%, 99% and 99.9% equally far apart." },
                "series": texts("The axes whose cases differ by colour, marker and dashes."),
                "panels": texts("The axes whose cases each get a panel."),
                "only": texts("The cases to keep: the name of a case, or an axis with values, like \"w=1,2\"."),
                "x_scale": scale("The scale of x. By default the values decide."),
                "y_scale": scale("The scale of the figures. By default the values decide."),
                "x_label": text("The label of the x axis."),
                "y_label": texts("The label of each figure's axis."),
                "title": text("The title. By default the plan's name, and none in a PDF that has a width."),
                "note": text("The text below the plot. By default it says what the bands or bars are."),
                "width": text("The width of the PDF: \"column\" (85 mm), \"page\" (178 mm), or a length like \"120mm\"."),
                "bands": { "type": "boolean", "description": "Whether to draw the 95% intervals, as bands or bars. By default true." },
                "grey": { "type": "boolean", "description": "Whether to draw without colours." },
            },
            "additionalProperties": false,
        },
    })
}
