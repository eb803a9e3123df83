//! The Kinesis destinations of tables as consumers of their change feeds.

use std::sync::Arc;

use bytes::Bytes;
use levada_broker::{Broker, RouteError};
use levada_engine::proto::{ShardRow, StreamRow};
use levada_host::Host;
use levada_host::consumers::{Consumer, ConsumerKind, ConsumerState, ShardPosition};
use levada_host::ports::Metric;
use levada_host::table_streams::TableStream;
use levada_types::AccountId;

use crate::destination::start;

/// Lists the Kinesis destinations of tables, for one account or for all accounts.
pub(crate) fn list(broker: &Broker, account: Option<AccountId>) -> Vec<Consumer> {
    let is_selected = |row: &StreamRow| {
        let feed = row.table.as_ref().and_then(|table| table.feed.as_ref());
        feed.is_some_and(|feed| !feed.destination.is_empty())
            && account.is_none_or(|account| row.account.parse() == Ok(account))
    };
    let streams = broker.streams_where(&is_selected).map(Arc::new);
    streams.filter_map(TableStream::new).map(consumer).collect()
}

fn consumer(source: TableStream) -> Consumer {
    let name = source.feed.destination.rsplit('/').next();
    Consumer {
        kind: ConsumerKind::TableDestination,
        account: source.stream.account,
        region: source.region.clone(),
        name: name.unwrap_or_default().to_owned(),
        id: None,
        arn: source.table_arn(),
        stream: source.feed.stream,
        is_enabled: true,
        is_denied: false,
        state: Box::new(DestinationState(source)),
    }
}

struct DestinationState(TableStream);

impl ConsumerState for DestinationState {
    fn checkpoint(&self, shard: &ShardRow) -> Option<(String, String)> {
        let start = start(self.0.feed.stream, shard);
        Some((start.reader, start.name))
    }

    fn position(
        &self,
        shard: &ShardRow,
        checkpoint: Option<&Bytes>,
    ) -> Result<ShardPosition, RouteError> {
        start(self.0.feed.stream, shard).position(shard, checkpoint)
    }

    fn record_lag(&self, host: &Host, age_ms: u64) {
        let metric = Metric {
            account: self.0.stream.account,
            region: &self.0.region,
            namespace: "AWS/DynamoDB",
            name: "AgeOfOldestUnreplicatedRecord",
            unit: "Milliseconds",
            dimension: ("TableName", &self.0.table),
        };
        if let Ok(metrics) = host.ports.metrics() {
            let operation = ("DelegatedOperation", "StreamRecords");
            metrics.record_with(metric, &[operation], age_ms as f64);
        }
    }
}
