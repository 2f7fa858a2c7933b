//! What a client can do with any store, how a store's servers are started, and the client of Tidemark's own nodes.
//!
//! It knows neither plans nor the adapters of other stores.
//!
//! Begin with [`store::Store`] and [`system::ForeignSystem`].

pub mod call;
pub mod store;
pub mod system;
