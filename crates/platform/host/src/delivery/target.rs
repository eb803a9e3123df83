//! The trait that a service implements to receive deliveries.

use futures::future::BoxFuture;

use super::error::{DeliveryError, DeliveryResult, ErrorKind};
use super::record::Record;
use super::route::{Route, TargetInfo};
use crate::auth::caller::Caller;
use crate::auth::resource::Arn;
use crate::host::Host;

/// Which fields of a [`Record`] a target uses, and therefore which parameters a route to it accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetKind {
    /// Only the body. Rules, schedules and pipes can use such a target without any change.
    Plain,
    /// A queue.
    Queue,
    /// A topic.
    Topic,
    /// A stream, which requires a partition key.
    Stream,
    /// A function, which can return a response.
    Function,
    /// An event bus, which requires [`Record::event`].
    Bus,
    /// An API destination, which can return a response.
    Api,
    /// A log group, which requires the name of a log stream.
    LogGroup,
}

impl Host {
    /// Classifies the ARN of a local or remote target, which need not exist. `None` if rules, schedules and pipes cannot use it.
    pub fn classify(&self, arn: &str) -> Option<TargetKind> {
        let arn = Arn::parse(arn)?;
        self.ports.targets.get(arn.service)?.classify(&arn)
    }
}

/// One kind of target. Register it in [`Ports::targets`](crate::ports::Ports::targets).
pub trait Target: Send + Sync {
    /// Classifies an ARN of this service. By default, rules, schedules and pipes cannot use the target.
    fn classify(&self, _arn: &Arn<'_>) -> Option<TargetKind> {
        None
    }

    /// Looks a route's target up in the local catalog. `None` if the ARN cannot name a target of this kind.
    ///
    /// `record` is absent when a route is configured. A result that depends on it must have [`TargetInfo::keys`].
    fn resolve(
        &self,
        host: &Host,
        route: &Route<'_>,
        record: Option<&Record>,
    ) -> Option<TargetInfo>;

    /// Stores an authorized record.
    fn write<'a>(&'a self, write: Write<'a>, record: Record) -> BoxFuture<'a, DeliveryResult>;

    /// Whether [`Self::write`] itself stores the record in the cluster, so that it must wait for the
    /// [`WriteWindow`](super::WriteWindow). A call of an endpoint or function does not, and neither does a further delivery.
    fn stores(&self, _record: &Record) -> bool {
        true
    }

    /// The error for a target that does not exist.
    fn not_found(&self, route: &Route<'_>) -> DeliveryError {
        ErrorKind::NotFound.error(format!(
            "{} does not exist. Create it, or change the target.",
            route.target
        ))
    }
}

/// The context of an authorized delivery.
#[derive(Clone, Copy)]
pub struct Write<'a> {
    /// The node.
    pub host: &'a Host,
    /// The route.
    pub route: &'a Route<'a>,
    /// Its target, without the policy and the tags.
    pub target: &'a TargetInfo,
    /// An internal caller in the target's region that continues the record's trace.
    pub caller: &'a Caller,
}
