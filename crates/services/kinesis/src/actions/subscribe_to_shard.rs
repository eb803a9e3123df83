//! `SubscribeToShard`: a task reads the shard and sends frames to the response through a short channel. A client that
//! reads nothing for too long is disconnected.

use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use levada_broker::{Broker, RouteError, ShardRead, Stream, SubscribeError, SubscriptionKey};
use levada_engine::proto::ShardRow;
use levada_host::encryption::Encryption;
use levada_host::ports::Metric;
use levada_host::web::response::{self, FrameSender, Frames};
use levada_host::{Failure, Host};
use levada_wire::protocol::event_stream;
use levada_wire::{Fault, Protocol};
use tokio::sync::watch;
use tokio::time::{Duration, Instant};
use tracing::debug;

use super::access::{PolicyTarget, check_access};
use super::context::{Context, is_usable, stop_if_dry_run};
use super::{consumers, encryption, errors, shards, start, trace};
use crate::codec::subscribe_to_shard::{exception, initial_response};
use crate::codec::{
    ConsumerArn, KinesisError, KinesisErrorKind, SubscribeToShardEvent, SubscribeToShardRequest,
};

/// How long a subscription lasts.
const SUBSCRIPTION_DURATION: Duration = Duration::from_secs(300);
/// The maximum time between events, even without records. SDKs time out after 10 s.
const EVENT_INTERVAL: Duration = Duration::from_secs(5);
/// The maximum number of records in one event.
const EVENT_RECORDS_MAX: usize = 10_000;
/// The maximum record bytes in one event, unless a single record is larger.
const EVENT_BYTES_MAX: usize = 1024 * 1024;
/// The number of frames that the response channel buffers. The sending task can hold one more.
const FRAME_CHANNEL_CAPACITY: usize = 1;
/// How long a send to the full channel may block before the client is disconnected.
const READER_STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The delay before retrying a shard read, or the lookup of a closed shard's children.
const RETRY_DELAY: Duration = Duration::from_millis(100);

pub(super) async fn call(
    cx: &Context<'_>,
    request: SubscribeToShardRequest,
    protocol: Protocol,
) -> Result<Frames, Failure> {
    let arn = request.consumer()?;
    let stream = consumers::stream_of_consumer(cx, &arn).await?;
    if !is_usable(&stream) {
        return Err(KinesisError::stream_not_found(&arn.stream.name, stream.account).into());
    }
    let consumer = consumers::find_by_arn(&stream, &arn)?;
    if !consumer.active {
        let message = format!(
            "Consumer {} is not ACTIVE, instead in state CREATING",
            arn.name
        );
        return Err(KinesisError::new(KinesisErrorKind::ResourceInUse, message).into());
    }
    let shard = shards::find(&stream, request.shard_id.as_deref().unwrap_or_default())?.clone();
    let next = start::position_of(cx, &stream, &shard, request.position()?).await?;
    encryption::check_key(cx.host, cx.caller, &stream, encryption::READ_KEY_OPERATIONS)?;
    stop_if_dry_run(cx, request.dry_run)?;
    let key = SubscriptionKey {
        stream: stream.row.stream,
        registered_at: consumer.created_at,
        consumer: consumer.name.clone(),
        shard: shard.number,
    };
    let ended = cx.broker.streams().start_subscription(key).await;
    let ended = ended.map_err(|error| {
        let (kind, message) = match error {
            SubscribeError::TooSoon => (
                KinesisErrorKind::ResourceInUse,
                format!(
                    "Another active subscription exists for this consumer: {}:{}:{}:{}",
                    stream.account,
                    stream.row.name,
                    shards::id_of(shard.number),
                    consumer.name,
                ),
            ),
            SubscribeError::TooMany => {
                (KinesisErrorKind::LimitExceeded, "Rate exceeded".to_owned())
            }
        };
        KinesisError::new(kind, message)
    })?;
    let (sender, frames) = response::frames(FRAME_CHANNEL_CAPACITY);
    let revoked = until_revoked(cx, arn.clone(), stream.row.stream);
    let subscription = Subscription {
        host: cx.host.handle(),
        broker: cx.broker.clone(),
        draining: cx.host.process.watch_draining(),
        ended,
        stream,
        shard,
        arn,
        next,
        protocol,
        encryption: cx.host.encryption(),
    };
    tokio::spawn(subscription.run(sender, revoked));
    Ok(frames)
}

