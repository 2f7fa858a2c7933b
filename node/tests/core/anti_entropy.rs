//! Anti-entropy between two on-disk nodes.

#[path = "harness/pair.rs"]
mod pair;

use pair::{Pair, formula, name};
use std::collections::BTreeSet;
use tidemark_replica::local_store::merkle;

/// If this fails, anti-entropy on disk compares the wrong keys, sends values that the peer already has, or leaves differences behind.
#[test]
fn anti_entropy_of_what_is_on_disk_compares_by_the_formula_and_sends_what_differs() {
    let folder = tempfile::tempdir().unwrap();
    // The second life must rebuild the hashes from the first life's data.
    for life in 1..=2 {
        let mut pair = Pair::open(folder.path(), LEAVES, life).unwrap();
        if life == 1 {
            pair.write(KEYS, 100);
        }
        let differing: Vec<u64> = (0..DIFFERING)
            .map(|place| place * (KEYS / DIFFERING) + u64::from(life))
            .collect();
        pair.differ(differing.iter().copied(), 100);
        assert!(differing.iter().all(|key| !pair.agree(*key)));

        let cost = pair.run_anti_entropy();
        let tree = merkle::TreeShape::new(LEAVES, 32).unwrap();
        let leaves: BTreeSet<u32> = differing.iter().map(|key| tree.leaf(&name(*key))).collect();
        let in_them = (0..KEYS).filter(|key| leaves.contains(&tree.leaf(&name(*key))));
        assert_eq!(cost.compared, in_them.count() as u64);
        let expected = formula(KEYS, DIFFERING, LEAVES);
        let off = (cost.compared as f64 / expected - 1.0).abs();
        assert!(
            off < 0.15,
            "{} keys were compared, {expected} by the formula",
            cost.compared
        );
        assert!(
            cost.values.iter().all(|values| *values <= DIFFERING),
            "{cost:?}"
        );
        assert!((0..KEYS).all(|key| pair.agree(key)), "they differ still");
    }
}

const KEYS: u64 = 20_000;
const DIFFERING: u64 = 50;
const LEAVES: u32 = 256;
