//! Limits that AWS documents, and related limits of Levada, which are marked "Levada's limit".
//!
//! Source: the SQS API reference and quotas page, and the public `sqs-2012-11-05` model. The sections for other
//! services name their own sources.

/// Characters in a queue name, including the `.fifo` suffix.
pub const QUEUE_NAME_LEN_MAX: usize = 80;
/// Entries in a batch request.
pub const BATCH_ENTRIES_MAX: usize = 10;
/// Characters in a batch entry's id.
pub const BATCH_ENTRY_ID_LEN_MAX: usize = 80;
/// Bytes of one message, body and attributes, and of all messages of one batch.
pub const MESSAGE_BYTES_MAX: usize = 1_048_576;
/// Minimum value of `MaximumMessageSize`, in bytes.
pub const MAXIMUM_MESSAGE_SIZE_BYTES_MIN: u32 = 1_024;
/// Attributes of one message.
pub const MESSAGE_ATTRIBUTES_MAX: usize = 10;
/// Characters in a message attribute's name, and in its type.
pub const MESSAGE_ATTRIBUTE_NAME_LEN_MAX: usize = 256;
/// Longest delay of a message or a queue, in seconds.
pub const DELAY_SECS_MAX: u32 = 900;
/// Longest visibility timeout, in seconds.
pub const VISIBILITY_TIMEOUT_SECS_MAX: u32 = 43_200;
/// Default visibility timeout of a queue, in seconds.
pub const VISIBILITY_TIMEOUT_SECS_DEFAULT: u32 = 30;
/// Shortest retention of a queue's messages, in seconds.
pub const MESSAGE_RETENTION_SECS_MIN: u32 = 60;
/// Longest retention of a queue's messages, in seconds.
pub const MESSAGE_RETENTION_SECS_MAX: u32 = 1_209_600;
/// Default retention period of a queue, in seconds.
pub const MESSAGE_RETENTION_SECS_DEFAULT: u32 = 345_600;
/// Longest wait of a long poll, in seconds.
pub const WAIT_TIME_SECS_MAX: u32 = 20;
/// Messages that one receive returns at most.
pub const RECEIVE_MESSAGES_MAX: u32 = 10;
/// In-flight messages of one queue.
pub const IN_FLIGHT_MAX: u64 = 120_000;
/// Characters in a message group id, a deduplication id, and a receive attempt id.
pub const GROUP_ID_LEN_MAX: usize = 128;
/// How long a FIFO queue remembers a deduplication ID or a receive attempt ID, in milliseconds.
pub const DEDUPLICATION_WINDOW_MS: u64 = 300_000;
/// Maximum value of a redrive policy's `maxReceiveCount`.
pub const MAX_RECEIVE_COUNT_MAX: u32 = 1_000;
/// Source queues that a redrive allow policy may name.
pub const REDRIVE_ALLOW_SOURCES_MAX: usize = 10;
/// Minimum time between two purges of a queue, in milliseconds.
pub const PURGE_INTERVAL_MS: u64 = 60_000;
/// How long a deleted queue's name cannot be reused, in milliseconds.
pub const DELETED_NAME_REUSE_MS: u64 = 60_000;
/// Queues and move tasks that one page of a listing holds at most.
pub const LIST_RESULTS_MAX: u32 = 1_000;
/// Maximum rate limit of a move task, in messages per second.
pub const MOVE_TASK_RATE_MAX: u32 = 500;
/// Queues of one account across all regions, when authentication is enabled. AWS has no such limit, but here every node
/// holds all queues.
pub const ACCOUNT_QUEUES_MAX: usize = 100_000;
/// The default `metadata_bytes` quota of an account: enough for AWS's limit of 100,000 topics.
pub const METADATA_BYTES_DEFAULT: u64 = 384 * 1_024 * 1_024;

/// The usage up to which deliveries and administration continue in an account that has reached a quota of bytes: twice
/// the quota, and at least 1 MiB more than it.
pub fn overdraft_limit(quota: u64) -> u64 {
    quota.saturating_add(quota.max(1 << 20))
}

/// Characters in a tag's key.
pub const TAG_KEY_LEN_MAX: usize = 128;
/// Characters in a tag's value.
pub const TAG_VALUE_LEN_MAX: usize = 256;
/// Tags of a resource. The limit is the same in every service.
pub const TAGS_MAX: usize = 50;

