//! Plays the same scenes on a TCP link of the proxy and on the kernel's TCP, and holds both to the table in `results/trust.md`.
//!
//! In each scene, the end A acts while a fault is in force, and B is the other end. `--nocapture` shows when each of them saw what.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod end;
mod network;

use end::{End, Log, has_news};
use network::{Carrier, Fault, Network};
use rustix::net::sockopt::tcp_congestion;
use std::os::fd::AsFd;
use std::time::Duration;
use tidemark_test_support::missing::has_namespaces;

/// If this fails, a store behind the proxy sees things that it would not see on a network, or sees them in another order.
#[test]
fn each_end_sees_through_the_proxy_what_it_sees_through_the_kernel() {
    if !has_namespaces() {
        return;
    }
    let rows = Row::all();
    let cells = (rows.iter()).flat_map(|row| Fault::ALL.map(|fault| (row, fault)));
    // All networks are ready before the first scene begins, so that making them does not add to the printed times.
    let cells = side_by_side(cells, |(row, fault)| {
        (row, fault, Network::new(row.carrier))
    });
    let logs = side_by_side(cells, |(row, fault, network)| row.play(fault, network));

    let table = include_str!("../../../../results/trust.md");
    let mut unknown = Vec::new();
    for (row, logs) in rows.iter().zip(logs.chunks(Fault::ALL.len())) {
        for (fault, log) in Fault::ALL.iter().zip(logs) {
            println!("{row:?}, {fault:?}: {}", log.with_times());
        }
        let cells: Vec<_> = logs.iter().map(Log::without_times).collect();
        let line = format!("| {} | {} |", row.label(), cells.join(" | "));
        if !table.contains(&line) {
            unknown.push(format!("{row:?}\n{line}"));
        }
    }
    assert!(
        unknown.is_empty(),
        "the table lacks:\n{}",
        unknown.join("\n")
    );
}

/// If this fails, results under loss in namespaces depend on the machine's congestion control.
#[test]
fn connections_in_namespaces_use_cubic() {
    if !has_namespaces() {
        return;
    }
    for end in Network::new(Carrier::Kernel).connection() {
        assert_eq!(tcp_congestion(end).unwrap(), "cubic");
    }
}

/// One way to play a row of the table.
#[derive(Debug)]
struct Row {
    scene: Scene,
    carrier: Carrier,
}

#[derive(Clone, Copy, Debug)]
enum Scene {
    /// The client connects, and sends as soon as it can.
    Opening,
    /// The same, but nothing listens.
    OpeningInVain,
    /// The client acts on an open connection.
    Client(Action),
    Service(Action),
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Send,
    Close,
    SendAndHalfClose,
    Reset,
    SendAndReset,
}

impl Row {
    fn all() -> Vec<Self> {
        let actions = [
            Action::Send,
            Action::Close,
            Action::SendAndHalfClose,
            Action::Reset,
            Action::SendAndReset,
        ];
        let by_either_end = actions.map(|action| [Scene::Client(action), Scene::Service(action)]);
        let scenes = [Scene::Opening, Scene::OpeningInVain].into_iter();
        let scenes = scenes.chain(by_either_end.into_iter().flatten());
        let on_both =
            |scene| [Carrier::Kernel, Carrier::Proxy].map(|carrier| Self { scene, carrier });
        scenes.flat_map(on_both).collect()
    }

    /// The first cell of the row. Only the rows of openings name a carrier, so all others must hold for both, and for either end.
    fn label(&self) -> String {
        let carrier = format!("{:?}", self.carrier).to_lowercase();
        match self.scene {
            Scene::Opening => format!("opens ({carrier})"),
            Scene::OpeningInVain => format!("opens, B is down ({carrier})"),
            Scene::Client(action) | Scene::Service(action) => match action {
                Action::Send => "sends",
                Action::Close => "closes",
                Action::SendAndHalfClose => "sends, half-closes",
                Action::Reset => "resets",
                Action::SendAndReset => "sends, resets",
            }
            .to_owned(),
        }
    }

    fn play(&self, fault: Fault, network: Network) -> Log {
        let log = Log::default();
        let stage = Stage {
            network,
            fault,
            log: &log,
        };
        match self.scene {
            Scene::Opening => stage.open(),
            Scene::OpeningInVain => stage.open_in_vain(),
            Scene::Client(action) => {
                let [client, service] = stage.network.connection();
                stage.act(
                    action,
                    End::new('A', client, &log),
                    End::new('B', service, &log),
                );
            }
            Scene::Service(action) => {
                let [client, service] = stage.network.connection();
                stage.act(
                    action,
                    End::new('A', service, &log),
                    End::new('B', client, &log),
                );
            }
        }
        log
    }
}

