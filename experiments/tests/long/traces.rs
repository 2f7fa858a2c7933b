//! The workload `trace`. All traces here are made up.

use crate::workbench::{Workbench, number};

fn with_trace(content: impl AsRef<[u8]>) -> Workbench {
    let bench = Workbench::with_plan(
        "duration = '5s'\nfault = []\nworkload = { kind = 'trace', file = 't.csv' }",
    );
    bench.write("t.csv", content);
    bench
}

/// Like [`with_trace`], with more `options` for the workload. Writes are blind, and clients reach their nodes in no time.
fn with_options(content: &str, options: &str) -> Workbench {
    let bench = Workbench::with_plan(&format!(
        "duration = '5s'\nfault = []\nnetwork = []\nclient.update = 'blind'\n[workload]\nkind = 'trace'\nfile = 't.csv'\n{options}"
    ));
    bench.write("t.csv", content);
    bench
}

/// Asserts that the output has each phrase, however its lines are wrapped and aligned.
#[track_caller]
fn assert_has(output: &str, phrases: &[&str]) {
    let unwrapped = Vec::from_iter(output.split_whitespace()).join(" ");
    for phrase in phrases {
        assert!(
            unwrapped.contains(phrase),
            "{phrase:?} is not in:\n{output}"
        );
    }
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

/// If this fails, keys are garbled, or a result cannot be opened because of the encoding of its trace.
#[test]
fn a_trace_in_latin_1_is_refused_but_its_result_opens() {
    let bench = with_trace(TABLE);
    bench.says("run plan.toml", 0);
    // The second file's row comes after the part in which the header is looked for.
    for rows in [1, 10_000] {
        let valid = format!("time,op,key\n{}", "0,get,a\n".repeat(rows));
        bench.write("t.csv", [valid.as_bytes(), b"1,get,caf\xe9\n"].concat());
        let said = bench.says("plan check plan.toml --set workload.skip_bad_rows=true", 3);
        let place = format!("t.csv:{}: this is neither UTF-8", rows + 2);
        assert_has(&said, &[&place, "iconv"]);
    }
    bench.says("observe results/latest", 0);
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
            .says("run plan.toml --verbose", 0)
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
    // A damaged first row is no heading.
    let said =
        with_trace("#REF!,a,1,50,4,get,0\n7,a,1,50,4,get,0\n").says("plan check plan.toml", 3);
    assert!(said.contains(":1: "), "{said}");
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

/// If this fails, a published format must be rewritten before it can be replayed, or loses its header or its first row.
#[test]
fn options_are_enough_for_published_formats() {
    for (content, options) in [
        (
            "time,op,key\n2024-05-01T10:00:00Z,get,a|b;c\n\n2024-05-01T12:00:01+02:00,put,b\n",
            "",
        ),
        (
            "7,R,4096,1\n7,W,8192,2\n",
            "columns = { time = 'column 4', operation = 'column 2', key = 'column 3' }",
        ),
        (
            "when;what;who\n1;R;a\n2;W;b\n",
            "columns = { time = 1, operation = 2, key = 3 }",
        ),
        ("# time op key\n  1  get a,b\n  2\tput b\n", ""),
        ("time op key\n1 get a\n2 put\t\"b c\"\n", ""),
        ("time,op,key\nms,,\n0,get,a\n1000,put,b\n", ""),
        ("time:op:key\n0:get:a\n1:put:b\n", "separator = ':'"),
        (
            "20160201235959 r a\n20160202000000 w b\n",
            "columns = { time = 1, operation = 2, key = 3 }",
        ),
        (
            "2024-05-01 10:00:00 r a/b c\n2024-05-01 10:00:01 w a b/c\n",
            "columns = { time = [1, 2], operation = 3, key = [4, 5] }",
        ),
        (
            "0 GET a\n1000 PUT b 70 0 69\n",
            "columns = { time = 1, operation = 2, key = 3, size = 4 }\noptional_fields = true\ntime_unit = 'ms'",
        ),
        ("Cluster 7\n1,a,1,50,4,get,0\n2,b,1,50,4,set,0\n", ""),
        // This has the shape of a Twitter trace.
        (
            "1,R,5,0,0,0,0\n2,W,6,0,0,0,0\n",
            "columns = { time = 1, operation = 2, key = 3 }",
        ),
    ] {
        let output = with_options(content, options).says("plan check plan.toml", 0);
        assert_has(
            &output,
            &["1 get, 1 put and 0 deletes of 2 keys", "length 2 s,"],
        );
    }

    // `time_scale` must stretch the times, but not their unit too.
    let blocks = with_options(
        "128166385290000000,hm,4096,2\n128166385295000001,web,4096,1\n",
        "columns = { time = 1, key = [2, 3], client = 2, size = 4, operation = false }\ntime_unit = '100ns'\nsize_unit = 512",
    );
    assert_eq!(
        replayed(&blocks, "run plan.toml --set time_scale=2"),
        ["2000 c1 get hm/4096 1024", "3000.0002 c2 get web/4096 512"]
    );
}

/// If this fails, an option that does not fit the file is ignored, or its error does not name the remedy.
#[test]
fn options_that_do_not_fit_the_file_are_refused() {
    let numbered = "columns = { time = 1, operation = 2, key = 3 }";
    for (content, options, reason) in [
        (TABLE, "columns.key = 0", "counted from 1"),
        (TABLE, "columns.size = 6", "the last is column 5"),
        (TABLE, "columns.time = false", "names no column"),
        (TABLE, "columns.size = [4, 5]", "choose one"),
        ("#REF!,get,a\n1,get,b\n", numbered, "t.csv:1: the time"),
        ("soon,get,a\n1,get,b\n", numbered, "t.csv:1: the time"),
        ("0,get,a,9\n1,get,b\n", numbered, "workload.optional_fields"),
        ("time,op,key,repeat\n0,get,a,-1\n", "", "the repeat count"),
        (
            "time,op,key\n1714557600000,get,a\n",
            "",
            "time_unit = \"ms\"",
        ),
        (
            "time,op,key\n0,get,a\n2000,get,a\n",
            "",
            "workload.time_unit",
        ),
        (
            "time,op,key\n2024-05-01T10:00:00Z,get,a\n",
            "time_unit = 'ms'",
            "its times are dates",
        ),
    ] {
        assert_has(
            &with_options(content, options).says("plan check plan.toml", 3),
            &[reason],
        );
    }
}

/// If this fails, a row that stands for several operations is replayed once, or the description of a trace is wrong.
#[test]
fn rows_repeat_as_often_as_their_count_says() {
    let bench = with_options(
        "op_time,key,op,op_count,size,ttl\n7,a,GET_LEASE,3,50,0\n7,a,SET,1,60,0\n8,a,GET,1,60,0\n",
        "spread = true",
    );
    assert_has(
        &bench.says("plan check plan.toml", 0),
        &[
            "mean 2.5 and peak 4 operations",
            "op_count turns 3 rows into 5 operations",
            "not used ttl",
        ],
    );
    assert_eq!(
        replayed(
            &bench,
            "run plan.toml --set client.count=1 --set client.update=read-first"
        ),
        [
            "1000 c1 get a 50",
            "1250 c1 get a 50",
            "1500 c1 get a 50",
            "1750 c1 put a 60",
            "2000 c1 get a 60"
        ]
    );
}

/// If this fails, `spread` leaves bursts in a trace whose clock does not count whole seconds.
#[test]
fn rows_are_spread_over_one_step_of_their_clock() {
    for (times, options, expected) in [
        (
            ["1714557600.001", "1714557600.002"],
            "speed = 0.001",
            "steps of 1 ms",
        ),
        (
            ["7", "8"],
            "time_unit = 'min'\nspeed = 60",
            "mean 2 and peak 2 ",
        ),
    ] {
        let rows = times
            .map(|time| format!("{time},get,a\n").repeat(2))
            .concat();
        let bench = with_options(
            &format!("time,op,key\n{rows}"),
            &format!("spread = true\n{options}"),
        );
        assert_has(
            &bench.says("plan check plan.toml", 0),
            &[expected, "length 2 s"],
        );
    }
}

/// If this fails, a result from before repeat counts were recognized repeats with other operations, or does not mention the counts.
#[test]
fn an_earlier_result_repeats_without_its_repeat_counts() {
    let bench = with_options(
        "time,op,key,op_count\n0,get,a,3\n1,get_lease,a,1\n",
        "skip_bad_rows = true\nfound = { file = 't.csv', sha256 = '2b2cf89e2b4231de704518f254fd14af8c4fb0dc1db6ed3e30f6a58123041a3a' }",
    );
    for line in ["run plan.toml --verbose", "plan check results/latest"] {
        assert_has(
            &bench.says(line, 0),
            &["gives 1 get,", "workload.columns.repeat = \"op_count\""],
        );
    }
}

/// If this fails, the first rows of a trace are not counted, or the idle time after its end lowers the rates.
#[test]
fn rates_cover_all_rows_and_only_the_time_of_the_trace() {
    let rows = (0..20).map(|index| format!("{},put,k{index}\n", index * 100));
    let bench = with_options(
        &format!("time_ms,op,key\n{}", String::from_iter(rows)),
        "[[phase]]\nname = 'late'\nat = '2s'",
    );
    for line in [
        "run plan.toml --verbose",
        "observe results/latest --verbose",
    ] {
        assert_has(
            &bench.says(line, 0),
            &["lasts 2 s", "ends early, at 3 s", "duration = \"3s\""],
        );
        for phase in ["whole", "late"] {
            assert_eq!(bench.figure(phase, "offered_load"), 10.0, "{line}");
            assert_eq!(bench.figure(phase, "goodput"), 10.0, "{line}");
        }
    }

    bench.write("sweep.toml", "extends = 'plan.toml'\ntime_scale = 2\nreport = ['goodput']\nvary.'workload.speed' = [1, 4]");
    assert_has(&bench.says("run sweep.toml --seeds 1", 0), &["ends early"]);
    assert_eq!(bench.figure("1", "goodput"), 10.0);
    assert_eq!(bench.figure("4", "goodput"), 40.0);
}

/// If this fails, a wrong unit, the spreading of a burst or a possible repeat count passes unnoticed, or a sound trace gets a warning.
#[test]
fn doubtful_traces_are_named_before_and_after_the_run() {
    let burst = "time,op,key,repeat\n0,get,a,150\n3,get,a,1\n";
    for (content, options, remedy) in [
        (burst, "", "spread over steps of 1 s"),
        (
            "time,op,key\n1714557600,get,a\n1714559600,get,a\n",
            "time_unit = 'ms'",
            "time_unit = \"s\"",
        ),
        (
            "time,op,key\n0,get,a\n3,get,a\n",
            "time_unit = 'us'",
            "set workload.time_unit",
        ),
        (
            "time,op,key\n0,get,a\n3000,get,a\n",
            "speed = 1000",
            "set workload.time_unit",
        ),
        (
            "time,op,key,count\n0,get,a,5\n",
            "",
            "columns.repeat = \"count\"",
        ),
    ] {
        let bench = with_options(content, options);
        for line in ["plan check plan.toml", "run plan.toml --verbose"] {
            assert_has(&bench.says(line, 0), &[remedy]);
        }
    }
    let output = with_options(burst, "").says("plan check plan.toml", 0);
    assert!(!output.contains("warning"), "{output}");

    // A result of an earlier release repeats with its burst.
    let bench = with_options(burst, "");
    let saved = bench.says("plan show plan.toml", 0);
    bench.write("saved.toml", saved.replace("format = 2", "format = 1"));
    let output = bench.says("plan check saved.toml", 0);
    assert!(!output.contains("spread over"), "{output}");
}

const TABLE: &str = "time,operation,key,size,client\n10,get,a,50,x\n10.5,put,b,30,y\n11,get,b,30,x\n11.5,delete,a,,y\n";