// Kinesis Data Streams. Source: the public `kinesis-2013-12-02` model and the service's quotas page.

/// Characters in a stream's name, and in a consumer's.
pub const STREAM_NAME_LEN_MAX: usize = 128;
/// Characters in an ARN in a Kinesis request.
pub const STREAM_ARN_LEN_MAX: usize = 2_048;
/// Characters in a shard's id, as a client may write it.
pub const SHARD_ID_LEN_MAX: usize = 128;
/// The highest number in a shard ID.
pub const SHARD_NUMBER_MAX: u64 = 2_147_483_647;
/// Characters in a partition key.
pub const PARTITION_KEY_LEN_MAX: usize = 256;
/// Bytes of one record, and of one `PutRecords` with its partition keys.
pub const RECORDS_BYTES_MAX: usize = 10_485_760;
/// Open shards that the streams of an account in a region may have together.
pub const SHARDS_MAX: u32 = 20_000;
/// Maximum target of `UpdateShardCount`.
pub const SHARD_COUNT_MAX: u32 = 10_000;
/// Streams in on-demand mode that an account may have in a region.
pub const ON_DEMAND_STREAMS_MAX: u32 = 1_000;
/// Initial shard count of an on-demand stream.
pub const ON_DEMAND_SHARDS: u32 = 4;
/// Maximum shard count of an on-demand stream: 200 MiB per second, which is AWS's default.
pub const ON_DEMAND_SHARDS_MAX: u32 = 200;
/// Days of daily write peaks that an on-demand stream retains to compute its shard count.
pub const ON_DEMAND_HISTORY_DAYS: u64 = 30;
/// `GetRecords` calls per shard and second, when AWS's limits are enforced.
pub const SHARD_READS_PER_S: u32 = 5;
/// Bytes that `GetRecords` can read per shard and second, when AWS's limits are enforced.
pub const SHARD_READ_BYTES_PER_S: u64 = 2_097_152;
/// Consumers with enhanced fan-out of one stream.
pub const STREAM_CONSUMERS_MAX: usize = 20;
/// Bytes of the policy of a stream or a consumer.
pub const RESOURCE_POLICY_BYTES_MAX: usize = 20_000;
/// Records written per shard and second, when AWS's limits are enforced.
pub const SHARD_RECORDS_PER_S: u64 = 1_000;
/// Bytes written per shard and second, including partition keys, when AWS's limits are enforced.
pub const SHARD_BYTES_PER_S: u64 = 1_048_576;
/// Records in one `PutRecords`.
pub const PUT_RECORDS_MAX: usize = 500;
/// Records that one `GetRecords` returns at most.
pub const GET_RECORDS_MAX: u32 = 10_000;
/// Characters in a shard iterator.
pub const SHARD_ITERATOR_LEN_MAX: usize = 512;
/// Minimum value of a stream's `MaxRecordSizeInKiB`.
pub const MAX_RECORD_SIZE_KIB_MIN: u32 = 1_024;
/// Maximum value of a stream's `MaxRecordSizeInKiB`.
pub const MAX_RECORD_SIZE_KIB_MAX: u32 = 10_240;
/// Minimum and default retention period of a stream, in hours.
pub const STREAM_RETENTION_HOURS_MIN: u32 = 24;
/// Longest retention of a stream, in hours.
pub const STREAM_RETENTION_HOURS_MAX: u32 = 8_760;
/// Tag keys that one request can remove from a stream, and tags per page.
pub const STREAM_TAG_KEYS_MAX: usize = 50;
/// Characters in a receipt handle of a stream queue (a queue that reads a stream).
pub const STREAM_RECEIPT_LEN_MAX: usize = 1_024;
/// Records that one call to a stream queue can receive, acknowledge, hide or restore.
pub const QUEUE_RECORDS_MAX: u32 = 10;
/// In-flight records of a stream queue per shard. Levada's limit.
pub const STREAM_QUEUE_IN_FLIGHT_MAX: usize = 120_000;
/// Default wait time of a receive from a stream queue, in seconds.
pub const STREAM_QUEUE_WAIT_SECS_DEFAULT: u32 = 9;
/// Default number of receives after which a stream queue dead-letters a record.
pub const STREAM_QUEUE_RECEIVE_COUNT_DEFAULT: u32 = 6;

