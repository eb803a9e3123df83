//! The path by which every service delivers records to another resource (ADR 87).
//!
//! A service describes a [`Route`] and passes [`Record`]s to [`Host::deliver`](crate::Host::deliver). That authorizes them, applies
//! quotas, continues their trace, writes them through the registered [`Target`], and records the result in the [`Status`].

mod authorization;
mod deliver;
mod error;
mod http;
mod kind;
pub mod lineage;
mod loops;
mod memory;
mod policy;
mod record;
mod route;
mod source;
mod status;
mod target;

pub use crate::quotas::Credit;
pub use error::{DeliveryError, DeliveryResult, ErrorKind};
pub use kind::{Owner, RouteKind};
pub use levada_capacity::{Buffer, Permit, WriteWindow};
pub use loops::RECURSION;
pub use memory::RouteMemory;
pub use record::{BusEvent, HttpParameters, Parameters, Record};
pub use route::{
    AuthorizationCache, Grant, Grantee, LoopGuard, Route, Sender, TargetInfo, unqualified,
};
pub use source::Source;
pub use status::{INVOCATION, RouteFailure, Status};
pub use target::{Target, TargetKind, Write};
