//! How a service reports its resources to the topology page and to the health checks.

use futures::future::BoxFuture;
pub use levada_admin_model::topology::{Edge, Graph, Kind, Node};
use levada_types::AccountId;

use crate::admin::ViewError;
use crate::host::Host;

/// The largest number of resources that one service reports for an account.
pub const NODES_MAX: usize = 20_000;

/// The number of resources whose status a service requests concurrently.
pub const CONCURRENCY: usize = 32;

/// A service whose resources send or receive messages.
pub trait Topology: Send + Sync {
    /// The IAM action that a caller needs to see this service's graph, such as `levada:queues/list`. An AWS action must
    /// be in the table of `admin/visibility.rs`.
    fn list_action(&self) -> &'static str;

    /// The account's resources in all regions, and the connections that are configured in this service.
    ///
    /// The result is cached and shared by all callers, so this method does not authorize.
    fn graph<'a>(
        &'a self,
        host: &'a Host,
        account: AccountId,
    ) -> BoxFuture<'a, Result<Graph, ViewError>>;
}
