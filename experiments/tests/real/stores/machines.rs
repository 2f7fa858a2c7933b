//! Faults of disks and clocks on another store. They take what they should and no more, and say if they could not be tested.

use super::client_programs::ended;
use super::servers::folder;
use super::{Server, tidemark, until};
use std::fs::{self, File};
use std::process::{Command, Stdio};
use tempfile::TempDir;
use tidemark_test_support::figures_json::FiguresJson as _;
use tidemark_test_support::missing::{has_namespaces, is_installed, skipped};
use tidemark_test_support::slow_down_until;

pub(super) const JOURNAL: &str = "tests/real/stores/journal.toml";

/// If this fails, a power loss keeps what was not synced, or a store is blamed for a way of syncing that Tidemark does not see.
#[test]
fn a_power_loss_takes_exactly_what_was_not_synced() {
    if !has_fuse() {
        return;
    }
    for (how, backend, expected) in [
        ("never", "real", 9),
        ("never", "namespaces", 9),
        ("mmap", "real", 9),
        ("rename-unsynced", "real", 9),
        ("fsync", "real", 0),
        ("fsync", "namespaces", 0),
        ("plain-bind", "namespaces", 0),
        ("dsync", "real", 0),
        ("msync", "real", 0),
        ("rename", "real", 0),
    ] {
        let (code, said, out) = slow_down_until(|slowdown| {
            let backend = format!("backend={backend}");
            let (code, said, out) =
                journal(&[&syncs(how), &backend, &format!("time_scale={slowdown}")]);
            // On a busy machine, the server can restart too late for any read to check its writes. The goal is then not judged.
            if code == 10 {
                Err(said)
            } else {
                Ok((code, said, out))
            }
        });
        assert_eq!(code, expected, "{how}, {backend}: {said}");
        if expected == 9 {
            let lost = read(&out, "lost.csv");
            let first: Vec<_> = lost.lines().nth(1).unwrap().split(',').collect();
            let named = format!(
                "Lost around “all nodes lose power”: {} of {}",
                first[0], first[1]
            );
            assert!(
                said.contains(&named) && read(&out, "verdict.json").contains(&named),
                "{said}"
            );
            assert!(!said.contains("overwritten"), "{said}");
            assert!(
                said.contains("syncfs") && !said.contains("not tested"),
                "{said}"
            );
        }
    }
}

/// If this fails, the verdict of several seeds gives only a share, or leads to a file that is not there.
#[test]
fn a_sweep_names_the_lost_writes_of_one_run() {
    if !has_fuse() {
        return;
    }
    let (code, said, out) = journal(&[&syncs("never"), "vary.seed.count=2"]);
    let table = said.split("All of them are in ").nth(1).expect(&said);
    let lost = read(&out, table.split(". ").next().unwrap());
    let first: Vec<_> = lost.lines().nth(1).unwrap().split(',').collect();
    let named = format!(
        "Lost around “all nodes lose power”: {} of {}",
        first[0], first[1]
    );
    assert!(code == 9 && said.contains(&named), "{said}");
}

/// If this fails, `kill -9` takes what Linux would keep, or a later power loss spares it.
#[test]
fn what_is_not_synced_survives_a_crash_but_not_the_next_power_loss() {
    if !has_fuse() {
        return;
    }
    let crash = "{ at = '1500ms', crash = 'n1', restart_after = '100ms' }";
    for how in ["never", "mmap"] {
        // The slow sync, of which there is none, only puts the server on a disk that can fail.
        let (_, said, out) = journal(&[
            &syncs(how),
            &format!("fault=[{crash}, {{ at = '1s', slow_sync = {{ node = 'n1', by = '1ms' }} }}]"),
        ]);
        assert!(
            has_lost_no_write(&out) && said.contains("n1 synced nothing"),
            "{said}"
        );
    }
    let (code, said, out) = journal(&[
        &syncs("never"),
        &format!(
            "fault=[{crash}, {{ at = '1600ms', power_loss = 'n1', restart_after = '200ms' }}]"
        ),
    ]);
    assert!(
        code == 9 && read(&out, "lost.csv").contains("n1 loses power"),
        "{said}"
    );
}

