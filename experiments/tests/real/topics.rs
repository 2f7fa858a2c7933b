//! Topics on real nodes.

mod crash;

use tidemark_test_support::released::{Node, TestFolder};

/// If this fails, a subscriber misses or repeats a record when the leader is killed, or cannot begin before the compacted log.
#[test]
fn a_subscriber_gets_each_record_once_although_the_leader_is_killed() {
    crash::append_through_a_crash(&TestFolder::empty(), 100, "--set replication.keep=100");
}

/// If this fails, the command line does not show offsets, or a listing ends after its first page.
#[test]
fn the_command_line_appends_lists_and_follows() {
    let folder = TestFolder::empty();
    let node = Node::start(
        &folder,
        "--id n1 --plan systems/rasputin --data data --set cluster.nodes=1 --set replication.n=1 --set fault=[] \
         --set replication.timeout=20s --set limits.feed.page_keys=2",
    );
    let at_node = |words: &str| format!("{words} --address {}", node.address());
    let said = |words: &str| folder.said(&at_node(words));
    assert!(said("put topic/t a").starts_with("topic/t: appended at offset 0\n"));
    for (offset, value) in (1..).zip(["b", "c", "d", "e"]) {
        assert_eq!(
            node.ask("put", &format!("topic/t {value}"))["offset"],
            offset
        );
    }
    let middle = "topic/t #1 = b\ntopic/t #2 = c\ntopic/t #3 = d\n";
    assert_eq!(said("get topic/t --offset 1 --limit 3"), middle);
    assert_eq!(said("subscribe topic/t --offset 1 --count 3"), middle);
    assert_eq!(said("get topic/t --offset first").lines().count(), 5);
    assert!(said("subscribe --from start --count 2").ends_with("  topic/t #1 = b\n"));

    let exit_code = |words| {
        folder
            .command(&at_node(words))
            .output()
            .unwrap()
            .status
            .code()
    };
    assert_eq!(exit_code("get topic/t --offset 5"), Some(8));
    assert_eq!(exit_code("get cart --offset 0"), Some(6));
    assert_eq!(exit_code("subscribe topic/t --offset last"), Some(2));
}
