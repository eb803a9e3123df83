//! Queues, streams, tables and topics, accessible from any node.
//!
//! An operation finds the resource in the local catalog, chooses a partition, and uses the router to propose a command
//! there or to query the partition's leader. This crate is independent of HTTP, the AWS protocols and cluster management.
//!
//! # Layers
//!
//! A module imports only modules that precede it in this table.
//!
//! | Layer | Modules | Contents |
//! |---|---|---|
//! | data | `model` | [`Queue`], [`Stream`], [`Table`] and [`Topic`], parsed from catalog rows |
//! | | `state` | [`State`]: a node's caches and other in-memory state |
//! | handle | `broker` | [`Broker`]: the router and the state, with one view for each kind of resource, such as [`Queues`]. The later modules add their methods |
//! | common operations | `catalog`, `peers` | catalog values, the change feed and the metadata quota; messaging between nodes |
//! | resources | `tables`, `queues`, `streams`, `topics` | the operations on each kind of resource |
//! | | `internal_tables` | key-value storage for services |
//! | | `resources` | operations on several kinds: listing, usage, policies, scale-out |
//! | | `tiering` | uploads to the object store, and the verification of its objects |
//! | wiring | `hooks` | registers the request handlers and background tasks with the router |

mod broker;
mod catalog;
mod hooks;
mod internal_tables;
mod model;
mod peers;
mod queues;
mod resources;
mod state;
mod streams;
mod tables;
mod tiering;
mod topics;

pub use broker::{
    Blobs, Broker, CatalogValues, Checkpoints, Peers, Queues, SharedStore, StreamQueues, Streams,
    Tables, Topics,
};
pub use catalog::{
    CatalogChangeFeed, CatalogChanges, Document, DocumentError, MembershipView, MetadataStatus,
    decode_row,
};
pub use internal_tables::{InternalTable, InternalWrite, Precondition, PutResult};
pub use levada_engine::Selection;
pub use levada_replica::{RowKey, RowWatch};
pub use levada_router::{
    CatalogResult, ClaimGuard, DropReason, Dropped, NO_RELEASE_CANARY, RouteError, tier,
    with_write_expiry,
};
pub use model::{
    Queue, QueueCounts, QueueSettings, ReceiveOptions, Received, ReceivedMessage, Stream, Table,
    Topic, decode_hash_key,
};
pub use queues::{
    DeadLetters, GuardedReceive, MessageState, PEEK_MESSAGES_MAX, PartitionStats, Peek,
    PeekedMessage, QueuePartition,
};
pub use resources::PolicyEdit;
pub use resources::dropped_records::{
    EVENT_RETRIES_REGION, PENDING_EVENTS_SUFFIX, RULE_ARN_ATTRIBUTE, UNDELIVERED_EVENTS_SUFFIX,
};
pub use state::metadata_quota::QuotaMode;
pub use state::metric_samples::{DestinationKind, SampleKind, SampleSource, Samples};
pub use state::peer_handlers::{
    Channel, Listener, OwnerHandler, OwnerKind, QueryHandler, QueryKind,
};
pub use state::queues::delivery_failures::DeliveryFailure;
pub use state::shutdown::{Shutdown, WorkGuard};
pub use state::streams::subscriptions::{SubscribeError, SubscriptionKey};
pub use state::streams::watches::{ShardEnd, StreamView};
pub use state::topics::subscribers::{Subscribers, Subscription};
pub use state::usage::StoredBytes;
pub use state::{ArrivalObserver, State};
pub use streams::{
    RecordOutcome, RecordSet, Resharding, ShardEnds, ShardRead, StreamCounts, StreamQueue,
    StreamReceipt, StreamRecord, StreamWatch, run_stream_reconciler,
};
pub use tables::{BLOB_CHUNK_BYTES_MAX, BlobStore};
pub use tiering::{TIERING_TASK, TieringStatus, run_tiering, scrub_tiered};
pub use topics::{
    Destination, FanOutPage, Outgoing, PendingFanOut, PublishError, ReplayWatch, Subscribed,
    run_topic_reconciler,
};