// DynamoDB (the supported subset). Source: the public `dynamodb-2012-08-10` model and the service's quotas page.

/// Minimum length of a table or index name.
pub const TABLE_NAME_LEN_MIN: usize = 3;
/// Characters in a table's or an index's name.
pub const TABLE_NAME_LEN_MAX: usize = 255;
/// Characters in a table's ARN, where a request may give it in place of the name.
pub const TABLE_ARN_LEN_MAX: usize = 1_024;
/// Tables that an account may have in a region.
pub const TABLES_MAX: usize = 2_500;
/// Tables per page of `ListTables`.
pub const TABLES_LISTED_MAX: u32 = 100;
/// Global secondary indexes of a table.
pub const TABLE_INDEXES_MAX: usize = 20;
/// Non-key attributes that an index can project.
pub const INDEX_ATTRIBUTES_MAX: usize = 100;
/// Bytes of an item, names and values.
pub const ITEM_BYTES_MAX: usize = 400 * 1_024;
/// Bytes of a hash key's value.
pub const HASH_KEY_BYTES_MAX: usize = 2_048;
/// Bytes of a range key's value.
pub const RANGE_KEY_BYTES_MAX: usize = 1_024;
/// Bytes of items that one query or scan evaluates, before filtering.
pub const TABLE_PAGE_BYTES_MAX: usize = 1_048_576;
/// Bytes of an expression.
pub const EXPRESSION_BYTES_MAX: usize = 4_096;
/// Operators and functions in an expression.
pub const EXPRESSION_OPERATORS_MAX: usize = 300;
/// Bytes of the values and names that a request defines for its expressions.
pub const EXPRESSION_VARIABLES_BYTES_MAX: usize = 2 * 1_024 * 1_024;
/// Operands of `IN`.
pub const IN_OPERANDS_MAX: usize = 100;
/// Items of one `BatchGetItem`.
pub const BATCH_GET_MAX: usize = 100;
/// Bytes of the items that one `BatchGetItem` returns.
pub const BATCH_GET_BYTES_MAX: usize = 16 * 1_024 * 1_024;
/// Items of one `BatchWriteItem`.
pub const BATCH_WRITE_MAX: usize = 25;
/// Items of one transaction.
pub const TRANSACTION_ITEMS_MAX: usize = 100;
/// Bytes of the items of one transaction.
pub const TRANSACTION_BYTES_MAX: usize = 4 * 1_024 * 1_024;
/// Characters in a transaction's token.
pub const TRANSACTION_TOKEN_LEN_MAX: usize = 36;
/// How long a transaction's idempotency token is valid, in milliseconds.
pub const TRANSACTION_TOKEN_MS: u64 = 600_000;
/// Segments of a parallel scan.
pub const SCAN_SEGMENTS_MAX: u32 = 1_000_000;
/// Bytes of all table items in one partition. Levada's limit, because items are held in memory.
pub const PARTITION_TABLES_BYTES_MAX: u64 = 512 * 1_024 * 1_024;

// SNS. Source: the public `sns-2010-03-31` model, the API reference and the service's quotas page.

