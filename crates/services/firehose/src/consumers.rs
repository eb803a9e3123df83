//! Delivery streams and channels as consumers of streams.

use std::collections::BTreeMap;
use std::future::ready;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_broker::{Broker, RouteError};
use levada_engine::proto::ShardRow;
use levada_host::Host;
use levada_host::auth::resource::Arn;
use levada_host::consumers::{
    Consumer, ConsumerKind, ConsumerState, ShardPosition, StartingPosition,
};
use levada_host::ports::Metric;
use levada_types::AccountId;

use crate::destination::Destination;
use crate::model::{DeliveryStream, Progress, StreamHeader, StreamKey, StreamRow};

/// The delivery streams and channels with a Kinesis source, of one account or of all.
pub(crate) fn list(broker: &Broker, account: Option<AccountId>) -> Vec<Consumer> {
    let rows = StreamHeader::all(broker).into_iter();
    rows.filter(|(key, _)| account.is_none_or(|account| key.account == account))
        .filter_map(|(key, row)| consumer(broker, &key, &row))
        .collect()
}

fn consumer(broker: &Broker, key: &StreamKey, row: &StreamHeader) -> Option<Consumer> {
    let source = row.source.as_ref()?;
    let (kind, arn) = if key.is_channel() {
        (ConsumerKind::Channel, key.channel_arn())
    } else {
        (ConsumerKind::Firehose, key.arn())
    };
    let region = Arn::parse(&arn)?.region;
    Some(Consumer {
        kind,
        account: key.account,
        region,
        name: key.name.clone(),
        id: None,
        arn,
        stream: source.stream,
        is_enabled: true,
        // Never denied, because the source always belongs to the same account.
        is_denied: false,
        state: Box::new(State::load(broker, key, row)),
    })
}

/// The positions of a delivery stream in its source or its buffer.
pub(crate) struct State {
    key: StreamKey,
    /// The first undelivered position by shard. None if the stored progress is unreadable.
    next: Option<BTreeMap<u32, u64>>,
    as_of_ms: u64,
    start: Option<StartingPosition>,
    error: Option<String>,
}

impl State {
    pub(crate) fn load<D>(broker: &Broker, key: &StreamKey, row: &StreamRow<D>) -> Self {
        let mut state = Self {
            key: key.clone(),
            next: None,
            as_of_ms: row.created_ms,
            start: row.source.as_ref().map(|source| StartingPosition {
                timestamp_ms: None,
                created_ms: source.started_ms,
                positions: source.starts.clone(),
            }),
            error: None,
        };
        match Progress::load(broker, key) {
            Ok((progress, _)) => {
                let starts = row.source.iter().flat_map(|source| source.starts.clone());
                state.next = Some(starts.chain(progress.next).collect());
                state.as_of_ms = state.as_of_ms.max(progress.as_of_ms);
                state.error = progress.last_error.map(|error| error.reason);
            }
            Err(reason) => state.error = Some(reason),
        }
        state
    }
}

impl ConsumerState for State {
    fn position(&self, shard: &ShardRow, _: Option<&Bytes>) -> Result<ShardPosition, RouteError> {
        let positions = self.next.as_ref().ok_or(RouteError::Unavailable)?;
        let next = positions.get(&shard.number).copied().unwrap_or(1);
        Ok(ShardPosition::At(
            shard.resume_position(next, self.as_of_ms),
        ))
    }

    fn starting_position(&self) -> Option<StartingPosition> {
        self.start.clone()
    }

    fn error<'a>(&'a self, _: &'a Host) -> BoxFuture<'a, Option<String>> {
        Box::pin(ready(self.error.clone()))
    }

    /// Reports the lag without the buffering interval, because AWS counts a buffered record as read.
    fn record_lag(&self, host: &Host, age_ms: u64) {
        let (key, Ok(metrics)) = (&self.key, host.ports.metrics()) else {
            return;
        };
        if key.is_channel() {
            return;
        }
        let row = (age_ms > 0).then(|| DeliveryStream::find(host.broker(), key));
        let zones = host.options.time_zones.current();
        let destination = row.and_then(|row| Destination::new(&row?.destination, &zones).ok());
        let wait_ms = destination.map_or(0, |destination| destination.wait_ms);
        let metric = Metric {
            account: key.account,
            region: &key.region,
            namespace: "AWS/Firehose",
            name: "KinesisMillisBehindLatest",
            unit: "Milliseconds",
            dimension: ("DeliveryStreamName", &key.name),
        };
        metrics.record(metric, age_ms.saturating_sub(wait_ms) as f64, 1.0);
    }
}
