//! What handlers share: the service's state, the caller's resources, and authorization.

use std::borrow::Cow;

use levada_broker::DocumentError;
use levada_host::auth::access::AccessRequest;
use levada_host::tags::Tags;
use levada_host::{Caller, Failure, Host};
use levada_wire::AwsError;

use crate::alarms::Alarms;
use crate::exporter::Exporter;
use crate::model::Dashboard;
use crate::shapes::{Action, ErrorKind};
use crate::store::{Metrics, QueryError};

pub(super) const NOT_FOUND: &str = "The named resource does not exist.";

/// One request in progress.
pub(crate) struct Call<'a> {
    pub(crate) host: &'a Host,
    pub(crate) caller: &'a Caller,
    pub(crate) action: Action,
    pub(crate) alarms: Alarms<'a>,
    pub(crate) metrics: &'a Metrics,
    pub(crate) exporter: &'a Exporter,
}

/// A resource of the caller's account, by name.
#[derive(Clone, Copy)]
pub(super) enum Resource<'a> {
    Alarm(&'a str),
    Dashboard(&'a str),
}

impl Call<'_> {
    /// Authorizes the request's own action on an ARN, or on `*`.
    pub(super) fn authorize(&self, arn: &str) -> Result<(), Failure> {
        self.authorize_action(self.action, arn, &[])
    }

    pub(super) fn authorize_alarms(&self, names: &[impl AsRef<str>]) -> Result<(), Failure> {
        names
            .iter()
            .try_for_each(|name| self.authorize(&self.alarms.arn(name.as_ref())))
    }

    /// Authorizes `action`, with `keys` as additional condition keys.
    pub(super) fn authorize_action(
        &self,
        action: Action,
        arn: &str,
        keys: &[(&str, &str)],
    ) -> Result<(), Failure> {
        let tags = self
            .caller
            .depends_on_tags()
            .then(|| self.tags(self.resource(arn)?))
            .flatten();
        let request = AccessRequest {
            action: &format!("cloudwatch:{action}"),
            resource: arn,
            owner: self.caller.account,
            keys,
            tags: tags.as_ref(),
        };
        Ok(self.host.access.permit(self.caller, request)?)
    }

    pub(super) fn resource<'a>(&self, arn: &'a str) -> Option<Resource<'a>> {
        let name = |prefix: String| arn.strip_prefix(&prefix).filter(|name| !name.is_empty());
        let alarm = name(self.alarms.arn("")).map(Resource::Alarm);
        alarm.or_else(|| name(self.dashboard_arn("")).map(Resource::Dashboard))
    }

    pub(super) fn tags(&self, resource: Resource<'_>) -> Option<Tags> {
        Some(match resource {
            Resource::Alarm(name) => self.alarms.get(name)?.tags,
            Resource::Dashboard(name) => self.dashboard(name)?.tags,
        })
    }

    pub(super) fn dashboard_arn(&self, name: &str) -> String {
        let (partition, account) = (self.caller.region.partition(), self.caller.account);
        format!("arn:{partition}:cloudwatch::{account}:dashboard/{name}")
    }

    pub(super) fn dashboard_key(&self, name: &str) -> String {
        format!("{}/{name}", self.caller.account)
    }

    pub(super) fn dashboard(&self, name: &str) -> Option<Dashboard> {
        self.host
            .broker()
            .catalog()
            .document(&self.dashboard_key(name))
    }

    /// Creates, changes or deletes a dashboard. `edit` runs again after a conflict.
    pub(super) async fn update_dashboard(
        &self,
        name: &str,
        edit: impl Fn(Option<Dashboard>) -> Result<Option<Dashboard>, AwsError>,
    ) -> Result<(), Failure> {
        let (broker, key) = (self.host.broker(), self.dashboard_key(name));
        match broker
            .catalog()
            .change_document(key, |row| edit(row).map(|row| (row, ())))
            .await
        {
            Ok(()) => Ok(()),
            Err(DocumentError::Rejected(error)) => Err(error.into()),
            Err(DocumentError::Route(error)) => Err(error.into()),
            Err(DocumentError::Full) => fail(
                ErrorKind::LimitExceeded,
                "The dashboard and its tags exceed 256 KiB, or the cluster's metadata catalog is full.",
            ),
        }
    }
}

pub(super) fn fail<T>(
    kind: ErrorKind,
    message: impl Into<Cow<'static, str>>,
) -> Result<T, Failure> {
    Err(kind.error(message).into())
}

/// Fails with a `ValidationError`.
pub(super) fn invalid<T>(message: impl Into<Cow<'static, str>>) -> Result<T, Failure> {
    fail(ErrorKind::Validation, message)
}

impl From<QueryError> for Failure {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::Invalid(message) => ErrorKind::Validation.error(message).into(),
            QueryError::Route(error) => error.into(),
        }
    }
}
