//! The streams of tables' change feeds, in the form in which DynamoDB Streams, functions and pipes present them (ADR 80).

use std::sync::Arc;

use bytes::Bytes;
use levada_broker::{Broker, Stream};
use levada_engine::CHANGE_FEED_REGION;
use levada_engine::proto::{ChangeFeed, ItemChange, KeySchema, Record, ShardRow};
use levada_types::attribute::{decode_item, item_size};
use levada_types::{AccountId, Region, SpanContext};
use levada_wire::dynamodb::value::EncodedItem;
use levada_wire::message::deduplication::hash;
use prost::Message as _;
use serde::{Serialize, Serializer};

use crate::auth::resource::Arn;
use crate::clock;
use crate::delivery::{LoopGuard, Sender, lineage};

/// Delivers changes to Kinesis destinations.
pub const SENDER: Sender = Sender {
    loop_guard: LoopGuard::Rates,
    ..Sender::with_role("dynamodb")
};

/// The size of an encoded [`SpanContext`].
const SPAN_BYTES: usize = 24;

/// What caused a change. A feed stores it as the span, or zeros, followed by the header; or as [`Cause::EXPIRY`].
pub struct Cause<'a> {
    /// Set if the change is traced.
    pub span: Option<SpanContext>,
    /// The trace header of a function's request, which has its hop counts. Empty for any other request.
    pub trace: &'a str,
    /// Whether the table's time to live deleted the item.
    pub is_expiry: bool,
}

impl<'a> Cause<'a> {
    /// The `trace` field of a write that deletes expired items. It is shorter than a span, so no request can produce it,
    /// and version 0.4.0 reads it as an untraced change.
    pub const EXPIRY: &'static [u8] = b"ttl";

    /// The cause of a record of any stream.
    pub fn from_record(record: &'a Record) -> Self {
        let (span, trace) = record
            .message_id
            .split_at_checked(SPAN_BYTES)
            .unwrap_or_default();
        Self {
            span: SpanContext::decode(span),
            trace: str::from_utf8(trace).unwrap_or_default(),
            is_expiry: record.message_id == Self::EXPIRY,
        }
    }

    /// The `trace` field of a write with this span and trace header.
    pub fn encode(span: Option<SpanContext>, trace: &[u8]) -> Bytes {
        let mut field: Vec<u8> = SpanContext::field(span);
        if str::from_utf8(trace).is_ok_and(lineage::is_from_function) {
            field.resize(SPAN_BYTES, 0);
            field.extend(trace);
        }
        field.into()
    }
}

/// The stream of one change feed.
#[derive(Clone, Debug)]
pub struct TableStream {
    /// The internal stream.
    pub stream: Arc<Stream>,
    /// Its only shard.
    pub shard: ShardRow,
    /// The feed's settings.
    pub feed: ChangeFeed,
    /// The table's key.
    pub key: KeySchema,
    /// The table's region.
    pub region: Region,
    /// The table's name.
    pub table: String,
    /// The creation time, which distinguishes the streams of a table.
    pub label: String,
}

impl TableStream {
    /// `None` for any other stream, and once a closed stream has expired.
    pub fn new(stream: Arc<Stream>) -> Option<Self> {
        let (source, mut name) = (stream.row.table.clone()?, stream.row.name.split(':'));
        Some(Self {
            shard: stream.row.shards.first()?.clone(),
            feed: source.feed?,
            key: source.key?,
            region: name.next()?.parse().ok()?,
            table: name.next()?.to_owned(),
            label: clock::iso_ms(name.next()?.parse().ok()?).replace('Z', ""),
            stream,
        })
    }

    /// The stream with this ID in the local catalog.
    pub fn with_id(broker: &Broker, id: u64) -> Option<Self> {
        Self::new(broker.streams().get(id)?)
    }

    /// The streams of a region or of one table, including closed ones and those of Kinesis destinations. Those of a table are in
    /// order of creation.
    pub fn list(
        broker: &Broker,
        account: AccountId,
        region: &Region,
        table: Option<&str>,
    ) -> Vec<Self> {
        let prefix = table.map_or_else(
            || format!("{region}:"),
            |table| format!("{region}:{table}:"),
        );
        let next = |after: &str| {
            broker
                .streams()
                .list(account, &CHANGE_FEED_REGION.parse().ok()?, Some(after), 1)
                .pop()
                .filter(|stream| stream.row.name.starts_with(&prefix))
        };
        std::iter::successors(next(&prefix), |stream| next(&stream.row.name))
            .map(Arc::new)
            .filter_map(Self::new)
            .collect()
    }

    /// The stream with this ARN in the local catalog.
    pub fn find(broker: &Broker, arn: &Arn<'_>) -> Option<Self> {
        let streams = Self::list(
            broker,
            arn.account,
            &arn.region,
            Some(arn.resource.split('/').nth(1)?),
        );
        streams
            .into_iter()
            .find(|stream| stream.is_public() && stream.arn() == arn.text)
    }

    /// False for the stream behind a Kinesis destination.
    pub const fn is_public(&self) -> bool {
        self.feed.destination.is_empty()
    }

