//! Client programs: each way in which one can fail is named, and a measurement through one leaves nothing behind.

use super::namespaces::TOY;
use super::{Server, free_port, tidemark, until};
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::{Command, Output};
use tempfile::TempDir;
use tidemark_test_support::output::files_with;

const SCRIPT: &str = "tests/real/stores/toy.py";

/// If this fails, a broken client program looks like a store that is unavailable or stale.
#[test]
fn a_program_that_dies_hangs_or_answers_nonsense_is_named() {
    for (arguments, expected) in [
        (
            ["client", "dies"],
            "the client program has ended; it last printed:\n  this is no answer",
        ),
        (["client", "hangs"], "the client program hangs"),
        (["client", "typo"], "has no attribute 'adress'"),
        (["client", "bytes"], "which no client has written"),
        (["client", "siblings"], "set system.siblings = true"),
        (
            ["client", "no-setup"],
            "could not set the servers up: OSError: the cluster has no quorum",
        ),
        (
            ["client", "chats"],
            "printed a line that is no answer: connecting ...",
        ),
        (
            ["raw", r#"{"id": ID, "outcome": "fine"}"#],
            "unknown variant `fine`",
        ),
        (
            ["raw", r#"{"id": 99, "outcome": "ok"}"#],
            "an id that no request had",
        ),
        (
            ["raw", r#"{"id": ID, "outcome": "ok"}"#],
            "answered a read without \"versions\"",
        ),
    ] {
        let client = format!(
            "system.client=['python3', '{SCRIPT}', '{}', '{}']",
            arguments[0], arguments[1]
        );
        let (code, said, _) =
            ended(tidemark().args(["run", TOY, "--set", &client, "--set", "duration=10m"]));
        assert!(
            code == Some(5) && said.contains(expected),
            "{arguments:?}: {said}"
        );
    }
}

/// If this fails, a client program that returns no value looks like a store that loses every write.
#[test]
fn no_run_begins_before_a_write_has_been_read() {
    let client = format!("system.client=['python3', '{SCRIPT}', 'client', 'no-return']");
    let (code, said, _) = ended(tidemark().args([
        "run",
        TOY,
        "--set",
        &client,
        "--set",
        "system.ready_within=10s",
    ]));
    assert!(
        code == Some(5) && said.contains("but a read from n1 returns []"),
        "{said}"
    );
}

/// If this fails, a user must guess why a server that says that it is ready is not.
#[test]
fn a_server_at_the_wrong_address_is_told_where_it_listens() {
    let sets = [
        "--set",
        "system.command[2]='127.0.0.1'",
        "--set",
        "system.ready_within=10s",
    ];
    let (code, said, _) = ended(
        tidemark()
            .args(["run", TOY, "--backend", "namespaces"])
            .args(sets),
    );
    assert!(
        code == Some(5) && said.contains("at 10.77.0.1:7000 (it listens at [127.0.0.1:7000])"),
        "{said}"
    );
}

/// If this fails, a server that cannot start is waited for, and its error is not shown.
#[test]
fn a_server_that_ends_is_quoted() {
    let command = "system.command=['sh', '-c', 'echo no such option >&2; exit 2']";
    let (code, said, _) =
        ended(tidemark().args(["run", TOY, "--backend", "namespaces", "--set", command]));
    assert!(
        code == Some(5)
            && said.contains("ended before it was ready")
            && said.contains("no such option"),
        "{said}"
    );
}

/// If this fails, a reader takes the program's time for the store's.
#[test]
fn the_report_says_what_the_program_adds_to_latency() {
    let (code, said, out) = ended(tidemark().args(["run", TOY, "--set=settle=0s", "--verbose"]));
    let page = fs::read_to_string(out.path().join("latest/report.html")).unwrap();
    assert_eq!(code, Some(0), "{said}");
    let log = fs::read_to_string(out.path().join("latest/c1.log")).unwrap();
    assert!(log.contains("this is no answer"), "{log}");
    assert!(
        [said, page]
            .iter()
            .all(|text| text.contains("The client program adds "))
    );
}

/// If this fails, a measurement through a program leaves keys in somebody's store.
#[test]
fn a_measurement_removes_its_keys_or_writes_none() {
    let ports = [free_port(), free_port()];
    let start = |port: u16, peers: &str| {
        Server::start(Command::new("python3").args([SCRIPT, "127.0.0.1", &port.to_string(), peers]))
    };
    let _servers = [
        start(ports[0], &format!("n2=127.0.0.1:{}", ports[1])),
        start(ports[1], ""),
    ];
    let keys = |port: u16| {
        let (mut link, mut answer) = (TcpStream::connect(("127.0.0.1", port)).ok()?, String::new());
        link.write_all(b"[\"get\", \"\", null]\n").ok()?;
        BufReader::new(link).read_line(&mut answer).ok()?;
        answer.trim().parse::<u64>().ok()
    };
    until("the servers listen", || ports.map(keys) == [Some(0); 2]);
    for (traits, codes, expected) in [
        ("no-setup", [0, 10], "The client program adds"),
        ("no-delete", [6, 6], "cannot delete"),
        ("dies", [5, 5], "the client program has ended"),
    ] {
        let mut measure = tidemark();
        measure.args([
            "measure",
            "--write",
            "--for",
            "2s",
            "--rate",
            "20",
            "--client",
            &format!("python3 {SCRIPT} client {traits} s3cr3t"),
        ]);
        // On a busy machine, reads may time out.
        let (code, said, out) = ended(measure.args(ports.map(|port| format!("127.0.0.1:{port}"))));
        assert!(
            codes.map(Some).contains(&code) && said.contains(expected),
            "{said}"
        );
        assert_eq!(keys(ports[0]), Some(0), "{said}");
        assert!(!said.contains("s3cr3t"), "{said}");
        assert_eq!(files_with(out.path(), "s3cr3t"), "");
    }
}

/// The exit code, all that it printed, and its results.
pub(super) fn ended(command: &mut Command) -> (Option<i32>, String, TempDir) {
    let out = TempDir::new().unwrap();
    let Output {
        status,
        stdout,
        stderr,
    } = command.arg("--out").arg(out.path()).output().unwrap();
    (
        status.code(),
        String::from_utf8([stdout, stderr].concat()).unwrap(),
        out,
    )
}