/// If this fails, a sync counts before it has returned, or the run waits for the delay of a server that it has killed.
#[test]
fn a_power_loss_during_a_slow_sync_takes_what_was_being_synced() {
    if !has_fuse() {
        return;
    }
    let faults = "fault=[{ at = '2s', slow_sync = { node = 'n1', by = '24h' } }, { at = '3s', power_loss = 'n1' }]";
    for (how, expected) in [("late", 9), ("fsync", 0)] {
        let (code, said, _) = journal(&[&syncs(how), faults]);
        assert_eq!(code, expected, "{how}: {said}");
    }
}

/// If this fails, `check` calls a history valid although its writes are gone, or writes to mapped pages are left out of the count.
#[test]
fn a_loss_after_the_last_read_is_told() {
    if !has_fuse() {
        return;
    }
    let (code, said, out) = journal(&[&syncs("mmap"), "fault=[{ at = '3s', power_loss = 'n1' }]"]);
    assert!(code == 9 && said.contains("writes to 1 file"), "{said}");
    assert!(read(&out, "report.html").contains("data-no-siblings"));
    let checked = tidemark().arg("check").arg(out.path()).output().unwrap();
    let said = flowing(&String::from_utf8_lossy(&checked.stdout));
    assert_eq!(checked.status.code(), Some(2), "{said}");
    assert!(said.contains("reads after the run"), "{said}");
}

/// If this fails, a store that cannot start after a power loss passes, because nothing is known to be lost.
#[test]
fn a_server_that_does_not_recover_has_broken_a_promise() {
    if has_fuse() {
        let (code, said, _) = journal(&[&syncs("fragile"), "settle=3s"]);
        assert!(
            code == 9
                && said.contains("✗ every server recovers from a power loss")
                && said.contains("was not clean"),
            "{said}"
        );
    }
}

/// If this fails, a server that never comes back passes, or one that takes a while is blamed.
#[test]
fn a_server_hangs_only_if_it_has_had_its_time_to_start() {
    for (how, within, expected) in [("hangs", "10s", true), ("slow", "60s", false)] {
        let within = format!("system.ready_within={within}");
        let (code, said, out) =
            journal(&[&syncs(how), &within, "fault=[{ at = '3s', crash = 'n1' }]"]);
        let hangs = read(&out, "verdict.json").contains("hang-after-fault");
        assert_eq!(hangs, expected, "{how}: {said}");
        assert_eq!(code != 0, expected, "{how}: {said}");
        for words in ["every server recovers from a crash", "n1 could not be read"] {
            assert_eq!(said.contains(words), expected, "{how}: {said}");
        }
    }
}

/// If this fails, “none was lost” holds although one node lacks the writes, or although later writes hide the loss.
#[test]
fn a_loss_that_the_figure_does_not_count_is_no_pass() {
    let few_keys = [
        "workload={ kind = 'uniform', keys = 10, reads = 0.7, value_bytes = 20 }",
        "fault=[{ at = '2s', wipe = 'n1', restart_after = '100ms' }]",
        "duration=10s",
    ];
    for (sets, expected) in [
        (&["cluster.nodes=2", "fault=[]"][..], "still lack"),
        (&few_keys, "later write"),
    ] {
        let (code, said, _) = journal(sets);
        // On a slow machine, a key may stay lost, or there may be too few writes.
        let is_told = code == 10 && said.contains(expected) || code == 9;
        assert!(is_told || said.contains("there are only"), "{said}");
    }
}

/// If this fails, a Redis that restarts without its data passes, because its keys are written again.
#[test]
fn a_primary_that_restarts_empty_is_no_pass() {
    if !is_installed("redis-server") {
        return;
    }
    let sets = [
        "duration=8s",
        "settle=2s",
        "client={ count = 3, rate = 100 }",
        "workload.keys=10",
        "goal=[{ metric = 'lost_writes', at_most = 0 }]",
        "fault=[{ at = '3s', crash = 'n1', restart_after = '1s' }]",
    ];
    let (code, said, _) = run("redis", &sets);
    assert!([9, 10].contains(&code), "{said}");
}

