//! The simulator: nodes, clients and network on one queue, in virtual time.
//!
//! It opens no socket, reads no clock, and writes no file.
//!
//! Begin with [`sim::simulate`].

pub mod sim;
