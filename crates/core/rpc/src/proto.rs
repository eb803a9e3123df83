//! The code generated from `proto/levada/v1/peer.proto`. It is private to this crate.

#![allow(missing_docs, unreachable_pub, clippy::all)]

include!("../generated/levada.v1.rs");
