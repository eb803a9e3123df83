//! The kinds of route. A worker names its kind to acquire memory, so this list is complete.

use levada_capacity::Holder;
use levada_types::AccountId;

/// The kind of route that a worker serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RouteKind {
    /// A pipe from a local or remote queue.
    QueuePipe,
    /// A pipe from a stream or a table's stream.
    StreamPipe,
    /// An event source mapping of a queue.
    QueueMapping,
    /// An event source mapping of a stream or a table's stream.
    StreamMapping,
    /// A function's asynchronous events, and the records for its destinations.
    AsyncInvocation,
    /// A Firehose delivery stream, or a channel.
    DeliveryStream,
    /// A subscription filter of a log group.
    LogSubscription,
    /// A table's Kinesis destination.
    TableDestination,
    /// A target of an event rule.
    Rule,
    /// A schedule.
    Schedule,
    /// A push subscription of a topic.
    Subscription,
    /// A bucket's notification.
    BucketNotification,
}

impl RouteKind {
    /// Every kind, in the order of declaration.
    pub const ALL: [Self; 12] = [
        Self::QueuePipe,
        Self::StreamPipe,
        Self::QueueMapping,
        Self::StreamMapping,
        Self::AsyncInvocation,
        Self::DeliveryStream,
        Self::LogSubscription,
        Self::TableDestination,
        Self::Rule,
        Self::Schedule,
        Self::Subscription,
        Self::BucketNotification,
    ];

    /// The value of the `kind` label in metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::QueuePipe => "queue_pipe",
            Self::StreamPipe => "stream_pipe",
            Self::QueueMapping => "queue_mapping",
            Self::StreamMapping => "stream_mapping",
            Self::AsyncInvocation => "async_invocation",
            Self::DeliveryStream => "delivery_stream",
            Self::LogSubscription => "log_subscription",
            Self::TableDestination => "table_destination",
            Self::Rule => "rule",
            Self::Schedule => "schedule",
            Self::Subscription => "subscription",
            Self::BucketNotification => "bucket_notification",
        }
    }

    /// A route of this kind in `account`.
    pub const fn for_account(self, account: AccountId) -> Owner {
        Owner {
            kind: self,
            account,
        }
    }
}

/// The account and kind of route that a worker's memory is charged to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Owner {
    /// The kind of route.
    pub kind: RouteKind,
    /// The route's account.
    pub account: AccountId,
}

impl From<Owner> for Holder {
    fn from(owner: Owner) -> Self {
        Self {
            account: Some(owner.account),
            tag: owner.kind as u8,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_route_kind_is_listed_at_its_index() {
        for (index, kind) in RouteKind::ALL.into_iter().enumerate() {
            assert_eq!(kind as usize, index);
        }
    }
}
