//! `tidemark serve`: whom it serves, and its pages in a real browser.

use crate::beyond::{Running, ends, installed, python, source, tidemark, until};
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use tempfile::TempDir;

/// If this fails, a class cannot break a cluster in the browser and see why reads are stale, or cannot explore the report.
#[test]
fn the_pages_work_in_a_browser() {
    let Some(python) = installed("chromium").and_then(|()| python()) else {
        return;
    };
    let pictures = Path::new(env!("CARGO_TARGET_TMPDIR")).join("screenshots");
    let mut browser = Command::new(python);
    browser.arg(source("tests/real/beyond/browser.py"));
    ends(
        browser.arg(tidemark_test_support::program()).arg(pictures),
        0,
    );
}

/// If this fails, a button or a node moves during a lecture, a projector lacks a part of the view, or keys and siblings cannot be read.
#[test]
fn the_view_holds_still_and_fits_a_projector() {
    check_in_browser("lecture");
}

/// If this fails, a run that the user ends looks like an accident, or its report misstates its load or its faults.
#[test]
fn a_live_run_ends_normally_and_reports_what_happened() {
    check_in_browser("ending");
}

/// If this fails, a class cannot use the shared view with its token, can use it without, or finds no way to the report of a killed run.
#[test]
fn the_shared_view_works_over_tls_and_outlives_its_cluster() {
    let Some(()) = installed("openssl") else {
        return;
    };
    check_in_browser("shared");
}

/// If this fails, the list of results forgets its filter, shows different runs alike, or leads to a page without a way back.
#[test]
fn the_list_of_results_keeps_its_filter_and_has_no_dead_end() {
    check_in_browser("results");
}

/// If this fails, the live view or its buttons work only for some kinds of stores.
#[test]
fn faults_by_hand_reach_every_kind_of_system() {
    let Some(()) = installed("curl").and_then(|()| installed("redis-server")) else {
        return;
    };
    let folder = TempDir::new().unwrap();
    ends(&mut tidemark(folder.path(), "node new"), 0);
    let program = "extends = 'maelstrom'\nsystem = { kind = 'maelstrom', command = ['./node.py'] }";
    fs::write(folder.path().join("program.toml"), program).unwrap();
    let (_server, url) =
        Running::server(&mut tidemark(folder.path(), "serve --listen 127.0.0.1:0"));
    let origin = format!("Origin: {}", url.trim_end_matches('/'));
    let light = "--live --set fault=[] --set duration=10m --set client.rate=20";
    for words in [
        format!("run redis {light}"),
        format!("run program.toml {light}"),
        "cluster up raft --live".to_owned(),
    ] {
        let mut run = tidemark(folder.path(), &words);
        let mut run = Running(run.stdout(Stdio::null()).spawn().unwrap());
        until("the run takes orders", || {
            tidemark(folder.path(), "cluster status")
                .output()
                .unwrap()
                .status
                .success()
        });
        let page = curl(&["--write-out", "%{redirect_url}", &url]);
        let at = |path: &str| page.replace("/live?", &format!("/live/{path}?"));
        for rule in [
            "rule=partition = { isolate = \"n2\" }",
            "rule=crash = \"n3\"",
        ] {
            assert!(
                curl(&["--header", &origin, "--data-urlencode", rule, &at("fault")])
                    .contains("Started: "),
                "{words}"
            );
        }
        let shows = |text: &str| curl(&["--max-time", "1", &at("events")]).contains(text);
        until("the view has both faults", || {
            shows("line class=\\\"cut") && shows("node down")
        });
        assert!(
            curl(&["--header", &origin, "--data", "", &at("heal")])
                .contains("Ended: partition-1, ")
        );
        until("the view is healed", || {
            shows("No fault is active") && !shows("line class=\\\"cut") && !shows("node down")
        });
        ends(&mut tidemark(folder.path(), "cluster down"), 0);
        run.0.wait().unwrap();
        let figures =
            fs::read_to_string(folder.path().join("results/latest/metrics.json")).unwrap();
        let figures: Value = serde_json::from_str(&figures).unwrap();
        assert_eq!(figures["faults"].as_array().unwrap().len(), 2, "{words}");
    }
}

