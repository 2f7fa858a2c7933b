//! `tidemark measure` on etcd with users.

use super::measuring::of;
use super::servers::{folder, output};
use super::{Server, free_port, is_installed, until};
use rustix::process::Signal;
use std::process::Command;

/// If this fails, a member that has forgotten the token fails all later reads, or what `etcdctl` takes is refused.
#[test]
fn a_token_is_renewed() {
    if !is_installed("etcd") || !is_installed("etcdctl") {
        return;
    }
    let data = folder();
    let urls = [(); 3].map(|()| [(); 2].map(|()| format!("http://127.0.0.1:{}", free_port())));
    let peers: Vec<_> = (0..3)
        .map(|member| format!("n{member}={}", urls[member][1]))
        .collect();
    let start = |member: usize| {
        let ([client, peer], mut etcd) = (&urls[member], Command::new("etcd"));
        etcd.args([
            "--name",
            &format!("n{member}"),
            "--initial-cluster",
            &peers.join(","),
            "--bcrypt-cost",
            "4",
        ]);
        etcd.args([
            "--listen-client-urls",
            client,
            "--advertise-client-urls",
            client,
        ]);
        etcd.args([
            "--listen-peer-urls",
            peer,
            "--initial-advertise-peer-urls",
            peer,
        ]);
        Server::start(etcd.current_dir(data.path()))
    };
    let [first, second, _third] = [0, 1, 2].map(start);
    let ask = |member: usize, words: &str| {
        let mut etcdctl = Command::new("etcdctl");
        output(
            etcdctl
                .env("ETCDCTL_API", "3")
                .args(["--endpoints", &urls[member][0]])
                .args(words.split(' ')),
        )
    };
    until("etcd answers", || {
        (0..3).all(|member| ask(member, "get ready").is_ok())
    });
    let list = [format!("{},{}", urls[0][0], urls[1][0])];
    of(&list, "").env("ETCDCTL_USER", "root:unused").passes();
    for words in [
        "user add root:right",
        "user grant-role root root",
        "auth enable",
    ] {
        ask(0, words).unwrap();
    }
    until("all members ask for a user", || {
        (0..3).all(|member| ask(member, "get ready").is_err())
    });
    of(&list, "").says(6, &["the login was refused", "ETCDCTL_USER"]);
    of(&list, "")
        .env("ETCDCTL_USER", "root:typo")
        .says(6, &["the login was refused"]);
    let begin = || {
        of(&["etcd://"], "--for 100s")
            .env("ETCDCTL_ENDPOINTS", &list[0])
            .env("ETCDCTL_USER", "root:right")
            .begin()
    };
    let keys = || {
        ask(0, "--user root:right get tidemark- --prefix --keys-only")
            .map(|keys| keys.split_whitespace().count())
    };
    let killed = begin();
    until("keys are written", || keys().is_ok_and(|keys| keys > 20));
    killed.signal(Signal::KILL);
    killed.end();
    until("its last write is done", || keys() == keys());
    let (before, measuring) = (keys().unwrap(), begin());
    until("more keys are written", || {
        keys().is_ok_and(|keys| keys > before + 20)
    });
    drop(second);
    let _second = start(1);
    // Nobody else reads from this member.
    let reads = || {
        let metrics = output(Command::new("curl").args([
            "-s",
            "--noproxy",
            "*",
            &format!("{}/metrics", urls[1][0]),
        ]))
        .ok()?;
        let line = metrics
            .lines()
            .find(|line| line.contains("grpc_code=\"OK\",grpc_method=\"Range\""))?;
        line.rsplit(' ').next()?.parse::<f64>().ok()
    };
    until("reads succeed again", || reads() > Some(40.0));
    measuring.signal(Signal::INT);
    measuring.says(130, &["Removed what", "etcd 3."]);
    assert_eq!(keys(), Ok(0));
    let measuring = begin();
    until("keys are written", || keys().is_ok_and(|keys| keys > 20));
    drop(first);
    let left = || ask(1, "--user root:right get tidemark- --prefix --keys-only");
    until("the others have a leader", || left().is_ok());
    measuring.signal(Signal::INT);
    measuring.says(130, &[]);
    assert_eq!(left().unwrap(), "");
}
