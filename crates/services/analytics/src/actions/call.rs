//! The context of an action: authorizes the caller, and reads or updates the application's row.

use levada_broker::{Broker, DocumentError};
use levada_host::auth::access::AccessRequest;
use levada_host::{Caller, Failure, Host};
use levada_shapes::Timestamp;
use levada_wire::AwsError;

use super::describe;
use crate::engine::Engine;
use crate::lifecycle::TransitionError;
use crate::model::{Application, ApplicationKey};
use crate::shapes::{Action, ErrorKind};

pub(super) struct Call<'a> {
    pub(super) host: &'a Host,
    pub(super) broker: &'a Broker,
    pub(super) caller: &'a Caller,
    pub(super) engine: Option<&'a Engine>,
    pub(super) action: Action,
}

impl Call<'_> {
    /// The key of an application in the caller's account and region.
    pub(super) fn key(&self, name: &str) -> ApplicationKey {
        ApplicationKey {
            account: self.caller.account,
            region: self.caller.region.clone(),
            name: name.to_owned(),
        }
    }

    /// Authorizes the action on an application, or on the account if `key` is `None`.
    pub(super) fn authorize(&self, key: Option<&ApplicationKey>) -> Result<(), AwsError> {
        let row = key.and_then(|key| Application::find(self.broker, key));
        let request = AccessRequest {
            action: &format!("kinesisanalytics:{}", self.action),
            resource: &key.map_or_else(|| "*".to_owned(), ApplicationKey::arn),
            owner: key.map_or(self.caller.account, |key| key.account),
            keys: &[],
            tags: row.as_ref().map(|row| &row.tags),
        };
        self.host
            .access
            .permit(self.caller, request)
            .map_err(access_denied)
    }

    pub(super) fn authorize_name(&self, name: &str) -> Result<ApplicationKey, AwsError> {
        let key = self.key(name);
        self.authorize(Some(&key)).map(|()| key)
    }

    pub(super) fn authorize_arn(&self, arn: &str) -> Result<ApplicationKey, AwsError> {
        let key = ApplicationKey::from_arn(arn).ok_or_else(|| {
            ErrorKind::InvalidArgument.error(format!("{arn} is not the ARN of an application."))
        })?;
        self.authorize(Some(&key)).map(|()| key)
    }

    pub(super) fn authorize_pass_role(&self, role: &str) -> Result<(), AwsError> {
        self.host
            .on_behalf_of(self.caller)
            .pass_role(role, "kinesisanalytics.amazonaws.com")
            .map_err(access_denied)
    }

    /// Reads an application after catching up with the catalog's leader, because clients poll any node for its status.
    pub(super) async fn find(&self, key: &ApplicationKey) -> Result<Application, Failure> {
        self.broker.catch_up_catalog().await?;
        Ok(Application::find(self.broker, key).ok_or_else(|| not_found(key))?)
    }

    /// Edits an application atomically. Returns the new row and the result of `edit`.
    pub(super) async fn update_row<T>(
        &self,
        key: &ApplicationKey,
        edit: impl Fn(&mut Application) -> Result<T, AwsError> + Sync,
    ) -> Result<(Application, T), Failure> {
        let changed = Application::update_row(self.broker, key, |stored| {
            let mut row = stored.ok_or_else(|| not_found(key))?;
            let result = edit(&mut row)?;
            Ok((Some(row.clone()), (row, result)))
        });
        changed.await.map_err(catalog_error)
    }
}

impl From<TransitionError> for AwsError {
    fn from(error: TransitionError) -> Self {
        let kind = match error {
            TransitionError::NoSnapshot(_) => ErrorKind::ResourceNotFound,
            TransitionError::TooManySnapshots => ErrorKind::LimitExceeded,
            TransitionError::Status(_) | TransitionError::SnapshotExists(_) => {
                ErrorKind::ResourceInUse
            }
        };
        kind.error(format!("Cannot perform this action: {error}."))
    }
}

/// Optimistic locking: an update must name the current version, by id or by token.
pub(super) fn check_version(
    row: &Application,
    version: Option<u64>,
    token: Option<&str>,
) -> Result<(), AwsError> {
    if version.is_none() && token.is_none() {
        return Err(ErrorKind::InvalidArgument
            .error("CurrentApplicationVersionId or ConditionalToken is required."));
    }
    if version.is_some_and(|version| version != row.version)
        || token.is_some_and(|token| token != describe::conditional_token(row))
    {
        return Err(ErrorKind::ConcurrentModification.error(format!(
            "The application's current version is {}. Describe it again, and retry.",
            row.version
        )));
    }
    Ok(())
}

/// Checks the creation time in a deletion. Only seconds are compared, because Terraform sends no fraction.
pub(super) fn check_creation_time(
    member: &str,
    given: Timestamp,
    created_ms: u64,
) -> Result<(), AwsError> {
    if given.as_millis() / 1_000 != created_ms / 1_000 {
        return Err(ErrorKind::InvalidArgument.error(format!(
            "{member} does not match. Describe the resource to get its creation time."
        )));
    }
    Ok(())
}

fn not_found(key: &ApplicationKey) -> AwsError {
    ErrorKind::ResourceNotFound.error(format!("Application {} not found.", key.arn()))
}

/// Gives a denial this service's error code and status.
pub(super) fn access_denied(error: AwsError) -> AwsError {
    ErrorKind::AccessDenied.error(error.message)
}

pub(super) fn catalog_error(error: DocumentError<AwsError>) -> Failure {
    match error {
        DocumentError::Rejected(error) => error.into(),
        DocumentError::Route(error) => error.into(),
        DocumentError::Full => ErrorKind::LimitExceeded
            .error("The cluster's metadata catalog is full. Delete unused applications.")
            .into(),
    }
}
