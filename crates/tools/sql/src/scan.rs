//! Reads a stream from a query's starting position, one page at a time, following its shards through splits and merges.

use std::collections::{BTreeSet, VecDeque};

use levada_client::{Client, Error, JsonService};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::columns::Members;
use crate::declare::From;
use crate::stream::{Stream, now_ms, unpacked};
use crate::time::iso_ms;

/// A position in each shard of a stream.
pub(crate) struct Scan {
    pub(crate) stream: String,
    start_ms: i64,
    /// In the order in which they are read next.
    cursors: VecDeque<Cursor>,
    known_shards: BTreeSet<String>,
    /// Cursors at the front that have not reached their shard's end in this pass.
    behind: usize,
    /// Encoded bytes of the records read so far.
    pub(crate) bytes: usize,
    /// Records that have data after their first JSON object.
    pub(crate) truncated: u64,
    /// Records that are not JSON objects.
    pub(crate) skipped: u64,
}

/// The JSON objects in a page of one shard.
pub(crate) struct ShardRecords {
    pub(crate) shard: String,
    pub(crate) records: Vec<Members>,
}

#[derive(Default)]
struct Cursor {
    shard: String,
    iterator: Option<String>,
    /// The sequence number of the last record, from which a lost iterator is replaced.
    last: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Page {
    records: Vec<Value>,
    next_shard_iterator: Option<String>,
    millis_behind_latest: u64,
    child_shards: Option<Vec<ChildShard>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ChildShard {
    shard_id: String,
}

impl Scan {
    pub(crate) fn new(stream: &Stream, from: &From) -> Self {
        let mut scan = Self {
            stream: stream.name.clone(),
            start_ms: match from {
                From::Start => 0,
                From::Latest => now_ms(),
                From::Time(time) => iso_ms(time).unwrap_or_default(),
            },
            cursors: VecDeque::new(),
            known_shards: BTreeSet::new(),
            behind: 0,
            bytes: 0,
            truncated: 0,
            skipped: 0,
        };
        stream
            .shards
            .iter()
            .for_each(|shard| scan.add(shard.id.clone()));
        scan
    }

    fn add(&mut self, shard: String) {
        if self.known_shards.insert(shard.clone()) {
            self.cursors.push_front(Cursor {
                shard,
                ..Cursor::default()
            });
            self.behind += 1;
        }
    }

    /// Begins another pass, over the records that arrived since.
    pub(crate) fn resume(&mut self) {
        self.behind = self.cursors.len();
    }

    /// The JSON objects of the next page; None at the end of a pass. It may be cancelled, and retried after an error.
    pub(crate) async fn next(&mut self, broker: &Client) -> Result<Option<ShardRecords>, Error> {
        let Some(cursor) = self.cursors.front_mut().filter(|_| self.behind > 0) else {
            return Ok(None);
        };
        let page = cursor.read(broker, &self.stream, self.start_ms).await?;
        let shard = cursor.shard.clone();
        if cursor.iterator.is_none() {
            self.cursors.pop_front();
            self.behind -= 1;
        } else if page.millis_behind_latest == 0 {
            self.cursors.rotate_left(1);
            self.behind -= 1;
        } else {
            self.cursors.make_contiguous()[..self.behind].rotate_left(1);
        }
        for child in page.child_shards.into_iter().flatten() {
            self.add(child.shard_id);
        }
        let data = page
            .records
            .iter()
            .filter_map(|record| record["Data"].as_str());
        self.bytes += data.map(str::len).sum::<usize>();
        let mut records = Vec::new();
        for record in page.records.iter().flat_map(unpacked) {
            self.skipped += u64::from(record.is_none());
            if let Some(record) = record {
                self.truncated += u64::from(record.has_trailing_data);
                records.push(record.members);
            }
        }
        Ok(Some(ShardRecords { shard, records }))
    }
}

impl Cursor {
    async fn read(&mut self, broker: &Client, stream: &str, start_ms: i64) -> Result<Page, Error> {
        let iterator = match self.iterator.take() {
            Some(iterator) => Value::from(iterator),
            None => {
                let mut request = match &self.last {
                    Some(last) => {
                        json!({"ShardIteratorType": "AFTER_SEQUENCE_NUMBER", "StartingSequenceNumber": last})
                    }
                    None if start_ms == 0 => json!({"ShardIteratorType": "TRIM_HORIZON"}),
                    None => crate::stream::from(start_ms),
                };
                request["StreamName"] = json!(stream);
                request["ShardId"] = json!(self.shard);
                let response = broker
                    .json(JsonService::Kinesis, "GetShardIterator", &request)
                    .await?;
                response["ShardIterator"].clone()
            }
        };
        let request = json!({"ShardIterator": iterator});
        let response = broker
            .json(JsonService::Kinesis, "GetRecords", &request)
            .await?;
        let mut page: Page =
            serde_json::from_value(response).map_err(|error| Error::Invalid(error.to_string()))?;
        self.iterator = page.next_shard_iterator.take();
        if let Some(record) = page.records.last() {
            self.last = record["SequenceNumber"].as_str().map(str::to_owned);
        }
        Ok(page)
    }
}
