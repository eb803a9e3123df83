//! The stream that a worker reads: the delivery stream's buffer, or a Kinesis stream.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use levada_broker::{Broker, RowKey, Stream};
use levada_wire::kinesis::aggregated::user_records;

use crate::ingest::find_buffer;
use crate::model::{DeliveryStream, Progress, StreamKey};

pub(crate) struct Source {
    pub(crate) stream: Arc<Stream>,
    starts: BTreeMap<u32, u64>,
    /// The ARN of the Kinesis source, or `None` if the source is the Direct PUT buffer.
    pub(crate) kinesis_arn: Option<String>,
}

impl Source {
    /// Opens the source stream. Returns `None` if the buffer does not exist yet.
    pub(crate) async fn open(
        broker: &Broker,
        row: &DeliveryStream,
        stream_key: &StreamKey,
    ) -> Result<Option<Self>, String> {
        let Some(source) = &row.source else {
            let buffer = find_buffer(broker, stream_key, &row.buffer).await;
            let buffer = buffer.map_err(|error| error.to_string())?;
            return Ok(buffer.map(|stream| Self {
                stream,
                starts: BTreeMap::new(),
                kinesis_arn: None,
            }));
        };
        // Idle readers share one copy of the row. An outdated copy could lack a shard of the sealed batch.
        let version = broker.catalog().row_version(&RowKey::Id(source.stream));
        let shared = broker
            .streams()
            .watch(source.stream)
            .read(|view| view.stream.clone());
        let stream = shared
            .filter(|stream| Some(stream.row.version) == version)
            .or_else(|| broker.streams().get(source.stream));
        let stream =
            stream.ok_or_else(|| format!("the source stream {} was deleted", source.arn))?;
        Ok(Some(Self {
            stream,
            starts: source.starts.clone(),
            kinesis_arn: Some(source.arn.clone()),
        }))
    }

    /// The first undelivered position of a shard.
    pub(crate) fn next(&self, progress: &Progress, shard: u32) -> u64 {
        let next = progress
            .next
            .get(&shard)
            .or_else(|| self.starts.get(&shard));
        // Positions count from 1.
        next.copied().unwrap_or(0).max(1)
    }

    /// The user records of a KPL aggregate with their partition keys, or else the record itself.
    pub(crate) fn unpacked(
        &self,
        payload: Bytes,
    ) -> impl Iterator<Item = (Option<Arc<str>>, Bytes)> + use<> {
        let inner = self
            .kinesis_arn
            .as_ref()
            .and_then(|_| user_records(&payload));
        let mut inner = inner
            .into_iter()
            .flatten()
            .map(|(key, data)| (Some(key), data));
        std::iter::once(inner.next().unwrap_or((None, payload))).chain(inner)
    }
}
