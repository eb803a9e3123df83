//! The request context of every action: the caller, the broker, and helpers to find and change streams.

use std::sync::Arc;

use levada_broker::{Broker, Resharding, Stream};
use levada_engine::proto::{CatalogError, StreamRow, StreamStatus};
use levada_firehose::view;
use levada_host::limits::CHANGE_ATTEMPTS_MAX;
use levada_host::{Caller, Failure, Host};
use levada_wire::AwsError;

use super::access::{self, PolicyTarget};
use super::errors;
use super::opaque_tokens::TokenSigner;
use crate::codec::{
    Action, KinesisError, KinesisErrorKind, Shape, StreamArn, StreamReference, Values as _,
};

/// The context of one request.
pub(super) struct Context<'a> {
    pub(super) host: &'a Host,
    pub(super) broker: &'a Broker,
    pub(super) caller: &'a Caller,
    pub(super) action: Action,
    /// Whether the request was already authorized on a consumer, so that the stream needs no access check.
    pub(super) is_permitted: bool,
}

/// The change that an action makes to a stream.
pub(super) enum Edit {
    /// No change is needed.
    Nothing,
    /// The stream's row is replaced.
    Row(Box<StreamRow>),
    /// Shards are split or merged.
    Reshard(Resharding),
    /// Shards are split or merged until this many are open.
    ShardCount(u32),
    /// The stream is deleted.
    Delete,
}

impl From<StreamRow> for Edit {
    fn from(row: StreamRow) -> Self {
        Self::Row(Box::new(row))
    }
}

impl Context<'_> {
    /// The key that authenticates this cluster's opaque tokens.
    pub(super) fn token_signer(&self) -> TokenSigner {
        self.host.token_signer()
    }

    /// Returns the stream for a request that puts or reads records.
    pub(super) async fn stream(
        &self,
        request: &(impl Shape + Sync),
    ) -> Result<Arc<Stream>, Failure> {
        self.usable(&reference_of(request)?).await
    }

    /// Finds a stream that can be written and read. Fails while it is being created or deleted.
    pub(super) async fn usable(
        &self,
        reference: &StreamReference<'_>,
    ) -> Result<Arc<Stream>, Failure> {
        let found = self.find_usable(reference).await?;
        Ok(found.ok_or_else(|| self.not_found(reference))?)
    }

    /// Like `usable`, for actions that have their own error for a missing stream.
    pub(super) async fn find_usable(
        &self,
        reference: &StreamReference<'_>,
    ) -> Result<Option<Arc<Stream>>, Failure> {
        let mut found = self.find(reference).await?;
        if found.as_deref().is_some_and(|stream| !is_usable(stream)) {
            // The local catalog may be stale.
            self.broker.catch_up_catalog().await?;
            found = self.find(reference).await?;
        }
        Ok(found.filter(|stream| is_usable(stream)))
    }

    /// Returns the stream after catching up with the catalog leader. For actions that describe or update a stream.
    pub(super) async fn current(
        &self,
        reference: &StreamReference<'_>,
    ) -> Result<Arc<Stream>, Failure> {
        self.broker.catch_up_catalog().await?;
        let found = self.find(reference).await?;
        Ok(found.ok_or_else(|| self.not_found(reference))?)
    }

    /// Returns the stream that a page token refers to, after catching up with the catalog leader. Fails if the request
    /// names a different stream.
    pub(super) async fn stream_for_token(
        &self,
        number: u64,
        name: &str,
        reference: Option<&StreamReference<'_>>,
    ) -> Result<Arc<Stream>, Failure> {
        self.broker.catch_up_catalog().await?;
        let stream = self.broker.streams().get(number);
        let stream = stream.filter(|stream| stream.region == self.caller.region);
        let Some(stream) = stream else {
            return Err(KinesisError::stream_not_found(name, self.caller.account).into());
        };
        let stream_arn = arn_of(&stream);
        self.check_access(&stream_arn, Some(&stream))?;
        let other = match reference {
            Some(StreamReference { arn: Some(arn), .. }) if *arn != stream_arn => "StreamARN",
            Some(reference) if reference.name != stream.row.name => "StreamName",
            _ => return Ok(stream),
        };
        let message = format!("NextToken does not match the provided {other}.");
        Err(KinesisError::invalid_argument(message).into())
    }

    /// If the request reads the Kinesis view of one of the caller's Firehose delivery streams, returns that delivery
    /// stream's name. Only read actions can access views.
    pub(super) fn delivery_stream<'r>(&self, reference: &StreamReference<'r>) -> Option<&'r str> {
        let name = reference.name.strip_prefix(view::NAME_PREFIX)?;
        let is_own = reference.arn.as_ref().is_none_or(|arn| {
            arn.account == self.caller.account && arn.region == self.caller.region
        });
        let is_read = matches!(
            self.action,
            Action::DescribeStream
                | Action::DescribeStreamSummary
                | Action::ListShards
                | Action::GetShardIterator
                | Action::GetRecords
        );
        (is_own && is_read).then_some(name)
    }

    /// Finds a stream and authorizes the request on it.
    async fn find(&self, reference: &StreamReference<'_>) -> Result<Option<Arc<Stream>>, Failure> {
        if let Some(name) = self.delivery_stream(reference) {
            return view::open(self.host, self.caller, name).await;
        }
        let found = self.lookup(reference).await?;
        let arn = match &reference.arn {
            Some(arn) => arn,
            None => &StreamArn {
                region: self.caller.region.clone(),
                account: self.caller.account,
                name: reference.name.into(),
            },
        };
        if self.check_access(arn, found.as_deref()).is_ok() {
            return Ok(found);
        }
        // Another node may have just changed the policy: it is evaluated again on the current catalog.
        self.broker.catch_up_catalog().await?;
        let found = self.lookup(reference).await?;
        self.check_access(arn, found.as_deref())?;
        Ok(found)
    }

    /// Finds a stream in the request's region, without authorization.
    pub(super) async fn lookup(
        &self,
        reference: &StreamReference<'_>,
    ) -> Result<Option<Arc<Stream>>, Failure> {
        let region = &self.caller.region;
        let owner = match &reference.arn {
            Some(arn) if arn.region != *region => return Ok(None),
            Some(arn) => arn.account,
            None => self.caller.account,
        };
        let found = self.broker.streams().find(owner, region, reference.name);
        Ok(found.await?)
    }

    fn check_access(&self, arn: &StreamArn, stream: Option<&Stream>) -> Result<(), KinesisError> {
        if self.is_permitted {
            return Ok(());
        }
        let found = stream.map(|stream| (stream.row.policy.as_str(), &stream.row.tags));
        access::check_access(self, PolicyTarget::Stream, arn, arn.account, found)
    }

    fn not_found(&self, reference: &StreamReference<'_>) -> KinesisError {
        let owner = reference.arn.as_ref().map(|arn| arn.account);
        KinesisError::stream_not_found(reference.name, owner.unwrap_or(self.caller.account))
    }

    /// Changes a stream, and returns it as it was before and after. If another request changed it meanwhile, `edit` is
    /// called again with the new version.
    pub(super) async fn change(
        &self,
        reference: &StreamReference<'_>,
        edit: &(dyn Fn(&Stream) -> Result<Edit, KinesisError> + Send + Sync),
    ) -> Result<(Arc<Stream>, Arc<Stream>), Failure> {
        for _ in 0..CHANGE_ATTEMPTS_MAX {
            let before = self.current(reference).await?;
            let changed = match edit(&before)? {
                Edit::Nothing => return Ok((before.clone(), before)),
                Edit::Row(row) if *row == before.row => return Ok((before.clone(), before)),
                Edit::Row(row) => self.broker.streams().change(*row).await?,
                Edit::Reshard(step) => self.broker.streams().reshard(&before, step).await?,
                Edit::ShardCount(target_count) => {
                    self.broker
                        .streams()
                        .update_shard_count(&before, target_count)
                        .await?
                }
                Edit::Delete => self.broker.streams().delete(&before).await?,
            };
            match changed {
                Ok(after) => return Ok((before, after)),
                Err(CatalogError::Changed) => {}
                Err(error) => {
                    return Err(errors::from_catalog_error(
                        error,
                        reference.name,
                        before.account,
                    ));
                }
            }
        }
        // Every attempt conflicted with a concurrent change to the stream.
        Err(KinesisError::new(KinesisErrorKind::LimitExceeded, "Rate exceeded").into())
    }
}

