//! Ongaro and Ousterhout, In search of an understandable consensus algorithm (extended version), 2014. Each test is named after
//! the section of its claim, and fails if the claim does not hold.

use crate::log::net::{Net, n};
use rand::Rng as _;
use serde_json::json;
use std::collections::BTreeMap;
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::message::Message;
use tidemark_core::wire::log_entry::Body;
use tidemark_core::wire::{Append, LogEntry, Vote};
use tidemark_replica::input::{Input, Output};
use tidemark_replica::partitioner::MembershipChange;
use tidemark_replica::random::stream;
use tidemark_replica::request::{Reply, Update};

#[test]
fn s5_1_a_leader_that_hears_of_a_later_term_becomes_a_follower() {
    let mut net = Net::new(3, json!({}));
    net.cut_off(&[1]);
    let successor = net.next_leader();
    // n1 hears only the replies to its own heartbeats.
    net.drops = Box::new(|it| it.to == n(1) && !matches!(it.message, Message::AppendReply(_)));
    net.run(60);
    net.delivered.clear();
    net.run(150);
    let leaders = net.delivered.iter();
    let leaders: Vec<_> = leaders
        .filter(|it| matches!(it.message, Message::Append(_)))
        .collect();
    assert!(!leaders.is_empty() && leaders.iter().all(|it| it.from == successor));
}

#[test]
fn s5_1_a_request_with_a_stale_term_is_rejected() {
    let mut net = Net::new(3, json!({}));
    let before = net.log(n(2));
    let stale = Append {
        previous_term: 1,
        previous_index: 1,
        entries: vec![LogEntry::default()],
        ..Append::default()
    };
    let outputs = net.handle(n(2), Input::Message(n(3), Message::Append(stale)));
    assert!(matches!(&outputs[..], [Output::Send(_, Message::AppendReply(it))] if it.term == 1));
    assert_eq!(net.log(n(2)), before);
}

#[test]
fn s5_2_heartbeats_prevent_elections() {
    let mut net = Net::new(5, json!({}));
    net.run(5_000);
    assert_eq!(net.leaders(), [(n(1), 1)]);
}

#[test]
fn s5_2_random_timeouts_elect_a_new_leader_soon() {
    for seed in 0..20 {
        let mut net = Net::seeded(seed, 5, json!({}));
        net.cluster.crash(n(1));
        net.run(270);
        assert_eq!(net.leaders().len(), 1, "seed {seed}: the timeout is 300 ms");
        net.run(1_000);
        assert_eq!(net.leaders().len(), 2, "seed {seed}");
    }
}

#[test]
fn s5_2_a_server_votes_once_per_term_even_if_it_restarts() {
    let mut net = Net::new(3, json!({}));
    assert!(grants(&mut net, n(1), (5, 1, 1)));
    assert!(!grants(&mut net, n(3), (5, 1, 1)));
    net.cluster.crash(n(2));
    net.cluster.restart(n(2));
    assert!(!grants(&mut net, n(3), (5, 1, 1)));
    assert!(grants(&mut net, n(1), (5, 1, 1)), "a repeated request");
    assert!(grants(&mut net, n(3), (6, 1, 1)));
}

#[test]
fn s5_2_election_safety_a_term_has_at_most_one_leader() {
    for seed in 0..10 {
        let (net, _) = stormy(seed);
        let mut leaders = BTreeMap::new();
        for (leader, term) in net.leaders() {
            assert_eq!(
                *leaders.entry(term).or_insert(leader),
                leader,
                "seed {seed}"
            );
        }
        assert!(leaders.len() > 2, "seed {seed}: too calm");
    }
}

#[test]
fn s5_3_an_entry_is_committed_once_a_majority_has_it() {
    let mut net = Net::new(5, json!({}));
    net.cut_off(&[4, 5]);
    assert!(net.put(n(1), "three", "v"));
    net.cut_off(&[1, 2]);
    assert!(!net.put(n(1), "two", "v"));
    assert_eq!(net.holders("two"), [0; 0]);
}

#[test]
fn s5_3_the_leader_retries_until_every_follower_has_every_entry() {
    let mut net = Net::new(3, json!({}));
    net.cluster.crash(n(3));
    (0..20).for_each(|key| assert!(net.put(n(1), &key.to_string(), "v")));
    net.cluster.restart(n(3));
    net.run(100);
    assert_eq!(net.log(n(3)), net.log(n(1)));
    assert_eq!(net.holders("19"), [1, 2, 3]);
}

