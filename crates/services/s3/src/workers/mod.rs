//! Background work. Each bucket is maintained by the node that leads its partition.

pub(crate) mod collector;
pub(crate) mod expiry;
pub(crate) mod notifier;
