//! Queues, topics and streams at other Levada or AWS endpoints, which the operator configures (ADR 82).
//!
//! The partition of an ARN names the endpoint: `arn:aws-remote-central:sqs:us-east-1:111122223333:orders`.

mod client;
mod link;
mod queue;
mod send;

use std::sync::Arc;

use futures::future::BoxFuture;
pub use levada_client::{CredentialSource, Credentials};
use levada_outbound::{Endpoint, EndpointHealth};
use levada_types::AccountId;

use self::link::Link;
pub(crate) use self::link::Links;
pub use self::queue::{Attribute, Message, ReceiveSlot};
use crate::auth::resource::{self, Arn};
use crate::delivery::{
    DeliveryError, DeliveryResult, ErrorKind, Record, Route, Target, TargetInfo, Write,
};
use crate::host::Host;
pub use crate::options::Remote;

const ARN_PREFIX: &str = "arn:aws-remote-";
/// The kind of target in metrics.
pub(crate) const KIND: &str = "remote";

/// Whether an ARN names a resource at a remote endpoint.
pub fn is_remote(arn: &str) -> bool {
    arn.starts_with(ARN_PREFIX)
}

/// A remote resource that a route's account may use.
pub struct Resource<'a> {
    host: &'a Host,
    remote: &'a Remote,
    arn: Arn<'a>,
    endpoint: Endpoint,
    /// The IAM action that writes to it.
    action: &'static str,
    health: EndpointHealth,
    /// The account of the route.
    account: AccountId,
    link: Arc<Link>,
}

impl<'a> Resource<'a> {
    /// The resource that is a route's target.
    ///
    /// # Errors
    /// The route cannot use it.
    pub fn from_route(host: &'a Host, route: &Route<'a>) -> Result<Self, DeliveryError> {
        let unsupported = || {
            ErrorKind::Invalid.error(format!("{} is not supported. Only pipes can use remote endpoints, and only their queues, topics and streams.", route.target))
        };
        let arn = Arn::parse(route.target)
            .filter(|_| route.sender.can_forward)
            .ok_or_else(unsupported)?;
        let (action, name) = match (arn.service, arn.resource.strip_prefix("stream/")) {
            ("sqs", None) => ("sqs:SendMessage", arn.resource),
            ("sns", None) => ("sns:Publish", arn.resource),
            ("kinesis", Some(name)) => ("kinesis:PutRecords", name),
            _ => return Err(unsupported()),
        };
        // Another spelling of a name must not bypass a policy that denies it.
        if name.is_empty()
            || !name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
        {
            return Err(unsupported());
        }
        let name = arn
            .text
            .trim_start_matches(ARN_PREFIX)
            .split(':')
            .next()
            .unwrap_or_default();
        let remote = host
            .options
            .remotes
            .iter()
            .find(|remote| remote.name == name && remote.accounts.contains(&route.account));
        let remote = remote.ok_or_else(|| ErrorKind::Denied.error(format!("The remote endpoint {name} is not configured for account {}. The operator must list both in [[remotes]] on every node.", route.account)))?;
        let endpoint = remote
            .endpoint(arn.service, arn.region.as_str())
            .map_err(|_| unsupported())?;
        Ok(Self {
            link: host.links.get(&endpoint.authority()),
            endpoint,
            account: route.account,
            health: host.deliveries.endpoint_health(route),
            host,
            remote,
            arn,
            action,
        })
    }

    /// The ARN by which the endpoint knows the resource.
    fn native_arn(&self) -> String {
        TargetInfo::new(self.action, &self.arn, None).arn
    }

    fn queue_url(&self) -> String {
        self.endpoint
            .with_path(format!("/{}/{}", self.arn.account, self.arn.resource))
            .without_user()
    }
}

/// Local policies treat a remote resource as one of the route's account.
pub(crate) struct RemoteTarget;

impl Target for RemoteTarget {
    fn resolve(&self, host: &Host, route: &Route<'_>, _: Option<&Record>) -> Option<TargetInfo> {
        let Resource { action, arn, .. } = Resource::from_route(host, route).ok()?;
        Some(TargetInfo {
            arn: route.target.to_owned(),
            owner: route.account,
            ..TargetInfo::new(action, &arn, Some(resource::Resource::default()))
        })
    }

    fn stores(&self, _: &Record) -> bool {
        false
    }

    fn write<'a>(&'a self, write: Write<'a>, record: Record) -> BoxFuture<'a, DeliveryResult> {
        Box::pin(async move {
            Resource::from_route(write.host, write.route)?
                .send(&[record])
                .await
                .remove(0)
        })
    }
}