#[test]
fn s5_3_the_leader_overwrites_conflicting_entries() {
    let mut net = Net::new(3, json!({ "timeout": "100ms" }));
    net.cut_off(&[1]);
    assert!(!net.put(n(1), "lost", "v"));
    assert_eq!(net.log(n(1)).len(), 2);
    let leader = net.next_leader();
    assert!(net.put(leader, "kept", "v"));
    net.heal();
    net.run(200);
    assert_eq!(net.log(n(1)), net.log(leader));
    assert_eq!(
        (net.holders("lost"), net.holders("kept")),
        (vec![], vec![1, 2, 3])
    );
}

#[test]
fn s5_3_log_matching_logs_with_the_same_entry_are_equal_up_to_it() {
    for seed in 10..20 {
        let (mut net, _) = stormy(seed);
        let logs: Vec<_> = (1..=5).map(|node| net.log(n(node))).collect();
        for (one, other) in logs
            .iter()
            .flat_map(|one| logs.iter().map(move |it| (one, it)))
        {
            let pairs = one.iter().zip(other).enumerate();
            let same = pairs
                .filter(|(_, (a, b))| a.term == b.term)
                .map(|(at, _)| at + 1);
            let length = same.max().expect("the first entry is everywhere");
            assert_eq!(one[..length], other[..length], "seed {seed}");
        }
    }
}

#[test]
fn s5_4_1_a_candidate_whose_log_is_behind_gets_no_vote() {
    let mut net = Net::new(3, json!({}));
    assert!(net.put(n(1), "k", "v"));
    assert!(!grants(&mut net, n(3), (2, 1, 1)), "shorter");
    assert!(!grants(&mut net, n(3), (3, 0, 9)), "longer, but older");
    assert!(grants(&mut net, n(3), (4, 1, 2)), "equal");
    assert!(grants(&mut net, n(3), (5, 2, 1)), "shorter, but newer");
}

/// Figure 8 (c) and (e).
#[test]
fn s5_4_2_an_entry_of_an_earlier_term_is_not_committed_by_counting() {
    let mut net = Net::new(3, json!({ "batch": 1, "timeout": "10ms" }));
    net.cut_off(&[1]);
    assert!(!net.put(n(1), "old", "v"));
    net.cluster.crash(n(1));
    net.cluster.restart(n(1));
    // Only n1 can win, and no entry of its new term gets through.
    net.drops = Box::new(|it| match &it.message {
        Message::Vote(_) => it.from != n(1),
        Message::Append(append) => append.entries.iter().any(|entry| entry.term > 1),
        _ => false,
    });
    net.until("n2 has the old entry", |net| net.log(n(2)).len() == 2);
    net.run(100);
    assert_eq!(net.holders("old"), [0; 0]);
    net.heal();
    net.run(200);
    assert_eq!(net.holders("old"), [1, 2, 3]);
}

#[test]
fn s5_4_3_leader_completeness_every_later_leader_has_every_committed_entry() {
    for seed in 20..30 {
        let (mut net, acknowledged) = stormy(seed);
        assert!(acknowledged.len() > 5, "seed {seed}: too rough");
        net.heal();
        net.run(2_000);
        for key in acknowledged {
            assert_eq!(net.get(n(1), &key), "v", "seed {seed}: {key}");
        }
    }
}

#[test]
fn s5_4_3_state_machine_safety_all_servers_apply_the_same_entries() {
    for seed in 30..40 {
        let (mut net, _) = stormy(seed);
        net.heal();
        net.run(2_000);
        assert_eq!(
            net.maintenance_events(MaintenanceKind::CommitUndone).len(),
            0,
            "seed {seed}"
        );
        for key in (0..ROUNDS).map(|key| key.to_string()) {
            assert!(
                [0, 5].contains(&net.holders(&key).len()),
                "seed {seed}: {key}"
            );
        }
    }
}

