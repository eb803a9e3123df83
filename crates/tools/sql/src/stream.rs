//! Samples a stream: its shards and their first records, from which its table is inferred.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use levada_client::{Client, Error, JsonService};
use levada_wire::kinesis::aggregated;
use serde_json::{Value, json};

use crate::columns::Members;
use crate::limits::{PAGES_MAX, SAMPLE_CALLS, SAMPLE_RECORDS, SAMPLE_SHARDS};
use crate::time::Form;

/// Maximum steps of the binary search for a shard's last record.
const HALVINGS: usize = 24;

/// A sampled record.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) members: Members,
    /// Whether more data follows the JSON object.
    pub(crate) has_trailing_data: bool,
    /// When it arrived.
    pub(crate) arrived_ms: i64,
}

/// A shard.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shard {
    pub(crate) id: String,
    /// The midpoint of the hash key range, by which Flink assigns the shard to a task.
    middle: u128,
    /// Its first records.
    pub(crate) records: Vec<Record>,
}

/// A stream.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stream {
    pub(crate) name: String,
    /// The name in the query, which differs for a delivery stream.
    pub(crate) table: String,
    pub(crate) shards: Vec<Shard>,
    /// The number of sampled records.
    pub(crate) sampled_records: usize,
    /// How many of them are not JSON objects.
    pub(crate) foreign: usize,
}

impl Shard {
    /// Creates a shard for tests.
    #[cfg(test)]
    pub(crate) fn new(middle: u128, records: Vec<Record>) -> Self {
        Self {
            id: String::new(),
            middle,
            records,
        }
    }

    /// The task to which Flink's `uniform` assigner gives the shard. The real assigner adds a per-stream offset, which
    /// does not change which shards share a task.
    pub(crate) const fn task(&self, parallelism: usize) -> usize {
        (((self.middle >> 64) * parallelism as u128) >> 64) as usize
    }
}

impl Stream {
    /// Lists a stream's shards and samples them.
    pub(crate) async fn inspect(broker: &Client, name: &str) -> Result<Self, Error> {
        let mut stream = Self {
            name: name.to_owned(),
            ..Self::default()
        };
        let mut params = json!({"StreamName": name});
        for _ in 0..PAGES_MAX {
            let page = broker
                .json(JsonService::Kinesis, "ListShards", &params)
                .await?;
            for shard in page["Shards"].as_array().into_iter().flatten() {
                let key = |name: &str| -> u128 {
                    let key = shard["HashKeyRange"][name].as_str();
                    key.and_then(|key| key.parse().ok()).unwrap_or_default()
                };
                let (first, last) = (key("StartingHashKey"), key("EndingHashKey"));
                stream.shards.push(Shard {
                    id: shard["ShardId"].as_str().unwrap_or_default().to_owned(),
                    middle: first + (last.saturating_sub(first)) / 2,
                    records: Vec::new(),
                });
            }
            if page["NextToken"].is_null() {
                break;
            }
            params = json!({"NextToken": page["NextToken"]});
        }
        stream.sample(broker).await?;
        Ok(stream)
    }

    /// Reads the first records of the shards.
    pub(crate) async fn sample(&mut self, broker: &Client) -> Result<(), Error> {
        (self.sampled_records, self.foreign) = (0, 0);
        for shard in self.shards.iter_mut().take(SAMPLE_SHARDS) {
            let at = json!({"ShardIteratorType": "TRIM_HORIZON"});
            let records = read(broker, &self.name, &shard.id, at, SAMPLE_RECORDS).await?;
            self.sampled_records += records.len();
            self.foreign += records.iter().filter(|record| record.is_none()).count();
            shard.records = records.into_iter().flatten().collect();
        }
        Ok(())
    }

    /// The sampled records.
    pub(crate) fn records(&self) -> impl Iterator<Item = &Record> + Clone {
        self.shards.iter().flat_map(|shard| &shard.records)
    }

