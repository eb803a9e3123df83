//! Quotas per account (ADR 64).
//!
//! The gateway admits each request against the caller's rates and connections. A handler that stores a client's data calls
//! [`Quotas::admit_write`] for the resource's owner. For a delivery, the same call applies its charge
//! (`charge.rs`). The broker enforces the metadata quota on every catalog change.

mod bucket;
mod charge;
mod enforcer;
mod error;
mod ledger;
mod settings;
#[cfg(test)]
mod tests;

pub(crate) use charge::Charge;
pub use charge::Credit;
pub use enforcer::{AccountUsage, ConnectionPermit, Quotas, Reservation};
pub use error::QuotaExceeded;
pub(crate) use error::metadata_quota_error;
pub(crate) use ledger::RouteTraffic;
pub use levada_admin_model::quotas::Quota;
pub use settings::{Limit, change_limits};