#[test]
fn s6_the_cluster_serves_requests_while_its_members_change() {
    let mut net = Net::new(3, json!({}));
    let (old, new) = (n(3), n(4));
    net.begin_change(MembershipChange::Replace { old, new });
    let mut written = 0;
    net.until("the change is complete", |net| {
        written += 1;
        assert!(net.put(n(2), "k", &written.to_string()));
        net.has_changed()
    });
    // n2 and n4 are a majority only of the new hosts.
    net.cluster.crash(n(1));
    net.cluster.crash(old);
    net.next_leader();
    assert_eq!(net.get(new, "k"), written.to_string());
}

#[test]
fn s6_a_new_server_has_no_vote_until_it_has_caught_up() {
    let mut net = Net::new(3, json!({}));
    let (old, new) = (n(3), n(4));
    net.drops = Box::new(move |it| it.to == new && matches!(it.message, Message::Snapshot(_)));
    net.cluster.crash(old);
    net.begin_change(MembershipChange::Replace { old, new });
    net.run(2_000);
    assert!(
        net.put(n(1), "k", "v"),
        "two of four hosts would be no majority"
    );
    assert_eq!(net.maintenance_events(MaintenanceKind::Reshaped).len(), 0);
    net.heal();
    net.until("the change is complete", Net::has_changed);
    let sizes = net
        .maintenance_events(MaintenanceKind::Reshaped)
        .into_iter()
        .map(|it| it.count);
    assert_eq!(sizes.collect::<Vec<_>>(), [4, 3]);
}

#[test]
fn s6_a_leader_that_is_removed_steps_down() {
    let mut net = Net::new(4, json!({ "n": 3 }));
    assert!(net.put(n(1), "k", "v"));
    net.request_members(MembershipChange::Leave(n(1)));
    assert_eq!(net.leaders().len(), 2);
    net.run(4_000);
    assert_eq!(net.holders("k"), [2, 3, 4]);
    assert_eq!(net.get(n(1), "k"), "v");
}

#[test]
fn s6_a_removed_server_does_not_disrupt_the_others() {
    let mut net = Net::new(3, json!({}));
    let (old, new) = (n(3), n(4));
    // n3 never learns that it was removed, and keeps asking for votes.
    net.drops = Box::new(move |it| it.to == old || it.from == old);
    net.request_members(MembershipChange::Replace { old, new });
    net.run(100);
    net.drops = Box::new(move |it| it.to == old);
    net.run(3_000);
    let asks =
        |it: &crate::harness::Parcel| it.from == old && matches!(it.message, Message::Vote(_));
    assert!(net.delivered.iter().any(asks));
    assert_eq!(net.leaders().len(), 1);
}

#[test]
fn s7_each_server_compacts_its_log_and_restarts_from_the_rest() {
    let mut net = Net::new(3, json!({ "keep": 8 }));
    (0..100).for_each(|key| assert!(net.put(n(1), &key.to_string(), "v")));
    for node in (1..=3).map(n) {
        assert!(net.log(node).len() <= 12, "{node}");
        net.cluster.crash(node);
        net.cluster.restart(node);
    }
    (0..100).for_each(|key| assert_eq!(net.get(n(2), &key.to_string()), "v"));
}

#[test]
fn s7_a_follower_behind_the_log_gets_a_snapshot_in_chunks() {
    let mut net = Net::new(3, json!({ "keep": 8, "batch": 7 }));
    net.cluster.crash(n(3));
    net.run(400);
    (0..100).for_each(|key| assert!(net.put(n(1), &key.to_string(), "old")));
    net.cluster.restart(n(3));
    let mut rng = stream(1, "loss", n(3));
    net.drops = Box::new(move |it| it.to == n(3) && rng.next_u32().is_multiple_of(4));
    // These writes overtake the snapshot.
    (0..50).for_each(|key| assert!(net.put(n(1), &key.to_string(), "new")));
    net.run(2_000);
    assert!(
        !net.maintenance_events(MaintenanceKind::SnapshotSent)
            .is_empty()
    );
    for key in 0..100 {
        let value = if key < 50 { "new" } else { "old" };
        assert_eq!(net.held(n(3), &key.to_string()).as_deref(), Some(value));
    }
}

#[test]
fn s8_a_client_reaches_the_leader_through_any_server() {
    let mut net = Net::new(5, json!({ "n": 3 }));
    net.cluster.crash(n(1));
    for node in (2..=7).map(n) {
        assert!(net.put(node, "k", &node.to_string()));
        assert_eq!(net.get(n(5), "k"), node.to_string());
    }
}