/// If this fails, a fault that ends before the kill is complete “hit nothing”.
#[test]
fn a_crash_counts_however_soon_the_restart_is_due() {
    let (code, said, _) = journal(&["fault=[{ at = '2s', crash = 'n1', restart_after = '1us' }]"]);
    assert_eq!(code, 0, "{said}");
}

/// If this fails, what a server or a command has started keeps running after `kill -9` of the run.
#[test]
fn no_child_outlives_a_run_that_is_killed() {
    let out = TempDir::new().unwrap();
    let file = out.path().join("children");
    let children = format!(
        "env -i sleep 99 & echo $! >>{0}; setsid sleep 99 & echo $! >>{0}",
        file.display()
    );
    let server = "python3 tests/real/stores/journal.py {host} {port} {data} fsync";
    let command = format!("node = 'n1', run = ['sh', '-c', '{children}; wait']");
    let mut run = tidemark();
    run.args(["run", JOURNAL, "--set=duration=10m", "--out"])
        .arg(out.path())
        .arg(format!(
            "--set=system.command=['sh', '-c', '{children}; {server}']"
        ))
        .arg(format!(
            "--set=fault=[{{ at = '1s', command = {{ {command} }} }}]"
        ));
    let run = Server::start(&mut run);
    let running = || {
        let ids = fs::read_to_string(&file).unwrap_or_default();
        let runs = |id: &&str| {
            fs::read(format!("/proc/{id}/cmdline")).is_ok_and(|it| it.starts_with(b"sleep"))
        };
        ids.lines().filter(runs).count()
    };
    until("the children run", || running() == 4);
    drop(run);
    until("the children are gone", || running() == 0);
}

/// If this fails, a fault that cannot have reached the store lets a goal pass.
#[test]
fn a_fault_that_the_store_cannot_have_noticed_is_not_judged() {
    if !has_fuse() {
        return;
    }
    for (how, fault, expected) in [
        (
            "elsewhere",
            "power_loss = 'n1', restart_after = '1s'",
            "had written nothing to its data folder",
        ),
        (
            "elsewhere-with-log",
            "power_loss = 'n1', restart_after = '1s'",
            "yet older writes survived",
        ),
        ("reserves", "disk_full = 'n1'", "needed no new space"),
        ("elsewhere", "bit_rot = 'n1'", "had written no file"),
        ("fsync", "bit_rot = 'n1'", "was not restarted"),
        ("msync", "disk_full = 'n1'", "needed no new space"),
        (
            "fsync",
            "for = '500ms', clock = { node = 'n1', offset = '1h' } }, { at = '1s', for = '2s', pause = 'n1'",
            "did not read its wall clock",
        ),
    ] {
        let (code, said, _) = journal(&[&syncs(how), &format!("fault=[{{ at = '2s', {fault} }}]")]);
        assert!(code == 10 && said.contains(expected), "{fault}: {said}");
    }
}

/// If this fails, a full disk or a slow sync does not reach the server, or does not end.
#[test]
fn a_full_disk_refuses_writes_and_a_slow_sync_delays_them() {
    if !has_fuse() {
        return;
    }
    let (code, said, out) = journal(&[
        "workload.value_bytes=2000",
        "fault=[{ at = '1s', for = '1500ms', disk_full = 'n1' }]",
    ]);
    assert!(
        code == 0 && read(&out, "n1.log").contains("No space left on device"),
        "{said}"
    );
    let figures: serde_json::Value = serde_json::from_str(&read(&out, "metrics.json")).unwrap();
    let written = |phase: usize| {
        figures.share_in(phase, "writes_available")["share"]
            .as_f64()
            .unwrap()
    };
    assert!(written(1) < written(2), "{said}");
    let (code, said, _) =
        journal(&["fault=[{ at = '1s', for = '1s', slow_sync = { node = 'n1', by = '20ms' } }]"]);
    assert!(
        code == 0 && said.contains("“n1 syncs slowly” delayed"),
        "{said}"
    );
}