    /// The table's ARN.
    pub fn table_arn(&self) -> String {
        let Self { region, table, .. } = self;
        format!(
            "arn:{}:dynamodb:{region}:{}:table/{table}",
            region.partition(),
            self.stream.account
        )
    }

    /// The stream's ARN.
    pub fn arn(&self) -> String {
        format!("{}/stream/{}", self.table_arn(), self.label)
    }

    /// The `StreamViewType`.
    pub const fn view_type(&self) -> &'static str {
        match (self.feed.has_new_image, self.feed.has_old_image) {
            (true, true) => "NEW_AND_OLD_IMAGES",
            (true, false) => "NEW_IMAGE",
            (false, true) => "OLD_IMAGE",
            (false, false) => "KEYS_ONLY",
        }
    }

    /// The shard's ID.
    pub fn shard_id(&self) -> String {
        format!(
            "shardId-{:020}-{:08x}",
            self.shard.opened_at, self.shard.log as u32
        )
    }

    /// A leading 1, 13 digits of the restore epoch, and 20 digits of the position.
    pub fn sequence_number(&self, position: u64) -> String {
        format!("1{:013}{position:020}", self.shard.epoch_of(position))
    }

    /// The epoch and the position in a sequence number.
    pub fn parse_sequence_number(text: &str) -> Option<(u64, u64)> {
        let (epoch, position) = text
            .strip_prefix('1')?
            .split_at_checked(13)
            .filter(|(_, position)| position.len() == 20)?;
        Some((epoch.parse().ok()?, position.parse().ok()?))
    }

    /// The event for a stored record.
    pub fn event(&self, record: &Record) -> ChangeEvent<'_> {
        let is_expiry = Cause::from_record(record).is_expiry;
        self.event_from_fields(record.position, record.sent_at, &record.payload, is_expiry)
    }

    /// Like [`Self::event`], for a reader that retains only these fields of the record.
    pub fn event_from_fields(
        &self,
        position: u64,
        at_ms: u64,
        payload: &Bytes,
        is_expiry: bool,
    ) -> ChangeEvent<'_> {
        // The engine has encoded the payload, and checksums protect it.
        let change = ItemChange::decode(payload.clone()).unwrap_or_default();
        let (arn, number) = (self.arn(), self.sequence_number(position));
        let items = [&change.keys, &change.new_image, &change.old_image];
        let [keys, new_image, old_image] = items.map(EncodedItem::new);
        ChangeEvent {
            event_id: levada_types::hex(&hash(format!("{arn} {number}").as_bytes())),
            event_name: match (change.existed, change.exists) {
                (false, _) => "INSERT",
                (true, true) => "MODIFY",
                (true, false) => "REMOVE",
            },
            event_version: "1.1",
            event_source: "aws:dynamodb",
            aws_region: self.region.as_str(),
            dynamodb: StreamRecord {
                approximate_creation_date_time: (at_ms / 1_000) as f64,
                images: Images {
                    keys,
                    new_image,
                    old_image,
                    size_bytes: items
                        .into_iter()
                        .flat_map(|item| decode_item(item))
                        .map(|item| item_size(&item))
                        .sum(),
                },
                sequence_number: number,
                stream_view_type: self.view_type(),
            },
            user_identity: is_expiry.then_some(UserIdentity::IN_EVENTS),
            event_source_arn: arn,
        }
    }
}

/// A change of an item.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the fields are AWS's")]
pub struct ChangeEvent<'a> {
    #[serde(rename = "eventID")]
    pub event_id: String,
    pub event_name: &'a str,
    event_version: &'a str,
    pub event_source: &'a str,
    pub aws_region: &'a str,
    pub dynamodb: StreamRecord,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_identity: Option<UserIdentity>,
    #[serde(rename = "eventSourceARN")]
    event_source_arn: String,
}

/// The `userIdentity` of a deletion by time to live. AWS spells its members in two ways.
#[derive(Clone, Copy)]
pub struct UserIdentity([&'static str; 2]);

impl UserIdentity {
    /// The form that functions, pipes and Kinesis destinations receive.
    pub const IN_EVENTS: Self = Self(["type", "principalId"]);
    /// The form in a response of `GetRecords`.
    pub const IN_API: Self = Self(["Type", "PrincipalId"]);
}

impl Serialize for UserIdentity {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().zip(["Service", "dynamodb.amazonaws.com"]))
    }
}

/// The `dynamodb` member of an event.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct StreamRecord {
    /// Whole seconds. As on AWS, the JSON number is a float.
    approximate_creation_date_time: f64,
    /// The members that a Kinesis destination also receives.
    #[serde(flatten)]
    pub images: Images,
    sequence_number: String,
    stream_view_type: &'static str,
}

/// An item before and after a change.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Images {
    keys: Option<EncodedItem>,
    #[serde(skip_serializing_if = "Option::is_none")]
    new_image: Option<EncodedItem>,
    #[serde(skip_serializing_if = "Option::is_none")]
    old_image: Option<EncodedItem>,
    size_bytes: usize,
}