#[test]
fn s8_a_command_that_is_retried_with_a_new_leader_is_executed_once() {
    let mut net = Net::new(3, json!({}));
    let increment = net.update("k", Update::Increment(1));
    // The entry reaches the followers, but the leader crashes before it can reply.
    net.ask(n(1), increment.clone());
    net.run(1);
    net.cluster.crash(n(1));
    let next = net.update("k", Update::Increment(1));
    let totals = [increment, next].map(|request| {
        let call_id = net.ask(n(2), request);
        match net.answer(call_id) {
            Reply::Updated(updated) => updated.outcome.number,
            other => panic!("{other:?}"),
        }
    });
    assert_eq!(totals, [1, 2]);
    let writes = net.log(n(2)).into_iter();
    let writes = writes.filter(|entry| matches!(entry.body, Some(Body::Write(_))));
    assert_eq!(writes.map(|entry| entry.term).collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn s8_a_new_leader_commits_an_empty_entry_before_it_answers_reads() {
    let mut net = Net::new(3, json!({}));
    assert!(net.put(n(1), "k", "v"));
    net.cluster.crash(n(1));
    // The followers never learn that the write is committed, and heartbeats are all that gets through.
    net.drops = Box::new(|it| match &it.message {
        Message::Append(append) => append.term == 1 || !append.entries.is_empty(),
        _ => false,
    });
    let leader = net.next_leader();
    assert_eq!(net.get(leader, "k"), "DEADLINE_EXCEEDED");
    net.heal();
    assert_eq!(net.get(leader, "k"), "v");
    assert_eq!(net.log(leader).last().map(|it| &it.body), Some(&None));
}

#[test]
fn s8_a_deposed_leader_answers_no_reads() {
    for reads in ["leader", "read-index", "lease"] {
        let mut net = Net::new(3, json!({ "reads": reads }));
        assert!(net.put(n(1), "k", "old"));
        net.cut_off(&[1]);
        let leader = net.next_leader();
        assert!(net.put(leader, "k", "new"));
        assert_eq!(net.get(n(1), "k"), "DEADLINE_EXCEEDED", "{reads}");
    }
}

/// Whether n2 votes for a candidate with the given term, last log term and last log index.
fn grants(net: &mut Net, from: NodeId, (term, last_term, last_index): (u64, u64, u64)) -> bool {
    let vote = Vote {
        term,
        last_term,
        last_index,
        ..Vote::default()
    };
    let outputs = net.handle(n(2), Input::Message(from, Message::Vote(vote)));
    let is_granted =
        |it: &Output| matches!(it, Output::Send(_, Message::VoteReply(it)) if it.granted);
    outputs.iter().any(is_granted)
}

/// Five nodes that have been through loss, partitions and crashes under load. Also returns the acknowledged keys.
fn stormy(seed: u64) -> (Net, Vec<String>) {
    let options = json!({ "election": "20ms", "heartbeat": "5ms", "timeout": "60ms", "batch": 2 });
    let mut net = Net::seeded(seed, 5, options);
    let mut rng = stream(seed, "storm", n(1));
    let mut call_ids = Vec::new();
    for key in 0..ROUNDS {
        let [side, crashed, asked] = [32, 15, 5].map(|bound| rng.next_u32() % bound);
        if key % 5 == 0 {
            let mut loss = stream(seed + key, "loss", n(1));
            let is_in = move |node: NodeId| (side << 1 >> node.number()) & 1;
            let is_cut = move |from, to| is_in(from) != is_in(to);
            net.drops =
                Box::new(move |it| is_cut(it.from, it.to) || loss.next_u32().is_multiple_of(10));
        }
        if crashed < 5 {
            net.cluster.crash(n(crashed as u16 + 1));
            net.cluster.restart(n(crashed as u16 + 1));
        }
        let key = key.to_string();
        call_ids.push((net.begin_put(n(asked as u16 + 1), &key, "v"), key));
        net.run(15);
    }
    call_ids.retain(|(call_id, _)| matches!(net.reply(*call_id), Some(Reply::Written(_))));
    (net, call_ids.into_iter().map(|(_, key)| key).collect())
}

const ROUNDS: u64 = 80;
