//! What a client can ask for: queues, streams, tables and topics, on any node.
//!
//! Each kind has a folder. Its code finds the row in this node's copy of the catalog, chooses a partition, and has the
//! router send a command there or query the partition's leader. Nothing here knows how the cluster changes, HTTP, or
//! AWS's words.

mod broadcast;
mod broker;
mod cached;
mod catalog_feed;
mod checkpoints;
mod counts;
mod documents;
mod dropped;
mod duties;
mod everything;
mod growth;
mod home_calls;
mod homes;
mod metadata;
mod outbox;
mod queues;
mod resource_policies;
mod scrub;
mod shared_store;
mod shutdown;
mod stack_store;
mod streams;
mod tables;
mod tiering;
mod topics;
mod traces;
mod usage;
mod values;

pub use broadcast::{Channel, Listener};
pub use broker::{Broker, State, TraceHistory};
pub use catalog_feed::{CatalogFeed, Changes};
pub use counts::{Counted, CountedOf, DeliveredTo, Samples};
pub use documents::{Document, DocumentError, decode_row};
pub use dropped::{
    EVENT_RETRIES_REGION, PENDING_EVENTS_SUFFIX, RULE_ARN_ATTRIBUTE, UNDELIVERED_EVENTS_SUFFIX,
};
pub use homes::{HomeAnswer, HomeKind};
pub use levada_engine::Selection;
pub use levada_replica::{RowKey, RowWatch};
pub use levada_router::{
    Change, ClaimGuard, DropReason, Dropped, NO_RELEASE_CANARY, RouteError, tier, with_write_expiry,
};
pub use metadata::MetadataStatus;
pub use metadata::state::Admission;
pub use outbox::{OutboxEntry, OutboxLine, outbox_id, outbox_place};
pub use queues::{
    DeadLetters, DeliveryFailure, GuardedReceive, MessageState, PEEKED_MAX, PartHolds, Peek,
    PeekedMessage, Queue, QueueCounts, QueuePart, QueueSettings, ReceiveOptions, Received,
    ReceivedMessage,
};
pub use resource_policies::PolicyEdit;
pub use scrub::{ScrubOptions, ScrubSchedule, scrub_disk};
pub use shutdown::{Shutdown, WorkGuard};
pub use stack_store::{StackStore, StackWrite};
pub use streams::{
    Letters, Put, Resharding, ShardEnd, ShardEnds, ShardRead, Stream, StreamCounts, StreamQueue,
    StreamReceipt, StreamRecord, StreamView, StreamWatch, SubscriptionKey, SubscriptionRefused,
    hash_of, keep_streams,
};
pub use tables::Table;
pub use tables::blobs::{BLOB_CHUNK_BYTES_MAX, BlobStore};
pub use tables::own::{Before, Put as PutResult};
pub use tiering::{TIERING_TASK, TieringStatus, run_tiering, scrub_tiered};
pub use topics::{
    Audience, Destination, FanOutPage, Outgoing, PendingFanOut, PublishError, ReplayWatch,
    Subscribed, Subscription, Topic, keep_topics,
};

pub use usage::StoredBytes;
pub use values::MembershipView;