/// What one scene is played on.
struct Stage<'a> {
    network: Network,
    fault: Fault,
    log: &'a Log,
}

/// The packet whose loss a scene waits for.
#[derive(Clone, Copy)]
enum Awaited {
    Bytes,
    /// A SYN, FIN or RST.
    Signal,
}

impl Stage<'_> {
    fn open(&self) {
        let listener = self.network.listen();
        let mut a = self.dial(listener);
        if self.fault == Fault::ClosingCut {
            a.read();
            if !has_news(listener, Duration::ZERO) {
                return;
            }
        }
        End::accept('B', listener, self.log).read();
    }

    fn open_in_vain(&self) {
        // Nothing ever arrives at this socket.
        let (nobody, _other_end) = std::os::unix::net::UnixStream::pair().unwrap();
        self.dial(&nobody).read();
    }

    /// Begins the fault, and has A connect and send. If the fault drops packets, it ends after the first.
    fn dial(&self, listener: &impl AsFd) -> End<'_> {
        self.begin();
        let mut a = End::new('A', self.network.dial(), self.log);
        let is_held = self.is_held(Awaited::Signal, listener);
        let is_early = a.has_connected();
        if is_early {
            a.greet();
        }
        if is_held {
            self.heal();
        }
        if !is_early {
            a.greet();
        }
        a
    }

    fn act(&self, action: Action, mut a: End<'_>, mut b: End<'_>) {
        self.begin();
        match action {
            Action::Send => {
                a.send();
                self.heal_after(Awaited::Bytes, &b);
                b.read();
                b.answer();
                a.read();
            }
            Action::Close => {
                a.close();
                self.heal_after(Awaited::Signal, &b);
                b.read();
                b.answer();
                b.await_error();
            }
            Action::SendAndHalfClose => {
                a.send();
                if self.fault == Fault::Loss {
                    // Only the bytes are lost, so the FIN could overtake them.
                    self.heal_after(Awaited::Bytes, &b);
                    a.half_close();
                } else {
                    a.half_close();
                    self.heal_after(Awaited::Bytes, &b);
                }
                b.read_to_end();
                b.answer();
                b.close();
                a.read_to_end();
            }
            Action::Reset | Action::SendAndReset => {
                if matches!(action, Action::SendAndReset) {
                    a.send();
                }
                a.reset();
                if self.heal_after(Awaited::Signal, &b) {
                    // This fails if the reset has arrived after all.
                    b.answer();
                }
                b.read_to_end();
            }
        }
    }

    fn begin(&self) {
        self.network.begin(self.fault);
        self.log.start();
    }

    /// Ends a fault that drops packets, once it has dropped the awaited one and B has seen nothing. Returns whether it did.
    fn heal_after(&self, awaited: Awaited, b: &impl AsFd) -> bool {
        let is_held = self.is_held(awaited, b);
        if is_held {
            self.heal();
        }
        is_held
    }

    /// Waits until the fault has dropped the awaited packet. Returns `false` if it drops none, or if something reaches B.
    fn is_held(&self, awaited: Awaited, b: &impl AsFd) -> bool {
        if !matches!(self.fault, Fault::Loss | Fault::DroppingCut) {
            return false;
        }
        let is_awaited = |size: &usize| match awaited {
            Awaited::Bytes => *size >= end::MESSAGE.len(),
            // The size of one of the kernel's packets includes its headers.
            Awaited::Signal => *size < end::MESSAGE.len(),
        };
        while self.log.elapsed() < end::PATIENCE {
            let is_lost = self.network.lost_sizes().iter().any(is_awaited);
            if has_news(b, Duration::from_millis(10)) {
                return false;
            }
            if is_lost {
                return true;
            }
        }
        false
    }

    fn heal(&self) {
        self.network.heal();
        self.log.note(None, "heal");
    }
}

/// Does the work for each item in a thread of its own.
fn side_by_side<T: Send, R: Send>(
    items: impl IntoIterator<Item = T>,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    std::thread::scope(|scope| {
        let start = |item| scope.spawn(|| work(item));
        let threads: Vec<_> = items.into_iter().map(start).collect();
        let results = threads.into_iter().map(|thread| thread.join().unwrap());
        results.collect()
    })
}
