//! Writes through a replica whose damaged copy was restored from an older one.

use crate::harness::{Cluster, Shape, config, put};
use bytes::Bytes;
use serde_json::json;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Message;
use tidemark_core::wire;
use tidemark_replica::input::Input;
use tidemark_replica::versioning::operations;

/// If this fails, the replica gives a new write the dot of one that it has forgotten, and another replica keeps only one of the two.
#[test]
fn a_replica_with_a_restored_copy_uses_no_dot_twice() {
    let [n1, n2] = [1, 2].map(NodeId::node);
    for epochs in ["life", "key"] {
        let shape = Shape {
            nodes: 2,
            gateways: 0,
            n: 2,
            r: 1,
            w: 2,
        };
        let mut config = config(shape, json!({}), &[]);
        config
            .versioning
            .options
            .insert("epochs".to_owned(), epochs.into());
        let mut cluster = Cluster::new(config);
        let writes = [1, 2, 3].map(|number| OperationId::new(NodeId::client(1), number));
        let write = |cluster: &mut Cluster, operation| {
            cluster.ask(n1, put(operation, "k", "value", Bytes::new()));
            cluster.settle();
        };
        write(&mut cluster, writes[0]);
        let outdated = wire::Repair {
            key: "k".into(),
            versions: cluster.held(n2, "k"),
            ..wire::Repair::default()
        };
        write(&mut cluster, writes[1]);
        assert!(cluster.disk(n1).damage(b"k", 7));
        cluster.handle(n1, Input::Message(n2, Message::Repair(outdated)));
        write(&mut cluster, writes[2]);
        assert_eq!(operations(&cluster.held(n2, "k")), writes, "{epochs}");
    }
}
