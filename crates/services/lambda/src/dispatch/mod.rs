//! Routes invocations to the processes that run a function.

mod catalog_lease;
pub(crate) mod dispatcher;
pub(crate) mod external;
mod metrics;
pub(crate) mod outcome;
pub(crate) mod peer;
pub(crate) mod pool;
pub(crate) mod recent;
