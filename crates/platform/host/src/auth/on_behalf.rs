//! Authorizes a caller who configures a worker to read a source or to use a role. These checks apply only to authenticated callers.

use levada_broker::{Queue, Stream};
use levada_identity::ResolvedRole;
use levada_wire::AwsError;

use crate::auth::access::AccessRequest;
use crate::auth::caller::Caller;

use crate::host::Host;

/// The attribute of queues and topics that holds the policy.
const POLICY: &str = "Policy";

/// Authorization checks for one caller.
#[derive(Clone, Copy)]
pub struct OnBehalf<'a> {
    host: &'a Host,
    caller: &'a Caller,
}

impl Host {
    /// Returns the checks of what this caller may configure a worker to do.
    pub const fn on_behalf_of<'a>(&'a self, caller: &'a Caller) -> OnBehalf<'a> {
        OnBehalf { host: self, caller }
    }
}

impl OnBehalf<'_> {
    /// Authorizes `iam:PassRole` for passing this role to `service`. An empty ARN needs no permission.
    pub fn pass_role(self, arn: &str, service: &str) -> Result<(), AwsError> {
        let caller = self.caller;
        if arn.is_empty() || caller.principal().is_none() {
            return Ok(());
        }
        let is_own = arn.split(':').nth(4) == Some(&caller.account.to_string());
        if !is_own && !caller.is_report_only() {
            return Err(AwsError::access_denied(
                "Cross-account pass role is not allowed.",
            ));
        }
        let role = self.host.resolve_role(caller.account, arn);
        let (known, tags) = match role.state() {
            ResolvedRole::Stored { role: row, .. } => (role.arn(&caller.region), Some(&row.tags)),
            _ => (None, None),
        };
        let access_request = AccessRequest {
            action: "iam:PassRole",
            resource: known.as_deref().unwrap_or(arn),
            owner: caller.account,
            keys: &[("iam:PassedToService", service)],
            tags,
        };
        self.host
            .access
            .permit_dependent_action(caller, None, access_request)
    }

    /// Authorizes each of `actions` on a queue.
    pub fn use_queue(self, queue: &Queue, actions: &[&str]) -> Result<(), AwsError> {
        self.host.options.check_region(&queue.region)?;
        let policy = queue.attributes.get(POLICY).map(String::as_str);
        actions.iter().try_for_each(|action| {
            let access_request = AccessRequest {
                action,
                resource: &queue.arn,
                owner: queue.account,
                keys: &[],
                tags: Some(&queue.tags),
            };
            self.host.access.permit_dependent_action(
                &self.caller.in_region(&queue.region),
                policy,
                access_request,
            )
        })
    }

    /// Authorizes reading a stream.
    pub fn read_stream(self, stream: &Stream) -> Result<(), AwsError> {
        let (region, owner, row) = (&stream.region, stream.account, &stream.row);
        self.host.options.check_region(region)?;
        let partition = region.partition();
        let access_request = AccessRequest {
            action: "kinesis:GetRecords",
            resource: &format!(
                "arn:{partition}:kinesis:{region}:{owner}:stream/{}",
                row.name
            ),
            owner,
            keys: &[],
            tags: Some(&row.tags),
        };
        let policy = Some(row.policy.as_str()).filter(|policy| !policy.is_empty());
        self.host.access.permit_dependent_action(
            &self.caller.in_region(region),
            policy,
            access_request,
        )
    }
}