/// Characters in a topic name, including the `.fifo` suffix.
pub const TOPIC_NAME_LEN_MAX: usize = 256;
/// Characters in a topic's display name.
pub const TOPIC_DISPLAY_NAME_LEN_MAX: usize = 100;
/// Default `MaximumMessageSize` of a topic, in bytes. It also limits a batch.
pub const TOPIC_MESSAGE_BYTES_DEFAULT: u32 = 262_144;
/// Minimum value of a topic's `MaximumMessageSize`, in bytes.
pub const TOPIC_MESSAGE_BYTES_MIN: u32 = 1_024;
/// Maximum value of a topic's `MaximumMessageSize`, in bytes.
pub const TOPIC_MESSAGE_BYTES_MAX: u32 = 1_048_576;
/// Characters in a message's subject.
pub const SUBJECT_LEN_MAX: usize = 100;
/// Characters in a text message to a phone.
pub const SMS_LEN_MAX: usize = 1_600;
/// Characters in the ARN of a resource that is tagged.
pub const TAGGED_ARN_LEN_MAX: usize = 1_011;
/// Maximum retention period of a FIFO topic's archive, in days.
pub const ARCHIVE_RETENTION_DAYS_MAX: u32 = 365;
/// Bytes of a topic's access policy. The documentation has 30 KB.
pub const TOPIC_POLICY_BYTES_MAX: usize = 30_720;
/// Statements in a topic's access policy.
pub const TOPIC_POLICY_STATEMENTS_MAX: usize = 100;
/// Characters in a topic's data protection policy.
pub const DATA_PROTECTION_POLICY_LEN_MAX: usize = 30_720;
/// HTTP delivery retries that a delivery policy can specify.
pub const DELIVERY_RETRIES_MAX: u32 = 100;
/// Maximum delay between two delivery retries, and maximum total time of all retries, in seconds.
pub const DELIVERY_RETRY_SECS_MAX: u32 = 3_600;
/// How long a subscription's confirmation token is valid, in milliseconds.
pub const CONFIRMATION_TOKEN_MS: u64 = 172_800_000;
/// Topics and subscriptions that one page of a listing holds.
pub const SNS_LIST_RESULTS: usize = 100;
/// Characters in the name of a platform application.
pub const PLATFORM_APPLICATION_NAME_LEN_MAX: usize = 256;
/// Bytes of a platform endpoint's `CustomUserData`.
pub const CUSTOM_USER_DATA_BYTES_MAX: usize = 2_048;
/// Characters in the label of a permission on a topic.
pub const TOPIC_LABEL_LEN_MAX: usize = 80;
/// Bytes of a filter policy. Source of this and the next ones: SNS, "Filter policy constraints".
pub const FILTER_POLICY_BYTES_MAX: usize = 256 * 1_024;
/// Keys of a filter policy that have conditions.
pub const FILTER_KEYS_MAX: usize = 5;
/// Value combinations of a filter policy. This also limits nesting, because a key's count is multiplied by its level.
pub const FILTER_COMBINATIONS_MAX: u64 = 150;
/// The largest absolute value of a number in a filter policy.
pub const FILTER_NUMBER_MAX: i64 = 1_000_000_000;
/// Decimal places of a number by which messages are filtered.
pub const FILTER_NUMBER_DECIMALS: usize = 5;
/// Wildcards in one pattern.
pub const FILTER_WILDCARDS_MAX: usize = 3;
/// Points of the wildcard patterns of a filter policy. A pattern has one point for a single wildcard, or three for each
/// of several; the sum of a key is multiplied by the number of its patterns.
pub const FILTER_WILDCARD_POINTS_MAX: u64 = 100;
/// Keys with conditions in one alternative of a filter policy, after `$or` is expanded. A key that occurs in several
/// `$or` counts each time. Levada's limit.
pub const FILTER_TERMS_MAX: usize = 8;
/// Characters of an event pattern. Source: the Lambda API, "Filter".
pub const PATTERN_CHARS_MAX: usize = 4_096;
/// The largest absolute value of a number in an event pattern. Source of this and the next one: EventBridge, "Numeric
/// matching".
pub const PATTERN_NUMBER_MAX: i64 = 5_000_000_000;
/// Decimal places of a number by which events are filtered.
pub const PATTERN_NUMBER_DECIMALS: usize = 6;
/// Nesting levels of an event pattern. Levada's limit.
pub const PATTERN_DEPTH_MAX: u32 = 100;
/// Alternatives of an event pattern after `$or` is expanded. Source: AWS's limit on rule combinations.
pub const PATTERN_ALTERNATIVES_MAX: usize = 1_000;
/// Keys with conditions in one alternative of an event pattern. Levada's limit.
pub const PATTERN_KEYS_MAX: usize = 64;
/// Total bytes of the distinct field paths of a new event pattern. Each path repeats the names above it. Levada's
/// limit.
pub const PATTERN_PATHS_BYTES_MAX: usize = 16 * 1_024;
/// Nesting depth of JSON in this crate's parser. Levada's limit, equal to that of the parser that AWS uses.
pub const JSON_DEPTH_MAX: usize = 1_000;
/// Bytes of an access policy: the limit of a topic's, the largest of all services. Source: SNS's quotas.
pub const IAM_POLICY_BYTES_MAX: usize = 30 * 1_024;
/// Nesting depth of an access policy. Levada's limit, a few levels more than the policy language needs.
pub const IAM_POLICY_DEPTH_MAX: usize = 16;
