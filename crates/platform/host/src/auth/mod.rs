//! Callers and their authorization.

pub mod access;
pub mod bucket_workers;
pub mod buckets;
pub mod caller;
pub mod cross_account;
pub mod on_behalf;
pub mod policies;
pub mod reauthorization;
pub mod reports;
pub mod resource;
pub(crate) mod role;
pub mod secrets;