/// If this fails, a server that refuses damaged files counts as an accident of the run, or its writes count as kept.
#[test]
fn a_server_that_finds_a_flipped_bit_exits_after_that_fault() {
    let faults = "fault=[{ at = '2s', crash = 'n1', restart_after = '500ms' }, { at = '2200ms', bit_rot = 'n1' }]";
    let (code, said, out) = journal(&[&syncs("checksum"), faults]);
    // One flipped bit in a few hundred joins the last line to the end of the file, where it looks torn.
    let is_torn = code == 9 && said.contains("1 of");
    assert!(
        is_torn
            || code == 10
                && said.contains("after “n1 has flipped bits”")
                && read(&out, "report.html").contains("the journal is damaged"),
        "{said}"
    );
}

/// If this fails, a value with a wrong byte after the name of its write passes for that write.
#[test]
fn a_damaged_value_is_no_write() {
    let fault = "fault=[{ at = '1s', command = { node = 'n1', run = ['true'] } }]";
    let (code, said, out) = journal(&[&with_trait("damages"), fault]);
    assert!(
        code == 9 && read(&out, "report.html").contains("no client ever wrote"),
        "{said}"
    );
}

/// If this fails, a wrong clock is ignored in silence, or libfaketime keeps a built-in store from starting.
#[test]
fn a_wrong_clock_reaches_postgres_and_is_refused_for_etcd() {
    if !has_namespaces() || !is_installed("postgres") || !is_installed("etcd") {
        return;
    }
    let mut sets = vec![
        "duration=3s",
        "settle=1s",
        "fault=[{ at = '1500ms', clock = { node = 'n1', offset = '-9600h' } }]",
    ];
    let (code, said, _) = run("reproductions/etcd-power-loss.toml", &sets);
    assert!(code == 3 && said.contains("written in Go"), "{said}");
    sets.extend([
        "system.config.log_statement=all",
        "system.config.log_line_prefix='%n '",
    ]);
    let (code, said, out) = run("reproductions/postgres-power-loss.toml", &sets);
    let log = read(&out, "n1.log");
    let times = Vec::from_iter(
        log.lines()
            .filter_map(|line| line.split(' ').next()?.parse::<f64>().ok()),
    );
    let days = (times[0] - times.iter().copied().fold(f64::MAX, f64::min)) / 86_400.0;
    assert!(code == 0 && days.round() == 400.0, "{days}: {said}");
}

/// If this fails, a mount or a data folder survives `kill -9` of the run.
#[test]
fn no_disk_outlives_a_run_that_is_killed() {
    if !has_fuse() {
        return;
    }
    for backend in ["real", "namespaces"] {
        let (out, temporary, mut run) =
            (TempDir::new().unwrap(), TempDir::new().unwrap(), tidemark());
        run.args([
            "run",
            JOURNAL,
            "--backend",
            backend,
            "--set",
            "duration=10m",
            "--out",
        ])
        .arg(out.path());
        let run = Server::start(run.env("TMPDIR", temporary.path()).stdout(Stdio::null()));
        let is_mounted = || {
            let mut all = fs::read_dir("/proc").unwrap().flatten();
            let mounts = |process: fs::DirEntry| {
                fs::read_to_string(process.path().join("mounts")).unwrap_or_default()
            };
            all.any(|process| {
                mounts(process).lines().any(|line| {
                    line.contains(temporary.path().to_str().unwrap()) && line.contains("/n1 ")
                })
            })
        };
        until("the disk is mounted", is_mounted);
        drop(run);
        until("the mount and the folder are gone", || {
            !is_mounted() && fs::read_dir(temporary.path()).unwrap().count() == 0
        });
    }
}