/// Resolves once the caller may no longer read through the consumer, or use the stream's key.
fn until_revoked(cx: &Context<'_>, arn: ConsumerArn, stream: u64) -> BoxFuture<'static, Failure> {
    let action = cx.action;
    cx.host.until_revoked(cx.caller, move |host, caller| {
        let arn = arn.clone();
        async move {
            let cx = Context {
                host: &host,
                broker: host.broker(),
                caller: &caller,
                action,
                is_permitted: false,
            };
            // The subscription itself reports a deleted stream or consumer.
            let Some(stream) = cx.broker.streams().get(stream) else {
                return Ok(());
            };
            let Ok(consumer) = consumers::find_by_arn(&stream, &arn) else {
                return Ok(());
            };
            let found = Some((consumer.policy.as_str(), &consumer.tags));
            check_access(&cx, PolicyTarget::Consumer, &arn, stream.account, found)?;
            encryption::check_key(&host, &caller, &stream, encryption::READ_KEY_OPERATIONS)?;
            Ok(())
        }
    })
}

/// The state of one `SubscribeToShard` event stream.
struct Subscription {
    host: Weak<Host>,
    broker: Broker,
    draining: watch::Receiver<bool>,
    /// Closed when a newer subscription for the same consumer and shard replaces this one.
    ended: watch::Receiver<()>,
    stream: Arc<Stream>,
    shard: ShardRow,
    arn: ConsumerArn,
    /// The next position to read.
    next: u64,
    protocol: Protocol,
    encryption: Encryption,
}

/// Why no more frames are sent.
enum EndReason {
    /// The subscription ended normally.
    Done,
    /// The client has stopped reading.
    Stalled,
    /// The client has disconnected.
    Disconnected,
    /// The caller could not be authorized again.
    Revoked(Failure),
}

impl Subscription {
    async fn run(mut self, sender: FrameSender, revoked: BoxFuture<'static, Failure>) {
        let mut draining = self.draining.clone();
        let mut ended = self.ended.clone();
        let end = tokio::select! {
            end = self.push(&sender) => end,
            failure = revoked => EndReason::Revoked(failure),
            () = tokio::time::sleep(SUBSCRIPTION_DURATION) => EndReason::Done,
            _ = draining.wait_for(|draining| *draining) => EndReason::Done,
            // A newer subscription for the same consumer and shard has replaced this one.
            _ = ended.changed() => EndReason::Done,
            () = sender.frames.closed() => EndReason::Disconnected,
        };
        match end {
            EndReason::Stalled => {
                debug!(consumer = %self.arn, "a SubscribeToShard consumer stopped reading events");
                sender.abort();
            }
            EndReason::Revoked(Failure::Aws(error)) if error.fault == Fault::Sender => {
                // The event stream's model has no access-denied exception, so send a generic error frame, whose headers
                // SDKs can decode.
                let headers = [
                    (":message-type", "error"),
                    (":error-code", "AccessDeniedException"),
                    (":error-message", &*error.message),
                ];
                if let Ok(frame) = event_stream::frame(&headers, &[]) {
                    let _ = send(&sender, frame).await;
                }
            }
            EndReason::Revoked(_) | EndReason::Done | EndReason::Disconnected => {}
        }
    }

    /// Sends events until the shard ends, the stream or the consumer is deleted, or the client stops reading.
    async fn push(&mut self, sender: &FrameSender) -> EndReason {
        let Ok(frame) = initial_response(self.protocol) else {
            return EndReason::Done;
        };
        if let Err(end) = send(sender, frame).await {
            return end;
        }
        loop {
            let event = match self.next_event().await {
                Ok(event) => event,
                Err(error) => {
                    if let Ok(frame) = exception(&error, self.protocol) {
                        let _ = send(sender, frame).await;
                    }
                    return EndReason::Done;
                }
            };
            let is_last = event.child_shards.is_some();
            // Encoding cannot fail, because the records of one event are far below the frame size limit.
            let Ok(frame) = event.frame(self.protocol) else {
                return EndReason::Done;
            };
            drop(event);
            if let Err(end) = send(sender, frame).await {
                return end;
            }
            if is_last {
                return EndReason::Done;
            }
        }
    }

    async fn next_event(&mut self) -> Result<SubscribeToShardEvent, KinesisError> {
        let until = Instant::now() + EVENT_INTERVAL;
        loop {
            let wait = until.saturating_duration_since(Instant::now());
            let read = self.broker.streams().await_shard(
                &self.shard,
                self.next,
                EVENT_RECORDS_MAX,
                EVENT_BYTES_MAX,
                wait,
            );
            let read = match read.await {
                Ok(read) => read,
                Err(RouteError::TierUnreadable(cause)) => {
                    let message = format!("Tiered storage error: {cause}");
                    return Err(KinesisError::new(
                        KinesisErrorKind::InternalFailure,
                        message,
                    ));
                }
                // Retry during an election or while a block is unreadable, without reporting an error to the client.
                Err(error) if Instant::now() < until => {
                    debug!(consumer = %self.arn, %error, "failed to read a shard for SubscribeToShard");
                    tokio::time::sleep(RETRY_DELAY).await;
                    continue;
                }
                Err(_) => ShardRead {
                    next: self.next,
                    ..ShardRead::default()
                },
            };
            self.check_exists().await?;
            let children = if read.at_end {
                shards::children(&self.stream, self.shard.number)
            } else {
                Vec::new()
            };
            if read.at_end
                && children.is_empty()
                && read.records.is_empty()
                && Instant::now() < until
            {
                // The child shards are not open yet, so wait before reporting the end of this shard.
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
            self.next = read.next.max(self.next);
            return Ok(self.event(read, children));
        }
    }

    fn event(
        &self,
        read: ShardRead,
        children: Vec<crate::codec::ChildShard>,
    ) -> SubscribeToShardEvent {
        let is_last = !children.is_empty();
        let last = self.next.saturating_sub(1);
        let mut number = levada_host::sequence_number(&self.shard, last);
        if read.records.is_empty() {
            number = start::number_after(number);
        }
        if let Some(host) = self.host.upgrade() {
            trace::received(&host, &self.stream, &read.records, || self.arn.to_string());
            self.record_lag(&host, read.behind_ms);
        }
        let records = read.records.into_iter();
        SubscribeToShardEvent {
            records: records
                .map(|stored| shards::record(&self.stream, &self.shard, stored, self.encryption))
                .collect(),
            continuation_sequence_number: (!is_last).then_some(number),
            millis_behind_latest: read.behind_ms,
            child_shards: is_last.then_some(children),
        }
    }

    fn record_lag(&self, host: &Host, behind_ms: u64) {
        let metric = Metric {
            account: self.stream.account,
            region: &self.stream.region,
            namespace: "AWS/Kinesis",
            name: "SubscribeToShardEvent.MillisBehindLatest",
            unit: "Milliseconds",
            dimension: ("StreamName", &self.stream.row.name),
        };
        if let Ok(metrics) = host.ports.metrics() {
            metrics.record_with(
                metric,
                &[("ConsumerName", &self.arn.name)],
                behind_ms as f64,
            );
        }
    }

    /// Fails if the stream or the consumer has been deleted.
    async fn check_exists(&mut self) -> Result<(), KinesisError> {
        let (account, region) = (self.stream.account, &self.stream.region);
        let name = &self.stream.row.name;
        // If the stream can't be looked up now, the next event checks again.
        if let Ok(found) = self.broker.streams().find(account, region, name).await {
            let found = found.filter(|found| found.row.stream == self.stream.row.stream);
            let missing_shard =
                || errors::no_such_shard(u64::from(self.shard.number), &self.stream);
            self.stream = found.ok_or_else(missing_shard)?;
        }
        consumers::find_by_arn(&self.stream, &self.arn).map(|_| ())
    }
}

async fn send(sender: &FrameSender, frame: bytes::Bytes) -> Result<(), EndReason> {
    let sent = sender
        .frames
        .send_timeout(frame, READER_STALL_TIMEOUT)
        .await;
    sent.map_err(|error| match error {
        tokio::sync::mpsc::error::SendTimeoutError::Timeout(_) => EndReason::Stalled,
        tokio::sync::mpsc::error::SendTimeoutError::Closed(_) => EndReason::Disconnected,
    })
}