/// The stream that a request names.
pub(super) fn reference_of<T: Shape>(request: &T) -> Result<StreamReference<'_>, Failure> {
    match request.stream() {
        Some(reference) => Ok(reference?),
        // Unreachable: this is called only for requests that name a stream.
        None => Err(AwsError::internal_failure().into()),
    }
}

/// Converts an ARN to a stream reference.
pub(super) fn reference_to(arn: &StreamArn) -> StreamReference<'_> {
    StreamReference {
        name: &arn.name,
        arn: Some(arn.clone()),
    }
}

/// Whether the stream's status allows records to be put and read.
pub(crate) fn is_usable(stream: &Stream) -> bool {
    matches!(
        stream.row.status(),
        StreamStatus::Active | StreamStatus::Updating
    )
}

/// A stream's ARN.
pub(super) fn arn_of(stream: &Stream) -> StreamArn {
    StreamArn {
        region: stream.region.clone(),
        account: stream.account,
        name: stream.row.name.as_str().into(),
    }
}

/// Fails while another change to the stream is in progress.
pub(super) fn check_active(stream: &Stream) -> Result<(), KinesisError> {
    if stream.row.status() == StreamStatus::Active {
        return Ok(());
    }
    let status = super::status::status_of(&stream.row).as_str();
    let (name, account) = (&stream.row.name, stream.account);
    Err(KinesisError::new(
        KinesisErrorKind::ResourceInUse,
        format!("Stream {name} under account {account} not ACTIVE, instead in state {status}"),
    ))
}

/// For a request with `DryRun`, returns the error by which AWS reports that the request would have succeeded.
pub(super) fn stop_if_dry_run(cx: &Context<'_>, dry_run: Option<bool>) -> Result<(), KinesisError> {
    if dry_run != Some(true) {
        return Ok(());
    }
    let action = cx.action.name();
    Err(KinesisError::new(
        KinesisErrorKind::DryRunOperation,
        format!(
            "DryRunOperation validation succeeded while calling {action} operation.: Request would have succeeded, but \
             DryRun flag is set."
        ),
    ))
}
