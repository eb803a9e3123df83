//! The context of an action: finds its stream, authorizes the caller, and updates the row.

use futures::future::BoxFuture;
use levada_broker::Broker;
use levada_host::auth::access::AccessRequest;
use levada_host::{Caller, Failure, Host};
use levada_wire::AwsError;

use crate::errors::{catalog_error, invalid_argument, not_found};
use crate::model::{StreamKey, VideoStream};
use crate::shapes::{Action, ErrorKind};
use crate::store::{Recording, Store};

pub(crate) struct Call<'a> {
    pub(super) host: &'a Host,
    pub(super) broker: &'a Broker,
    pub(super) store: &'a Store,
    pub(super) caller: &'a Caller,
    action: Action,
}

impl<'a> Call<'a> {
    pub(crate) fn new(
        host: &'a Host,
        store: &'a Store,
        caller: &'a Caller,
        action: Action,
    ) -> Self {
        Self {
            host,
            broker: host.broker(),
            store,
            caller,
            action,
        }
    }

    pub(super) fn authorize(
        &self,
        resource: &str,
        row: Option<&VideoStream>,
    ) -> Result<(), Failure> {
        let request = AccessRequest {
            action: &format!("kinesisvideo:{}", self.action),
            resource,
            owner: self.caller.account,
            keys: &[],
            tags: row.map(|row| &row.tags),
        };
        Ok(self.host.access.permit(self.caller, request)?)
    }

    /// The key of a stream in the caller's account and region.
    pub(super) fn key(&self, name: &str) -> StreamKey {
        StreamKey {
            account: self.caller.account,
            region: self.caller.region.clone(),
            name: name.to_owned(),
        }
    }

    /// Finds a stream by either its name or its ARN, and authorizes the action on it.
    pub(super) async fn find(
        &self,
        name: Option<String>,
        arn: Option<String>,
    ) -> Result<(StreamKey, VideoStream), Failure> {
        let (key, created_ms) = match (name, arn) {
            (Some(name), None) => (self.key(&name), None),
            (None, Some(arn)) => {
                let (key, created_ms) = StreamKey::from_arn(&arn).ok_or_else(not_found)?;
                if key.account != self.caller.account {
                    return Err(AwsError::access_denied("").into());
                }
                (key, Some(created_ms))
            }
            _ => {
                return Err(invalid_argument(
                    "One of StreamName or StreamARN must be provided, but not both.",
                ));
            }
        };
        let row = VideoStream::lookup(self.broker, &key).await?;
        let row = row.filter(|row| created_ms.is_none_or(|ms| ms == row.created_ms));
        let arn = key.arn(row.as_ref().map_or(0, |row| row.created_ms));
        self.authorize(&arn, row.as_ref())?;
        Ok((key, row.ok_or_else(not_found)?))
    }

    /// Like [`Self::find`], for reading or writing media.
    pub(super) async fn open(
        &self,
        name: Option<String>,
        arn: Option<String>,
    ) -> Result<Recording, Failure> {
        let (key, _) = self.find(name, arn).await?;
        self.store.open(&key).await?.ok_or_else(not_found)
    }

    /// Resolves when the caller loses the permission for this action.
    pub(super) fn until_revoked(&self, recording: &Recording) -> BoxFuture<'static, Failure> {
        let (action, opened) = (self.action, recording.clone());
        self.host.until_revoked(self.caller, move |host, caller| {
            // The tags may have changed. The connection itself reports a deleted stream.
            let current = VideoStream::find(host.broker(), &opened.key);
            let row = current.as_ref().unwrap_or(&opened.row);
            let call = Call::new(&host, &opened.store, &caller, action);
            std::future::ready(call.authorize(&opened.key.arn(opened.row.created_ms), Some(row)))
        })
    }

    /// Atomically edits a stream that [`Self::find`] returned, and returns the new row.
    pub(super) async fn change(
        &self,
        (key, found): (StreamKey, VideoStream),
        expected_version: Option<&str>,
        edit: impl Fn(&mut VideoStream) -> Result<(), Failure>,
    ) -> Result<(StreamKey, VideoStream), Failure> {
        let edit = |stored: Option<VideoStream>| {
            let stored = stored
                .filter(|row| row.created_ms == found.created_ms)
                .ok_or_else(not_found)?;
            if expected_version.is_some_and(|version| version != stored.version.to_string()) {
                let message =
                    "The provided stream version does not match the existing stream version.";
                return Err(ErrorKind::VersionMismatch.error(message).into());
            }
            let mut row = stored.clone();
            edit(&mut row)?;
            if row != stored {
                row.version += 1;
            }
            Ok((Some(row.clone()), row))
        };
        let changed = self
            .broker
            .catalog()
            .change_document(key.to_string(), edit)
            .await;
        Ok((key, changed.map_err(catalog_error)?))
    }
}
