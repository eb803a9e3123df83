//! Authorization and catalog access for the handlers.

use levada_broker::DocumentError;
use levada_host::auth::access::AccessRequest;
use levada_host::{Caller, Failure, Host};
use levada_wire::AwsError;

use crate::model::{self, ParameterRow};
use crate::shapes::{Action, ErrorKind};

/// Maps the stored row to the new one. It runs again after a concurrent update.
type Edit<'a> = &'a (dyn Fn(Option<ParameterRow>) -> Result<Option<ParameterRow>, AwsError> + Sync);

#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) host: &'a Host,
    pub(super) caller: &'a Caller,
    pub(super) action: Action,
}

impl Call<'_> {
    /// Reduces the ARN of one of the caller's parameters to its name.
    pub(super) fn name(self, name_or_arn: &str) -> &str {
        let text = name_or_arn.trim();
        text.strip_prefix(model::arn(self.caller, "").as_str())
            .unwrap_or(text)
    }

    /// Authorizes the action on a parameter, and returns the parameter if it exists.
    pub(super) fn authorize(
        self,
        name: &str,
        keys: &[(&str, &str)],
    ) -> Result<Option<ParameterRow>, AwsError> {
        let row = self
            .host
            .broker()
            .catalog()
            .try_document::<ParameterRow>(&model::row_name(self.caller, name))
            .map_err(model::unreadable)?;
        let request = AccessRequest {
            action: &format!("ssm:{}", self.action),
            resource: &model::arn(self.caller, name),
            owner: self.caller.account,
            keys,
            tags: row.as_ref().map(|row| &row.tags),
        };
        self.host.access.permit(self.caller, request)?;
        Ok(row)
    }

    /// Creates, modifies or deletes a parameter, and returns the new row.
    pub(super) async fn update_row(
        self,
        name: &str,
        edit: Edit<'_>,
    ) -> Result<Option<ParameterRow>, Failure> {
        let changed = self
            .host
            .broker()
            .catalog()
            .change_document(model::row_name(self.caller, name), |row| {
                edit(row).map(|row| (row.clone(), row))
            });
        changed.await.map_err(|error| match error {
            DocumentError::Rejected(error) => error.into(),
            DocumentError::Route(error) => error.into(),
            DocumentError::Full => ErrorKind::ParameterLimitExceeded
                .error(error.to_string())
                .into(),
        })
    }
}

pub(super) fn not_found(name: &str) -> AwsError {
    ErrorKind::ParameterNotFound.error(format!("Parameter {name} not found."))
}