    /// The time between its first and its last record.
    pub(crate) async fn span(
        &self,
        broker: &Client,
        time: Option<(&str, Form)>,
    ) -> Result<Duration, Error> {
        let moment = |record: &Record| match time {
            None => Some(record.arrived_ms),
            Some((name, form)) => form.ms(record.members.get(name)?),
        };
        let first = self.records().filter_map(moment).min();
        let mut last = first;
        for shard in &self.shards {
            let Some(begin) = shard.records.first() else {
                continue;
            };
            let (mut has_some, mut has_none) = (begin.arrived_ms, now_ms() + 1);
            for _ in 0..HALVINGS {
                let middle = has_some.midpoint(has_none);
                match read(broker, &self.name, &shard.id, from(middle), 1)
                    .await?
                    .is_empty()
                {
                    true => has_none = middle,
                    false => has_some = middle,
                }
                if has_none - has_some <= 1 {
                    break;
                }
            }
            // Read all or most of the records of the last millisecond found.
            let records = read(broker, &self.name, &shard.id, from(has_some), 10_000).await?;
            last = last.max(records.iter().flatten().filter_map(moment).max());
        }
        let span = last.unwrap_or_default() - first.unwrap_or_default();
        Ok(Duration::from_millis(
            u64::try_from(span).unwrap_or_default(),
        ))
    }
}

pub(crate) fn from(ms: i64) -> Value {
    json!({"ShardIteratorType": "AT_TIMESTAMP", "Timestamp": ms as f64 / 1_000.0})
}

/// Now, in milliseconds since 1970.
pub(crate) fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| {
        i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
    })
}

/// Reads records of a shard, with `None` for each that is not a JSON object.
async fn read(
    broker: &Client,
    stream: &str,
    shard: &str,
    mut at: Value,
    count: usize,
) -> Result<Vec<Option<Record>>, Error> {
    at["StreamName"] = json!(stream);
    at["ShardId"] = json!(shard);
    let response = broker
        .json(JsonService::Kinesis, "GetShardIterator", &at)
        .await?;
    let mut iterator = response["ShardIterator"].clone();
    let mut found = Vec::new();
    for _ in 0..SAMPLE_CALLS {
        let params = json!({"ShardIterator": iterator, "Limit": count - found.len()});
        let page = broker
            .json(JsonService::Kinesis, "GetRecords", &params)
            .await?;
        let records = page["Records"].as_array().into_iter().flatten();
        let left = count - found.len();
        found.extend(records.flat_map(unpacked).take(left));
        iterator = page["NextShardIterator"].clone();
        if found.len() >= count
            || iterator.is_null()
            || page["MillisBehindLatest"].as_u64() == Some(0)
        {
            break;
        }
    }
    Ok(found)
}

/// Deaggregates a Kinesis record.
pub(crate) fn unpacked(record: &Value) -> impl Iterator<Item = Option<Record>> + use<> {
    let arrived_ms = record["ApproximateArrivalTimestamp"].as_f64();
    let arrived_ms = (arrived_ms.unwrap_or_default() * 1_000.0) as i64;
    let data = record["Data"].as_str().unwrap_or_default();
    let data = Bytes::from(BASE64_STANDARD.decode(data).unwrap_or_default());
    let packed = aggregated::unpacked(&data);
    let all = packed.unwrap_or_else(|| vec![("".into(), data)]);
    all.into_iter().map(move |(_, data)| {
        // Like Flink, this reads only the first JSON value.
        let mut values = serde_json::Deserializer::from_slice(&data).into_iter::<Members>();
        Some(Record {
            members: values.next()?.ok()?,
            has_trailing_data: !data[values.byte_offset()..].trim_ascii().is_empty(),
            arrived_ms,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_assignment_matches_flink() {
        let quarter = u128::MAX / 4 + 1;
        let shard = |n: u128| Shard {
            middle: n * quarter + quarter / 2,
            ..Shard::default()
        };
        let tasks = |parallelism| [0, 1, 2, 3].map(|n| shard(n).task(parallelism));
        assert_eq!(tasks(1), [0; 4]);
        assert_eq!(tasks(2), [0, 0, 1, 1]);
        assert_eq!(tasks(4), [0, 1, 2, 3]);
        assert_eq!(tasks(16), [2, 6, 10, 14]);
    }
}
