//! The workload `trace`. All traces here are made up.

use crate::workbench::{Workbench, number};

fn with_trace(content: impl AsRef<[u8]>) -> Workbench {
    let bench = Workbench::with_plan(
        "duration = '5s'\nfault = []\nworkload = { kind = 'trace', file = 't.csv' }",
    );
    bench.write("t.csv", content);
    bench
}

/// The load of a run: time in ms, client, kind, key and bytes.
fn replayed(bench: &Workbench, line: &str) -> Vec<String> {
    bench.says(line, 0);
    let rows = bench
        .table("ops.csv")
        .into_iter()
        .filter(|it| it["purpose"] == "load");
    let mut all = Vec::from_iter(rows.map(|it| {
        let client = it["operation"].split('.').next().unwrap_or_default();
        format!(
            "{} {client} {} {} {}",
            number(&it, "intended_ns") / 1e6,
            it["kind"],
            it["key"],
            it["value_bytes"]
        )
    }));
    all.sort();
    all
}

/// If this fails, the way in which a trace is saved changes what is replayed.
#[test]
fn every_form_of_a_trace_gives_the_same_operations() {
    let sheet = "\u{feff}My trace\r\n\r\nKey;Op;Client;Time (ms);Size\r\nb;GET;x;1000,0;30\r\n\"a\";Read;x;0;50\r\nb;SET;y;500;30\r\n;;;;\r\na;DEL;y;1500;";
    let forms: [&[u8]; 5] = [
        TABLE.as_bytes(),
        &Vec::from_iter(sheet.encode_utf16().flat_map(u16::to_le_bytes)),
        b"7,a,1,50,4,gets,0\n7,b,1,30,9,add,60\n8,b,1,30,4,get,0\n8,a,1,0,9,delete,0\n",
        // The same in two frames, from the program zstd.
        include_bytes!("trace.zst"),
        b"time,op,key,size,client\n0e0,get,a,50,x\n5E-01,put,b,30,y\n1e0,get,b,30,x\n15e-1,delete,a,,y\n",
    ];
    for form in forms {
        assert_eq!(
            replayed(&with_trace(form), "run plan.toml"),
            [
                "1000 c1 get a 50",
                "1500 c2 put b 30",
                "2000 c1 get b 30",
                "2500 c2 delete a 0"
            ]
        );
    }
    assert_eq!(
        replayed(
            &with_trace(TABLE),
            "run plan.toml --set workload.speed=4 --set time_scale=2 --set sim.bulk_load=true"
        )[..2],
        ["2000 c1 get a 50", "2250 c2 put b 30"]
    );
    with_trace(&forms[3][..forms[3].len() - 6]).says("plan check plan.toml", 3);
}

/// If this fails, rows are lost without a word, or a result repeats with another file.
#[test]
fn what_is_not_replayed_is_refused_or_counted() {
    for (row, reason) in [
        ("12,touch,a,1,x", "t.csv:6: the operation “touch”"),
        ("soon,get,a,1,x", "t.csv:6: the time"),
        ("\"1,500\",get,a,1,x", "t.csv:6: the time"),
        ("12,put,a,0.125,x", "t.csv:6: the size"),
        ("12,put,a,12.500,x", "t.csv:6: the size"),
        ("12,get", "t.csv:6: there are 2 fields"),
        ("12,get,\"a,1,x", "t.csv:6: a quote"),
    ] {
        let bench = with_trace(format!("{TABLE}{row}\n"));
        assert!(
            bench.says("plan check plan.toml", 3).contains(reason),
            "{row}"
        );
        assert!(
            bench
                .says("plan check plan.toml --set workload.skip_bad_rows=true", 0)
                .contains("left out: 1. The first bad row is on line 6")
        );
    }
    let bench = with_trace(TABLE);
    assert!(
        bench
            .says("plan check plan.toml --set duration=2s", 3)
            .contains("the trace needs 3s")
    );
    assert!(
        bench
            .says("run plan.toml", 0)
            .contains("8e5ddc681303c1b5fdd6c2237fa2b096814e84cbf7a1c4c3a51f1c7cf5fa2d4e"),
        "the hash is that of sha256sum"
    );
    bench.says("plan check results/latest", 0);
    bench.write("t.csv", TABLE.replace("put", "get"));
    assert!(bench.says("run results/latest", 3).contains("has changed"));
    bench.says("observe results/latest", 0);
}