/// If this fails, a power loss needs root, or a user without FUSE is not told what is missing.
#[test]
fn without_root_a_power_loss_needs_only_the_right_to_use_fuse() {
    if !rustix::process::geteuid().is_root() {
        return skipped("only root can give another user a device");
    }
    if !has_fuse() || !is_installed("redis-server") {
        return;
    }
    let home = folder();
    let copied = Command::new("cp")
        .arg(tidemark_test_support::program())
        .arg(home.path())
        .status();
    assert!(copied.unwrap().success());
    // The device exists only in the mount namespace that this test makes.
    let script = "mkdir -p dev && mount -t tmpfs tmpfs dev && mknod -m \"$0\" dev/fuse c 10 229 && mount --bind dev/fuse /dev/fuse && \
        exec setpriv --reuid=65534 --regid=65534 --clear-groups ./tidemark run redis --goal 'lost_writes <= 0' \"$@\"";
    let sets = [
        "duration=3s",
        "settle=1s",
        "workload.kind=set",
        "client.rate=50",
        "system.config={ appendonly = 'yes', appendfsync = 'no' }",
        "fault=[{ at = '2s', power_loss = 'all', restart_after = '200ms' }]",
    ];
    for (mode, backend, code, expected) in [
        ("666", "real", 9, "Lost around “all nodes lose power”"),
        ("666", "namespaces", 9, "Lost around “all nodes lose power”"),
        ("600", "real", 5, "the right to read and write /dev/fuse"),
    ] {
        let mut run = Command::new("unshare");
        run.args(["--mount", "sh", "-c", script, mode, "--backend", backend])
            .args(sets.iter().flat_map(|set| ["--set", set]));
        let ran = run.current_dir(home.path()).output().unwrap();
        let said = flowing(&String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()));
        assert!(
            ran.status.code() == Some(code) && said.contains(expected),
            "{mode}, {backend}: {said}"
        );
    }
}

/// Runs a plan with these changes. Returns its exit code, all that it printed as one line, and its results.
/// The code is 0 also if the run [lacks only writes](lacks_only_writes).
pub(super) fn run(plan: &str, sets: &[&str]) -> (i32, String, TempDir) {
    run_with(tidemark(), plan, sets)
}

pub(super) fn run_with(mut program: Command, plan: &str, sets: &[&str]) -> (i32, String, TempDir) {
    let sets = sets.iter().flat_map(|set| ["--set", set]);
    let (code, said, out) = ended(program.args(["run", plan, "--verbose"]).args(sets));
    let said = flowing(&said);
    let is_met = code == Some(10) && lacks_only_writes(&said, &out);
    (if is_met { 0 } else { code.unwrap() }, said, out)
}

/// Whether no write was lost, and only their small number keeps the goal from being judged. That number depends on the machine.
fn lacks_only_writes(said: &str, out: &TempDir) -> bool {
    said.contains("1 of 1 goals could not be judged: there are only")
        && has_lost_no_write(out)
        && incidents(out).iter().all(|it| it == "overload")
}

/// Whether writes were acknowledged, and the check at the end found them all.
fn has_lost_no_write(out: &TempDir) -> bool {
    let figures: serde_json::Value = serde_json::from_str(&read(out, "metrics.json")).unwrap();
    let lost = figures.share("lost_writes");
    lost["count"] == 0 && lost["of"].as_u64() > Some(0)
}

pub(super) fn is_overloaded(out: &TempDir) -> bool {
    incidents(out).iter().any(|it| it == "overload")
}

fn incidents(out: &TempDir) -> Vec<serde_json::Value> {
    let verdict: serde_json::Value = serde_json::from_str(&read(out, "verdict.json")).unwrap();
    let all = verdict["incidents"].as_array().into_iter().flatten();
    all.map(|it| it["incident"].clone()).collect()
}

pub(super) fn journal(sets: &[&str]) -> (i32, String, TempDir) {
    run(JOURNAL, sets)
}

pub(super) fn read(out: &TempDir, name: &str) -> String {
    fs::read_to_string(out.path().join("latest").join(name)).unwrap()
}

pub(super) fn syncs(how: &str) -> String {
    format!("system.command[5]={how}")
}

pub(super) fn with_trait(name: &str) -> String {
    format!("system.client=['python3', 'tests/real/stores/journal.py', 'client', '{name}']")
}

/// Whether this user may mount FUSE in a namespace. If not, the test must return.
pub(super) fn has_fuse() -> bool {
    let is_allowed = File::options()
        .read(true)
        .write(true)
        .open("/dev/fuse")
        .is_ok();
    if !is_allowed {
        skipped("this user may not open /dev/fuse");
    }
    is_allowed && has_namespaces()
}

pub(super) fn flowing(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}