/// If this fails, a browser that opens the printed address at once gets a page whose buttons stay disabled.
#[test]
fn the_buttons_work_as_soon_as_the_address_is_printed() {
    let Some(()) = installed("curl") else { return };
    let folder = TempDir::new().unwrap();
    let log = folder.path().join("said");
    let mut run = tidemark(folder.path(), "run classroom --live --set client.rate=5");
    run.stdout(Stdio::null());
    let mut run = Running(run.stderr(fs::File::create(&log).unwrap()).spawn().unwrap());
    let url = tidemark_test_support::wait_for("the address is printed", || {
        let said = fs::read_to_string(&log).ok()?;
        Some(
            said.split_once("live view: ")?
                .1
                .split_once('\n')?
                .0
                .to_owned(),
        )
    });
    let page = curl(&[&url]);
    assert!(page.contains("<fieldset>"), "{page}");
    ends(&mut tidemark(folder.path(), "cluster down"), 0);
    run.0.wait().unwrap();
}

/// If this fails, the view shows the wrong members, gives an arc to a node that is no member, or trips over a double click.
#[test]
fn the_view_follows_the_members() {
    let Some(()) = installed("curl") else { return };
    // With `remove_after`, the view learns the members from other events.
    for healing in ["", "--set membership.remove_after=2s"] {
        let folder = TempDir::new().unwrap();
        let command = |words: &str| tidemark(folder.path(), words);
        let (_server, url) = Running::server(&mut command("serve --listen 127.0.0.1:0"));
        let sizes = "--set cluster.nodes=4 --set cluster.spares=1 --set cluster.gateways=1";
        let up = format!("cluster up systems/dynamo-course {sizes} {healing}");
        let mut cluster = Running(command(up.trim()).stdout(Stdio::null()).spawn().unwrap());
        until("the cluster takes orders", || {
            command("cluster status").output().unwrap().status.success()
        });
        let page = curl(&["--write-out", "%{redirect_url}", &url]);
        let at = |path: &str| page.replace("/live?", &format!("/live/{path}?"));
        let expect = |members: &str, others: &[(&str, &str)]| {
            until(&format!("the members are {members}"), || {
                let updates = curl(&["--max-time", "1", &at("events")]).replace("\\\"", "'");
                updates.lines().any(|update| {
                    let lists = |(standing, nodes): &(&str, &str)| {
                        update.contains(&format!("<dd class='{standing}'><b>{nodes}</b>"))
                    };
                    let has_arc = |node: &&str| update.contains(&format!("data-node='{node}'"));
                    let nodes = ["n1", "n2", "n3", "n4", "n5", "g1"];
                    let owners: Vec<_> = nodes.into_iter().filter(has_arc).collect();
                    owners.join(", ") == members
                        && lists(&("member", members))
                        && others.iter().all(lists)
                })
            });
        };
        expect("n1, n2, n3, n4", &[("spare", "n5"), ("gateway", "g1")]);
        ends(&mut command("cluster join n5"), 0);
        expect("n1, n2, n3, n4, n5", &[]);
        ends(&mut command("cluster leave n2"), 0);
        expect("n1, n3, n4, n5", &[("left", "n2")]);

        let origin = format!("Origin: {}", url.trim_end_matches('/'));
        let form = "name=n4+is+down&rule=crash=n4";
        let click = || curl(&["--header", &origin, "--data", form, &at("fault")]);
        let mut answers = std::thread::scope(|scope| {
            [scope.spawn(click), scope.spawn(click)].map(|thread| thread.join().unwrap())
        });
        answers.sort();
        assert_eq!(
            answers,
            ["Started: n4 is down.", "“n4 is down” is already active.\n"]
        );
        if !healing.is_empty() {
            expect("n1, n3, n5", &[("left", "n2"), ("removed", "n4")]);
        }
        ends(&mut command("cluster down"), 0);
        cluster.0.wait().unwrap();
    }
}

