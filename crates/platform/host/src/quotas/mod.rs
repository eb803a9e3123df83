//! Quotas per account (ADR 64).
//!
//! The gateway admits each request against the caller's rates and connections. A handler that stores a client's data calls
//! [`Quotas::admit_write`] for the resource's owner. Workers are never limited. The broker enforces the
//! metadata quota on every catalog change.

mod bucket;
mod enforcer;
mod error;
mod ledger;
mod settings;
#[cfg(test)]
mod tests;

pub use enforcer::{AccountUsage, ConnectionPermit, Quotas, Reservation};
pub use error::QuotaExceeded;
pub(crate) use error::metadata_quota_error;
pub use levada_admin_model::quotas::Quota;
pub use settings::{Limit, change_limits};
