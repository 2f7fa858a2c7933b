//! The report's timeline, which needs JavaScript. The other chapters show the same figures without it.

use crate::timeline::{SCRIPT, Timeline};
use maud::{Markup, PreEscaped, html};
use serde::Serialize;
use serde_json::{Value, json};
use tidemark_metrics::measured::Figures;

/// The "Explore" section: the timeline's data, controls and script. Empty if the timeline is.
pub(super) fn section(figures: &Figures, timeline: &Timeline) -> Markup {
    if timeline.is_empty() {
        return html! {};
    }
    let from = figures.whole.from_s;
    let until = figures.whole.until_s;
    let faults: Vec<_> = figures.phases.iter().filter(|phase| phase.fault).collect();
    let spans = faults.iter().map(
        |phase| json!({ "name": phase.label(), "from": phase.from_s, "until": phase.until_s }),
    );
    let shades = figures.faults.iter().flat_map(|fault| {
        let periods = fault.periods_s();
        periods.map(|(from, until)| json!({ "name": fault.name, "from": from, "until": until }))
    });
    let data = ScriptData {
        timeline,
        shades: shades.collect(),
        faults: spans.collect(),
        from,
        until,
    };
    let data = serde_json::to_string(&data).expect("its keys are text or numbers");
    html! {
        // A key or a name must not end the script.
        script type="application/json" { (PreEscaped(data.replace('<', "\\u003c"))) }
        div.controls {
            button aria-pressed="true" { "Whole run" }
            @for (place, fault) in faults.iter().enumerate().take(MAX_BUTTONS) {
                button value=(place) aria-pressed="false" { (fault.name) }
            }
            label {
                "Key "
                select {
                    option value="" { "all keys" }
                    @for (place, key) in timeline.keys().enumerate() { option value=(place) { (key) } }
                }
            }
        }
        // The elements of a set would be drawn as siblings.
        div.timeline data-no-siblings[figures.share("siblings").of == 0] role="group" aria-label="Plots over time; use the arrow keys to move through them" {}
        p.note {
            "Point at a plot to read its values, and drag across it to zoom in. Shaded areas are faults. The list has up to 200 keys, those "
            "with the most stale reads first. Here, the share of stale reads is of all successful reads. The other chapters leave out "
            "the reads of keys that had no completed write yet, so their share can be higher."
            @if timeline.is_cut { " The plots end early, because stale.csv holds only the first million stale reads." }
        }
        script { (PreEscaped(SCRIPT)) (PreEscaped(include_str!("explore.js"))) }
    }
}

/// The data from which the page's JavaScript draws the interactive timeline. Times are in seconds.
#[derive(Serialize)]
struct ScriptData<'a> {
    timeline: &'a Timeline,
    /// The phases with a fault, to which the buttons zoom.
    faults: Vec<Value>,
    /// Each occurrence of each fault.
    shades: Vec<Value>,
    from: f64,
    until: f64,
}

/// How many faults get a button that zooms to them.
const MAX_BUTTONS: usize = 12;
