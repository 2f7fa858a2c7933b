//! Mistakes that users make in plans, and the errors that they get. Every plan in `wrong_plans/` has one mistake (`many-mistakes`
//! has several), and beside it is its error, which alone must be enough to correct the plan.
//!
//! To accept new errors, run `INSTA_UPDATE=always cargo test --workspace --test cli wrong_plans`, and read them.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use miette::GraphicalTheme;
use std::fs;
use tidemark_console::diagnostic::error::PlanErrors;
use tidemark_console::exit::ErrorClass;
use tidemark_plan_language::UnresolvedPlan;

#[test]
fn every_wrong_plan_is_told_what_is_wrong_where_and_how_to_mend_it() {
    let mut names: Vec<_> = fs::read_dir(FOLDER)
        .unwrap()
        .map(|file| file.unwrap().file_name().into_string().unwrap())
        .filter_map(|file| Some(file.strip_suffix(".toml")?.to_owned()))
        .collect();
    names.sort();
    assert!(names.len() >= 30, "only {} plans", names.len());
    let mut settings = insta::Settings::clone_current();
    settings.set_snapshot_path("../wrong_plans");
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    for name in names {
        let error = refused(&format!("{FOLDER}/{name}.toml"), &[]);
        settings.bind(|| insta::assert_snapshot!(name, error));
    }
}

#[test]
fn a_change_on_the_command_line_is_told_what_is_wrong_with_it() {
    let sets = [
        "replication.w=4",
        "client.route=nearest",
        "client.rte=3",
        "fault[0].at=30s",
        "fault[1].at=3s",
        "fault.at=3s",
        "fault=[{ at = '5s', for = '2s', partition = { isolate = 'n9' } }]",
        "cluster.nodes=2",
        "client.rate.x=3",
        "client..rate=3",
        "nonsense",
        "extends=strict",
    ];
    let errors = sets.map(|set| refused("quickstart", &[set.to_owned()]));
    let mut settings = insta::Settings::clone_current();
    settings.set_snapshot_path("../wrong_plans");
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    settings.bind(|| insta::assert_snapshot!("on-the-command-line", errors.join("\n")));
}

/// If this fails, a plan runs although none of its writes can succeed.
#[test]
fn a_durable_quorum_needs_storage_that_syncs_before_it_acknowledges() {
    let step = "workload={ kind = 'script', keys = 1, value_bytes = 1, \
        step = [{ at = '2s', client = 'c1', do = 'put', durable = 1 }] }";
    let two = "replication.durable_write=2";
    for (plan, sets, reason) in [
        (
            "systems/riak",
            &[two, "storage.sync=off"][..],
            "replication.durable_write is 2, but storage.sync is \"off\"",
        ),
        ("systems/riak", &[two], "but storage.sync is \"interval\""),
        (
            "systems/riak",
            &[two, "storage={ kind = 'memory' }"],
            "but storage.kind is \"memory\"",
        ),
        (
            "quickstart",
            &[step, "storage.kind=memory"],
            "workload.step[0].durable is 1, but storage.kind",
        ),
    ] {
        let sets: Vec<_> = sets.iter().map(|set| (*set).to_owned()).collect();
        let error = refused(plan, &sets);
        assert!(error.contains(reason), "{error}");
    }
    let cured = [two, "storage.sync=batch"].map(str::to_owned);
    tidemark_plan_language::load("systems/riak", "sim", &cured).unwrap();
}

/// If this fails, a run starts its servers only to fail, or every one of its writes is refused.
#[test]
fn what_another_store_cannot_do_is_refused_before_it_starts() {
    let toy = "tests/real/stores/toy.toml";
    let load = |plan, set: &str| tidemark_plan_language::load(plan, "real", &[set.to_owned()]);
    let cas = "workload={ kind = 'conditional', keys = 5, reads = 0.5, value_bytes = 16 }";
    let step = "workload={ kind = 'script', keys = 1, value_bytes = 1, step = [{ at = '2s', client = 'c1', do = 'take' }] }";
    for (plan, set, reason) in [
        (
            "garage",
            cas,
            "workload.kind asks for compare-and-set, which garage does not take",
        ),
        (
            "couchdb",
            "workload.kind=set",
            "workload.kind asks for sets",
        ),
        (
            "etcd",
            "workload={ kind = 'increments', keys = 1, by = 'counter' }",
            "workload.by asks",
        ),
        (toy, step, "workload.step[0].do asks"),
        (
            toy,
            "system.command[2]='--dir={dir}'",
            "system.command[2] has {dir}, but there is no such placeholder",
        ),
        (toy, "system.command[3]='{ port }'", "has { port }"),
        (
            toy,
            "system.command[0]='./server-{id}'",
            "only the program's arguments",
        ),
        (
            toy,
            "system.client[2]='{port}'",
            "only command takes placeholders",
        ),
    ] {
        let error = load(plan, set).unwrap_err();
        assert_eq!(ErrorClass::of(&error), ErrorClass::Plan, "{error:#}");
        assert!(error.to_string().contains(reason), "{error}");
    }
    for set in [
        r#"system.command=['sh', '-c', 'echo ${HOME} {} {"port":{port}} | awk "{ print }"']"#,
        "workload={ kind = 'increments', keys = 1, by = 'register' }",
        cas,
    ] {
        load(toy, set).unwrap();
    }
}

#[test]
fn a_change_can_be_read_from_a_file() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("a=b");
    let sets = [format!("@{}", file.display())];
    assert!(refused("quickstart", &sets).contains("cannot be read"));
    fs::write(&file, "seed = 11\nduration = '9s'\n").unwrap();
    assert!(refused("quickstart", &sets).contains("several keys"));
    fs::write(&file, "\u{feff}seed = 11\r\n").unwrap();
    assert_eq!(
        tidemark_plan_language::load("quickstart", "sim", &sets)
            .unwrap()
            .1
            .seed,
        11
    );
}

/// The error that a user gets for this plan, without colours.
fn refused(plan: &str, sets: &[String]) -> String {
    let loaded = UnresolvedPlan::read(plan, sets).and_then(|draft| {
        draft.backends()?;
        draft.sweep("sim")
    });
    let Err(error) = loaded else {
        panic!("{plan} {sets:?} was taken");
    };
    assert_eq!(
        ErrorClass::of(&error),
        ErrorClass::Plan,
        "{plan}: {error:#}"
    );
    let errors = error.downcast_ref::<PlanErrors>().unwrap();
    for line in error.to_string().lines() {
        assert!(
            !line.ends_with('.'),
            "{plan}: ends with a full stop: {line}"
        );
        if line.contains("this is not TOML") {
            continue;
        }
        for jargon in [
            "expected",
            "invalid type",
            "struct",
            "variant",
            "f64",
            "u16",
        ] {
            assert!(!line.contains(jargon), "{plan}: {jargon} in: {line}");
        }
    }
    errors.render(GraphicalTheme::unicode_nocolor(), 100)
}

const FOLDER: &str = "tests/wrong_plans";
