//! Small showdowns: their figures, verdicts, links and commands.

use super::printed;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::read_to_string;
use std::path::Path;
use tidemark_test_support::missing::missing;

/// If this fails, the matrix mixes up its cells, a verdict does not follow the runs, or a reader's link or command leads nowhere.
#[test]
fn a_showdown_has_figures_verdicts_and_links() {
    let place = tempfile::tempdir().unwrap();
    let said = printed(
        place.path(),
        "showdown --systems cassiopeia,dht-node,go-fish --faults calm,cut-off --seeds 1 --duration 3s",
    );
    for verdict in [
        "failed in the model: Cassiopeia",
        // Its flaw shows only under other faults.
        "inconclusive: dht-node",
        "failed in the model: go-fish",
    ] {
        assert!(said.contains(verdict), "{verdict:?} is not in:\n{said}");
    }
    let folder = place.path().join("results/latest").canonicalize().unwrap();
    let figures = matrix(&folder);
    let figure = |name: &str| figures[name].parse::<f64>().unwrap();
    assert_eq!(figures.len(), 3 * 2 * 6);
    assert_eq!(figure("dht-node calm availability"), 1.0);
    assert!(figure("dht-node cut-off availability") < 0.95);
    assert!(figure("go-fish cut-off stale") > 0.0);

    for (file, before, after) in [("report.html", "href=\"", '"'), ("report.md", "](", ')')] {
        let links = between(&read_to_string(folder.join(file)).unwrap(), before, after);
        let files: Vec<_> = links.iter().filter(|it| !it.starts_with('#')).collect();
        assert!(files.len() >= 6, "{file} links only to {links:?}");
        for link in files {
            assert!(folder.join(link).is_file(), "{file} links to {link}");
        }
    }
    let compact = read_to_string(folder.join("compact/README.md")).unwrap();
    for link in between(&compact, "](", ')') {
        let heading = link.replace('#', "\n### ") + "\n";
        assert!(compact.contains(&heading), "the copy links to {link}");
    }
    // The command of a cell gives that cell's figures again.
    let mut commands = between(&compact, " showdown ", '`').into_iter();
    let command = commands.rfind(|it| it.contains("cassiopeia --faults cut-off"));
    printed(place.path(), &format!("showdown {}", command.unwrap()));
    let again = matrix(&place.path().join("results/latest"));
    assert_eq!(again.len(), 6);
    assert!(again.iter().all(|(name, value)| figures[name] == *value));
}

/// If this fails, sloppy quorums pass for strongly consistent, or one column mixes different operations.
#[test]
fn every_system_gets_the_same_operations_and_the_split() {
    let place = tempfile::tempdir().unwrap();
    printed(
        place.path(),
        "showdown --systems dynamo-course,dynamo-2007,riak,voldemort,cassandra --faults split,clock --seeds 1",
    );
    let folder = place.path().join("results/latest");
    let figures = matrix(&folder);
    let stale = |cell: &str| figures[&format!("{cell} stale")].parse::<f64>().unwrap();
    for system in ["dynamo-course", "dynamo-2007", "riak", "voldemort"] {
        assert!(stale(&format!("{system} split")) > 0.1, "{system}");
    }
    assert_eq!(stale("cassandra split"), 0.0);
    assert!(stale("cassandra clock") > 0.0, "no client's clock is wrong");
    let counts = column(&folder, "count").into_iter();
    let counts = counts.filter(|(name, _)| name.ends_with("availability"));
    let counts: BTreeSet<_> = counts.map(|(_, count)| count).collect();
    assert_eq!(counts.len(), 1, "{counts:?}");
}

/// If this fails, a claim is refuted by a fault that its author has ruled out.
#[test]
fn a_claim_is_judged_under_the_assumptions_of_its_author() {
    let place = tempfile::tempdir().unwrap();
    let verdict = |faults: &str| {
        let arguments = format!("showdown --systems dht-node --faults {faults} --seeds 2");
        printed(place.path(), &arguments)
    };
    let said = verdict("calm,clock");
    assert!(said.contains("inconclusive: dht-node"), "{said}");
    let figures = matrix(&place.path().join("results/latest"));
    assert!(figures["dht-node clock stale"].parse::<f64>().unwrap() > 0.0);
    let said = verdict("clock,bridge");
    assert!(said.contains("failed in the model: dht-node"), "{said}");
    assert!(said.contains("Shown by “bridge partition”"), "{said}");
}

/// If this fails, a reader takes a result about Tidemark's model of a system for one about that system.
#[test]
fn what_holds_in_a_model_is_said_of_the_model() {
    let place = tempfile::tempdir().unwrap();
    let said = printed(
        place.path(),
        "showdown --systems rasputin --seeds 1 --duration 2s",
    );
    let report = read_to_string(place.path().join("results/latest/report.md")).unwrap();
    for words in [
        "held in the model: Rasputin is linearizable",
        "lost no write: the model of rasputin",
    ] {
        assert!(report.contains(words), "{words:?} is not in:\n{report}");
    }
    assert!(!said.contains("confirmed"), "{said}");
}

/// If this fails, an unsupported fault aborts the showdown, or is reported as if the store had withstood it.
#[test]
fn a_real_store_skips_the_faults_that_it_cannot_have() {
    let place = tempfile::tempdir().unwrap();
    let said = printed(
        place.path(),
        "showdown --systems riak,redis --faults cut-off,clock --seeds 2 --duration 2s",
    );
    if said.contains("redis, which is not installed") {
        return missing("redis-server", ".ci/stores");
    }
    let redis = said.lines().find(|line| line.starts_with("  redis (real)"));
    assert!(redis.unwrap().ends_with("not possible"), "{said}");
    let figures = matrix(&place.path().join("results/latest"));
    assert_eq!(figures["redis clock stale"], "");
    assert_eq!(figures["riak clock stale"], "0.0");
    assert!(figures["redis cut-off stale"].parse::<f64>().unwrap() > 0.0);
}

/// The values in `matrix.csv`, by system, fault and figure.
fn matrix(folder: &Path) -> BTreeMap<String, String> {
    column(folder, "value")
}

fn column(folder: &Path, column: &str) -> BTreeMap<String, String> {
    let mut table = csv::Reader::from_path(folder.join("matrix.csv")).unwrap();
    let rows = table.deserialize().map(|row| {
        let row: BTreeMap<String, String> = row.unwrap();
        let name = format!("{} {} {}", row["system"], row["fault"], row["metric"]);
        (name, row[column].clone())
    });
    rows.collect()
}

fn between(text: &str, before: &str, after: char) -> Vec<String> {
    let rests = text.split(before).skip(1);
    let found = rests.filter_map(|rest| rest.split(after).next());
    found.map(str::to_owned).collect()
}
