//! Exit code 0 means that a claim was tested, and held. `alone` has the same for `test`, and `real` for dead servers and `measure`.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use serde_json::Value;
use std::fs;
use tempfile::TempDir;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_test_support::output::text_of;
use tidemark_test_support::tidemark;

/// If this fails, a full disk is taken for a program that does not run, or for a bug.
#[test]
fn a_full_disk_has_one_exit_code() {
    for class in [ErrorClass::Other, ErrorClass::Process, ErrorClass::File] {
        let error = Err::<(), _>(std::io::Error::from(rustix::io::Errno::NOSPC))
            .class(class)
            .unwrap_err();
        assert_eq!(ErrorClass::of(&error), ErrorClass::File, "{class:?}");
    }
}

/// If this fails, a goal or a promise passes although the run did not put it to the test.
#[test]
fn what_a_run_did_not_test_is_not_judged() {
    let place = place();
    for (plan, reason, incident) in [
        (
            "idle.toml",
            "idle-fault",
            "The fault “nobody calls” hit no messages",
        ),
        ("deaf.toml", "failed-operations", "No operation succeeded."),
    ] {
        // Without a claim, it is told, but decides nothing.
        let said = says(&place, &format!("run {plan}"), 0);
        let after_the_setup = said.split("\n\n").nth(1).unwrap();
        assert!(after_the_setup.contains(incident), "{said}");
        for asked in [
            "--goal 'writes_lost <= 0'",
            "--goal 'writes_lost <= 0' --seeds 2",
            "--set check_promises=true",
        ] {
            let said = says(&place, &format!("run {plan} {asked} --json"), 10);
            let printed: Value = serde_json::Deserializer::from_str(&said)
                .into_iter()
                .next()
                .unwrap()
                .unwrap();
            let read =
                |name| fs::read_to_string(place.path().join("results/latest").join(name)).unwrap();
            let stored: Value = serde_json::from_str(&read("verdict.json")).unwrap();
            assert_eq!(
                (&printed["claims"], &printed["exit_code"]),
                (&stored["claims"], &10.into())
            );
            let claims = stored["claims"].as_array().unwrap();
            assert!(
                claims
                    .iter()
                    .all(|it| it["status"] == "not-judged" && it["remedy"] != ""),
                "{stored}"
            );
            assert!(claims.iter().any(|it| it["reason"] == reason), "{stored}");
            assert!(
                printed["oracles"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .all(|it| it["oracle"]["goal"] != true || it["verdict"] == "unknown"),
                "{}",
                printed["oracles"]
            );
            assert!(read("report.html").contains(incident));
            says(&place, "observe results/latest", 10);
        }
    }
    says(&place, "run sound.toml --goal 'writes_lost <= 0'", 0);
}

/// If this fails, an incident hides a goal that is missed, or spoils the cells in which it did not happen.
#[test]
fn an_idle_fault_excuses_nothing() {
    let place = place();
    says(&place, "run idle.toml --goal 'availability <= 50%'", 9);
    let said = says(
        &place,
        r#"run sound.toml --vary 'fault[0].methods=["Put"],["Delete"]' --set fault[0].links=all --goal 'writes_lost <= 0'"#,
        10,
    );
    assert!(said.contains("1 of 2 goals could not be judged"), "{said}");
}

/// If this fails, a limit passes because there was nothing to compare.
#[test]
fn a_limit_is_judged_or_listed_as_not_judged() {
    let place = place();
    for (name, plan) in [
        ("sound", "sound.toml --seeds 3"),
        ("again", "sound.toml --seeds 3"),
        ("idle", "idle.toml --seeds 3"),
        ("deaf", "deaf.toml --seeds 3"),
        ("two", "sound.toml --seeds 3 --vary replication.w=1,2"),
        ("three", "sound.toml --seeds 3 --vary replication.w=1,2,3"),
    ] {
        says(&place, &format!("run {plan} --out {name}"), 0);
    }
    for (first, second, limit, code, part) in [
        ("sound", "again", "availability < -5pt", 0, ": kept"),
        (
            "sound",
            "idle",
            "availability < -5pt",
            10,
            "hit no messages",
        ),
        (
            "deaf",
            "sound",
            "availability < -5pt",
            10,
            "no operation succeeded",
        ),
        ("sound", "deaf", "availability < -5pt", 9, ": broken"),
        (
            "sound",
            "again",
            "time_to_detect_p50_ms > +5ms",
            10,
            "no value",
        ),
        (
            "two",
            "three",
            "availability < -5pt",
            10,
            "Not every result has this cell",
        ),
    ] {
        let said = says(
            &place,
            &format!("compare {first}/latest {second}/latest --fail-on '{limit}'"),
            code,
        );
        assert!(said.contains(part), "{said}");
    }
}

/// A folder with three plans: one with a fault that hits, one with a fault that does not, and one without any answer.
pub(crate) fn place() -> TempDir {
    let place = TempDir::new().unwrap();
    for (name, fault) in [
        (
            "sound",
            r#"name = "slow", at = "1s", for = "1s", links = "peers", latency = { constant = "5ms" }"#,
        ),
        (
            "idle",
            r#"name = "nobody calls", at = "1s", for = "1s", methods = ["Delete"], loss = 1.0"#,
        ),
        (
            "deaf",
            r#"name = "all is lost", at = "0s", for = "3s", links = "clients", loss = 1.0"#,
        ),
    ] {
        let plan = format!(
            "extends = 'quickstart'\nbackend = 'sim'\nduration = '3s'\nwarmup = '0s'\nsettle = '2s'\nclient = {{ rate = 200 }}\nfault = [{{ {fault} }}]"
        );
        fs::write(place.path().join(format!("{name}.toml")), plan).unwrap();
    }
    place
}

/// All that a command prints, which must end with this code.
#[track_caller]
pub(crate) fn says(place: &TempDir, arguments: &str, code: i32) -> String {
    let mut command = tidemark();
    command
        .current_dir(place.path())
        .args(shlex::split(arguments).unwrap());
    let output = command.output().unwrap();
    let said = text_of(&output);
    assert_eq!(output.status.code(), Some(code), "{arguments}\n{said}");
    said
}
