//! Pipes as consumers of streams.

use std::future::ready;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_broker::RouteError;
use levada_engine::proto::ShardRow;
use levada_host::Host;
use levada_host::auth::resource::Arn;
use levada_host::consumers::{
    Consumer, ConsumerKind, ConsumerState, Lag, ShardPosition, StartingPosition,
};
use levada_types::AccountId;
use levada_worker::LagMeter;

use crate::model::PipeRow;
use crate::shapes::KinesisStreamStartPosition;

/// Lists the pipes that read streams, for one account or for all accounts.
pub(crate) fn list(host: &Host, account: Option<AccountId>) -> Vec<Consumer> {
    let prefix = account.map(|account| format!("{account}:"));
    let rows = host
        .broker()
        .catalog()
        .documents(&prefix.unwrap_or_default());
    rows.into_iter()
        .filter_map(|(_, row)| consumer(host, row))
        .collect()
}

/// A pipe's lag in its stream, if it has one and the lag is known.
pub(crate) async fn lag(meter: &LagMeter, row: &PipeRow) -> Option<Lag> {
    let stream = meter.stream(row.stream?)?;
    meter.total(&stream, row).await.exact()
}

/// Describes a pipe as a stream consumer. `None` unless its source is a stream of this cluster.
fn consumer(host: &Host, row: PipeRow) -> Option<Consumer> {
    let (stream, arn) = (row.stream?, Arn::parse(&row.arn)?);
    let is_own = Arn::parse(&row.settings.source).is_some_and(|of| of.account == arn.account);
    Some(Consumer {
        kind: ConsumerKind::Pipe,
        account: arn.account,
        name: arn.resource.strip_prefix("pipe/")?.to_owned(),
        region: arn.region,
        id: None,
        arn: row.arn.clone(),
        stream,
        is_enabled: row.is_running(),
        is_denied: !is_own && row.source(host).is_err(),
        state: Box::new(row),
    })
}

impl ConsumerState for PipeRow {
    fn checkpoint(&self, shard: &ShardRow) -> Option<(String, String)> {
        let start = self.start(shard.number);
        Some((start.reader, start.name))
    }

    fn position(
        &self,
        shard: &ShardRow,
        checkpoint: Option<&Bytes>,
    ) -> Result<ShardPosition, RouteError> {
        self.start(shard.number).position(shard, checkpoint)
    }

    fn starting_position(&self) -> Option<StartingPosition> {
        let parameters = self.stream_parameters()?;
        let timestamp = parameters.starting_position_timestamp;
        (parameters.starting_position != Some(KinesisStreamStartPosition::TrimHorizon)).then(|| {
            StartingPosition {
                timestamp_ms: timestamp.map(|time| time.as_millis()),
                created_ms: self.created_ms,
                positions: self.starts.clone(),
            }
        })
    }

    fn error<'a>(&'a self, host: &'a Host) -> BoxFuture<'a, Option<String>> {
        let failure = |arn| Some(host.deliveries.failure(&self.arn, arn)?.message);
        let error = self
            .source_error(host)
            .or_else(|| self.destinations().into_iter().find_map(failure));
        Box::pin(ready(error))
    }
}
