//! Name resolution, authorization and catalog updates for the handlers.

use levada_host::auth::access::AccessRequest;
use levada_host::{Caller, Failure, Host};
use levada_wire::AwsError;

use crate::model::{PipeRow, SERVICE, row_name};
use crate::shapes::{Action, ErrorKind};

/// Modifies a value. It runs again after a concurrent update.
type Edit<'a, T> = &'a (dyn Fn(&mut T) -> Result<(), AwsError> + Sync);

#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) host: &'a Host,
    pub(super) caller: &'a Caller,
    pub(super) action: Action,
}

fn not_found(name: &str) -> AwsError {
    ErrorKind::NotFound.error(format!("Pipe {name} does not exist."))
}

pub(super) fn invalid(message: impl ToString) -> AwsError {
    ErrorKind::Validation.error(message.to_string())
}

impl Call<'_> {
    pub(super) fn arn(self, name: &str) -> String {
        self.caller.regional_arn(SERVICE, &format!("pipe/{name}"))
    }

    pub(super) fn name_from_arn(self, arn: &str) -> Result<&str, AwsError> {
        arn.strip_prefix(&self.arn(""))
            .ok_or_else(|| not_found(arn))
    }

    pub(super) fn row_name(self, name: &str) -> String {
        row_name(self.caller.account, &self.caller.region, name)
    }

    /// Authorizes the action on a pipe, and loads it.
    pub(super) fn load(self, name: &str) -> Result<PipeRow, Failure> {
        let row: Option<PipeRow> = self
            .host
            .broker()
            .catalog()
            .try_document(&self.row_name(name))?;
        let request = AccessRequest {
            action: &format!("pipes:{}", self.action),
            resource: &self.arn(name),
            owner: self.caller.account,
            keys: &[],
            tags: row.as_ref().map(|row| &row.tags),
        };
        self.host.access.permit(self.caller, request)?;
        Ok(row.ok_or_else(|| not_found(name))?)
    }

    /// Creates, modifies or deletes a row, and returns the result.
    pub(super) async fn change(
        self,
        name: &str,
        edit: Edit<'_, Option<PipeRow>>,
    ) -> Result<Option<PipeRow>, Failure> {
        let changed = self
            .host
            .broker()
            .catalog()
            .change_document(self.row_name(name), |mut row| {
                edit(&mut row).map(|()| (row.clone(), row))
            });
        changed.await.map_err(|error| {
            Failure::from_document_error(error, |message| {
                ErrorKind::ServiceQuotaExceeded.error(message)
            })
        })
    }

    /// Authorizes the action on a pipe, and modifies it.
    pub(super) async fn modify(
        self,
        name: &str,
        edit: Edit<'_, PipeRow>,
    ) -> Result<PipeRow, Failure> {
        self.load(name)?;
        Ok(self
            .change(name, &|row| row.as_mut().map_or(Ok(()), edit))
            .await?
            .ok_or_else(|| not_found(name))?)
    }
}