/// If this fails, another web page can break a run or read results, or a request can read any file.
#[test]
fn other_sites_and_other_files_are_refused() {
    let Some(()) = installed("curl") else { return };
    let folder = TempDir::new().unwrap();
    fs::create_dir(folder.path().join("results")).unwrap();
    fs::write(folder.path().join("results/note"), "").unwrap();
    fs::write(folder.path().join("secret"), "").unwrap();
    std::os::unix::fs::symlink("../secret", folder.path().join("results/link")).unwrap();
    let (_server, url) =
        Running::server(&mut tidemark(folder.path(), "serve --listen 127.0.0.1:0"));
    let own = format!("Origin: {}", url.trim_end_matches('/'));
    for (path, options, expected) in [
        ("files/note", &[][..], "200"),
        ("files/note", &["--header", "Host: evil.example"], "403"),
        ("files/../secret", &["--path-as-is"], "404"),
        ("files/%2e%2e/secret", &[], "404"),
        ("files//etc/passwd", &[], "404"),
        ("files/link", &[], "404"),
        ("files/note", &["--header", "Origin: null"], "403"),
        ("live/heal?run=note", &["--data", ""], "400"),
        (
            "live/heal?run=note",
            &["--data", "", "--header", "Origin: http://127.0.0.1:1"],
            "403",
        ),
        (
            "live/heal?run=note",
            &["--data", "", "--header", &own],
            "400",
        ),
    ] {
        assert_eq!(
            status(&format!("{url}{path}"), options),
            expected,
            "{path} {options:?}"
        );
    }
}

/// If this fails, the page can be opened to the network without TLS or without a token.
#[test]
fn beyond_loopback_it_needs_tls_and_a_token() {
    let Some(()) = installed("curl").and_then(|()| installed("openssl")) else {
        return;
    };
    let folder = TempDir::new().unwrap();
    assert!(
        ends(&mut tidemark(folder.path(), "serve --listen 0.0.0.0:0"), 2)
            .contains("needs TLS and a token")
    );
    let words = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -keyout key.pem -out cert.pem";
    ends(
        Command::new("openssl")
            .args(words.split(' '))
            .current_dir(folder.path()),
        0,
    );
    let (_server, url) = Running::server(&mut tidemark(
        folder.path(),
        "serve --listen 127.0.0.1:0 --cert cert.pem --key key.pem",
    ));
    let (site, token) = url.split_once("?token=").unwrap();
    let (results, jar) = (
        format!("{site}results"),
        folder.path().join("jar").display().to_string(),
    );
    assert_eq!(status(&results, &[]), "401");
    assert_eq!(
        status(&format!("{site}?token={}", "a".repeat(32)), &[]),
        "401"
    );
    assert_eq!(status(&results.replace("https:", "http:"), &[]), "000");
    assert_eq!(status(&results, &["--oauth2-bearer", token]), "200");
    assert_eq!(status(&url, &["--location", "--cookie-jar", &jar]), "200");
}

/// Runs a scenario of `live_view.py`.
fn check_in_browser(scenario: &str) {
    let Some(python) = installed("chromium").and_then(|()| python()) else {
        return;
    };
    let mut browser = Command::new(python);
    browser.arg(source("tests/real/beyond/live_view.py"));
    ends(
        browser.arg(tidemark_test_support::program()).arg(scenario),
        0,
    );
}

fn status(url: &str, options: &[&str]) -> String {
    curl(
        &[
            options,
            &["--output", "/dev/null", "--write-out", "%{http_code}", url],
        ]
        .concat(),
    )
}

pub(super) fn curl(words: &[&str]) -> String {
    let output = Command::new("curl")
        .args(["--silent", "--insecure", "--noproxy", "*"])
        .args(words)
        .output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}