/// If this fails, a sweep replays a file of the current folder in place of the one beside its plan, or an option is ignored.
#[test]
fn the_options_of_a_trace_apply_or_are_refused() {
    let bench = with_trace("time,op,key\n0,get,other\n");
    std::fs::create_dir(bench.0.path().join("study")).expect("the folder is new");
    bench.write("study/t.csv", TABLE);
    for vary in [
        "'workload.file' = ['t.csv']",
        "case.one = { workload.file = 't.csv' }",
    ] {
        bench.write(
            "study/sweep.toml",
            format!("extends = '../plan.toml'\nvary.{vary}"),
        );
        let said = bench.says("plan check study/sweep.toml", 0);
        assert!(said.contains("gives 2 gets"), "{said}");
    }
    let said = with_trace(TABLE).says("plan check plan.toml --set workload.spread=true", 3);
    assert!(said.contains("no whole seconds"), "{said}");
    let said = with_trace("7,a,1,50,4,get,0\n")
        .says("plan check plan.toml --set workload.columns.key=id", 3);
    assert!(said.contains("Twitter's traces, whose"), "{said}");
}

/// If this fails, a run's own operations are not repeated, or a sample splits a key.
#[test]
fn a_history_repeats_and_a_sample_keeps_whole_keys() {
    let bench = with_trace("");
    let run = |line: &str| {
        Vec::from_iter(
            replayed(&bench, line)
                .iter()
                .filter_map(|it| Some(it.rsplit_once(' ')?.0.to_owned())),
        )
    };
    let first = run(
        "run quickstart --backend sim --set duration=2s --set fault=[] --set workload.deletes=0.1 --set time_scale=2",
    );
    assert_eq!(
        run(
            "run plan.toml --set workload.file=results/latest/ops.csv --set replication.w=3 --set time_scale=2"
        ),
        first
    );
    let sample = run(
        "run plan.toml --set workload.file=results/latest/ops.csv --set workload.sample=0.3 --set time_scale=2",
    );
    let is_kept = |row: &String| {
        sample
            .iter()
            .any(|it| it.rsplit(' ').next() == row.rsplit(' ').next())
    };
    assert!((first.len() / 6..first.len() / 2).contains(&sample.len()));
    assert_eq!(Vec::from_iter(first.into_iter().filter(is_kept)), sample);
}

/// If this fails, operations that were made by hand lose their nodes or their contexts.
#[test]
fn operations_by_hand_keep_their_siblings() {
    let bench = with_trace(
        "operation,purpose,kind,key,intended_ns,returned_ns,asked,context_from,versions
        n1.1,load,put,cart,1100000000,1110000000,n1,,
        n2.1,load,put,cart,1200000000,1210000000,n2,,
        n3.1,load,get,cart,1300000000,1310000000,n3,,n1.1 n2.1
        n1.2,load,put,cart,1400000000,1410000000,n1,n3.1,
        n4.1,load,get,cart,1500000000,1510000000,n4,,n1.2
        n2.2,load,put,cart,1600000000,1610000000,n2,,n1.2 n2.2
        n2.3,load,put,cart,1700000000,1710000000,n2,n2.2,n2.3
        n4.2,load,get,cart,1800000000,1810000000,n4,,n2.3",
    );
    bench.says("run plan.toml --set client.route=random --set workload.speed=1000 --set replication={n=5,w=5}", 0);
    let reads = bench
        .table("ops.csv")
        .into_iter()
        .filter(|it| it["kind"] == "get");
    assert_eq!(
        Vec::from_iter(reads.map(|it| format!("{}: {}", it["asked"], it["versions"]))),
        ["n3: c1.1 c2.1", "n4: c1.2", "n4: c2.3"]
    );
}

const TABLE: &str = "time,operation,key,size,client\n10,get,a,50,x\n10.5,put,b,30,y\n11,get,b,30,x\n11.5,delete,a,,y\n";
