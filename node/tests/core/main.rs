//! Tests of a node's core, without sockets.

mod anti_entropy;
mod damaged_blocks;
mod elastic;
mod feed;
mod full_disk;
mod harness;
mod histogram;
mod laws;
mod log;
mod membership;
mod paper;
mod repair;
mod restarts;
mod restored_copies;
mod scenarios;
