//! The trait that services implement, and the host that they run in.
//!
//! Each crate in `crates/services` implements [`Service`]. The [`Host`] gives it the cluster, the clock, authorization and
//! outbound transports, and connects it to other services through [`ports`]. A request also has a [`Context`] with its caller.

pub mod admin;
pub mod auth;
pub mod buckets;
pub mod clock;
pub mod consumers;
pub mod delivery;
pub mod discovery;
pub mod encryption;
pub mod expressions;
mod failure;
pub mod fair;
mod host;
mod key_access;
pub mod limits;
pub mod oidc;
mod options;
pub mod pagination;
pub mod ports;
pub mod prometheus;
pub mod protection;
pub mod quotas;
pub mod random;
pub mod regions;
pub mod remote;
pub mod search;
mod sequence_numbers;
mod service;
pub mod signed_tokens;
pub mod stacks;
pub mod table_streams;
pub mod tags;
pub mod time_zones;
pub mod topology;
pub mod trace;
pub mod web;

pub use auth::caller::Caller;
pub use failure::Failure;
pub use host::{Auditor, Host, Process};
pub use levada_policy::iam::ConditionKey;
pub use options::{Options, Sso, Token};
pub use sequence_numbers::sequence_number;
pub use service::{Context, Pending, Response, Service};
