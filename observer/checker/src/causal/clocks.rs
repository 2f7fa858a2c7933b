//! Vector clocks that share their equal parts.
//!
//! Every timeout adds a session, so a history may have thousands. But only a few are active at a time, and the clocks of neighbouring
//! operations agree about the others. So a clock is a tree with the sessions' counts in its leaves, and a new clock copies only the nodes
//! in which it differs.
//!
//! Reference: Driscoll, Sarnak, Sleator and Tarjan, Making data structures persistent, 1989 (path copying).

use std::ops::Range;

/// Holds the nodes of many vector clocks.
pub(super) struct Clocks {
    /// A leaf holds counts, and any other node the indices of its children. Node 0 has only zeros, and serves at every level.
    nodes: Vec<[u32; FANOUT]>,
    /// The number of levels above the leaves.
    height: u32,
}

/// A vector clock, as the index of its root in [`Clocks`]. By default, all its counts are 0.
#[derive(Clone, Copy, Default)]
pub(super) struct Clock(u32);

impl Clocks {
    /// Starts without any clocks. Each will have a count for `width` sessions.
    pub(super) fn new(width: usize) -> Self {
        Self {
            nodes: vec![[0; FANOUT]],
            height: width.saturating_sub(1).max(1).ilog(FANOUT),
        }
    }

    /// The count that `clock` has for `session`.
    pub(super) fn count(&self, clock: Clock, session: u32) -> u32 {
        let levels = (0..=self.height).rev();
        levels.fold(clock.0, |node, level| {
            self.nodes[node as usize][slot(session, level)]
        })
    }

    /// Makes the clock that has `count` for `session`, and for every other session the greatest count in the `earlier` clocks.
    pub(super) fn join(
        &mut self,
        earlier: impl Iterator<Item = Clock>,
        session: u32,
        count: u32,
    ) -> Clock {
        let first_new = self.nodes.len() as u32;
        let merged = earlier.fold(0, |merged, clock| self.merge(merged, clock.0, self.height));
        let root = self.unshared(merged, first_new);
        let mut node = root as usize;
        for level in (1..=self.height).rev() {
            let child = self.unshared(self.nodes[node][slot(session, level)], first_new);
            self.nodes[node][slot(session, level)] = child;
            node = child as usize;
        }
        self.nodes[node][slot(session, 0)] = count;
        Clock(root)
    }

    /// Calls `visit` with each range of sessions in which `clock` may be ahead of `other`, and skips the range if that returns false.
    /// Otherwise it goes on with the range's parts, down to single sessions.
    pub(super) fn compare(
        &self,
        clock: Clock,
        other: Clock,
        visit: &mut impl FnMut(Range<u32>) -> bool,
    ) {
        self.compare_nodes([clock.0, other.0], 0, self.height, visit);
    }

    /// The memory that all clocks take, in bytes.
    pub(super) fn bytes(&self) -> usize {
        size_of_val(self.nodes.as_slice())
    }

    /// Forgets the clocks that were made since all of them took this many [`bytes`](Self::bytes).
    pub(super) fn truncate(&mut self, bytes: usize) {
        self.nodes.truncate(bytes / size_of::<[u32; FANOUT]>());
    }

    /// The node that has the greater count of two nodes for each session. It is one of them, if possible.
    fn merge(&mut self, first: u32, second: u32, level: u32) -> u32 {
        // Of two nodes with equal contents the older one wins, so that all clocks come to share it.
        let [older, newer] = [first.min(second), first.max(second)];
        if older == newer || older == 0 {
            return newer;
        }
        let [of_older, of_newer] = [older, newer].map(|node| self.nodes[node as usize]);
        let merged = if level == 0 {
            std::array::from_fn(|slot| of_older[slot].max(of_newer[slot]))
        } else {
            std::array::from_fn(|slot| self.merge(of_older[slot], of_newer[slot], level - 1))
        };
        if merged == of_older {
            older
        } else if merged == of_newer {
            newer
        } else {
            self.add(merged)
        }
    }

    /// A node with the contents of `node` that may be changed. Nodes before `first_new` belong to other clocks.
    fn unshared(&mut self, node: u32, first_new: u32) -> u32 {
        if node >= first_new {
            node
        } else {
            self.add(self.nodes[node as usize])
        }
    }

    fn add(&mut self, node: [u32; FANOUT]) -> u32 {
        self.nodes.push(node);
        self.nodes.len() as u32 - 1
    }

    fn compare_nodes(
        &self,
        nodes: [u32; 2],
        first_session: u32,
        level: u32,
        visit: &mut impl FnMut(Range<u32>) -> bool,
    ) {
        let [own, other] = nodes.map(|node| &self.nodes[node as usize]);
        let length = (FANOUT as u32).pow(level);
        for slot in 0..FANOUT {
            let start = first_session + slot as u32 * length;
            let is_behind = own[slot] == 0 || level == 0 && own[slot] < other[slot];
            if own[slot] != other[slot] && !is_behind && visit(start..start + length) && level > 0 {
                self.compare_nodes([own[slot], other[slot]], start, level - 1, visit);
            }
        }
    }
}

/// The place in a node of this level that leads to `session`. Leaves have the level 0.
fn slot(session: u32, level: u32) -> usize {
    (session >> (level * FANOUT.ilog2())) as usize % FANOUT
}

/// The number of counts or children in a node, which then fills one cache line.
const FANOUT: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, histories with many processes get wrong causal pasts.
    #[test]
    fn shared_clocks_have_the_counts_of_plain_ones() {
        for width in [1, 16, 17, 256, 300] {
            let mut clocks = Clocks::new(width);
            let mut made = vec![(Clock::default(), vec![0; width])];
            for step in 1..1_000 {
                let [first, second] = [&made[step - 1], &made[step * step % 101 % step]];
                let session = step * 37 % width;
                let mut counts = Vec::from_iter(
                    first
                        .1
                        .iter()
                        .zip(&second.1)
                        .map(|(first, second)| *first.max(second)),
                );
                counts[session] = step as u32 % 50;
                let clock = clocks.join(
                    [first.0, second.0].into_iter(),
                    session as u32,
                    counts[session],
                );

                let mut ahead = Vec::new();
                clocks.compare(clock, second.0, &mut |sessions| {
                    ahead.extend((sessions.len() == 1).then_some(sessions.start as usize));
                    true
                });
                assert!(
                    (0..width)
                        .filter(|session| counts[*session] > second.1[*session])
                        .eq(ahead)
                );
                made.push((clock, counts));
            }
            for (clock, counts) in made {
                assert!(
                    (0..width as u32)
                        .map(|session| clocks.count(clock, session))
                        .eq(counts)
                );
            }
        }
    }
}
