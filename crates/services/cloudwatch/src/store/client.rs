//! Any node's handle to the time series store. It forwards requests to the owner.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_broker::{Broker, DropReason, OwnerKind, RouteError};
use prost::Message as _;
use thiserror::Error;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limits::{
    BATCH_POINTS_MAX, BUFFERED_POINTS_MAX, MINUTE_MS, READER_WAIT_MAX, READERS_MAX,
    REPLY_BYTES_MAX, RPC_TIMEOUT, SERIES_MAX,
};
use crate::point::Point;
use crate::series::Series;
use crate::store::owner::Owner;
use crate::store::rpc::{
    self, Add, Limit, List, Query, QueryResult, Read, Reply, Request, SeriesName, SeriesPoint,
    TOO_MANY_POINTS, error_reply, too_large,
};

/// The key that determines which node owns the store.
const OWNER_KEY: &str = "metrics";

/// Buffered points by minute and series.
type Pending = BTreeMap<(u64, Series), Point>;

/// A read of one series over a half-open range of epoch milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RangeQuery {
    pub(crate) series: Series,
    pub(crate) from_ms: u64,
    pub(crate) to_ms: u64,
    /// The aggregation period: a multiple or a divisor of 60.
    pub(crate) period_secs: u32,
}

/// A datum of `PutMetricData`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Sample {
    pub(crate) series: Series,
    pub(crate) at_ms: u64,
    pub(crate) point: Point,
    pub(crate) is_high_resolution: bool,
}

#[derive(Debug, Error)]
pub(crate) enum PutError {
    #[error(transparent)]
    Route(#[from] RouteError),
    #[error(
        "The account has reached its limit of metrics, which is {SERIES_MAX} or less, or its size limit for metric names and dimensions. Use fewer distinct dimensions."
    )]
    TooManyMetrics,
}

/// Why a query failed.
#[derive(Debug, Error)]
pub enum QueryError {
    /// The query is invalid or exceeds a limit.
    #[error("{0}")]
    Invalid(String),
    /// The owner is unavailable.
    #[error(transparent)]
    Route(#[from] RouteError),
}

/// A handle to the store. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Metrics {
    pub(crate) broker: Broker,
    pending: Arc<Mutex<Pending>>,
    owner: Arc<Owner>,
    readers: Arc<Semaphore>,
    /// The read permit. Set in the handle that [`Self::reader`] returns, and in its clones.
    _permit: Option<Arc<OwnedSemaphorePermit>>,
    may_be_incomplete: Arc<AtomicBool>,
}

impl Metrics {
    /// Creates the handle, and registers the handler for other nodes' requests.
    pub(crate) fn new(broker: Broker) -> Self {
        let owner = Arc::new(Owner::new(broker.clone()));
        let readers = Arc::new(Semaphore::new(READERS_MAX));
        let metrics = Self {
            broker: broker.clone(),
            pending: Arc::default(),
            owner: Arc::clone(&owner),
            readers: Arc::clone(&readers),
            _permit: None,
            may_be_incomplete: Arc::default(),
        };
        // Weak, because the owner holds the broker, which holds this handler.
        let owner = Arc::downgrade(&owner);
        let handler = Arc::new(move |body| -> BoxFuture<'static, Bytes> {
            let (owner, readers) = (owner.upgrade(), Arc::clone(&readers));
            Box::pin(async move {
                let reply = match (owner, Request::decode(body)) {
                    (Some(owner), Ok(request)) => handle_peer(&owner, &readers, request).await,
                    _ => error_reply(
                        "the node that stores the metrics is shutting down or could not decode the request",
                    ),
                };
                reply.encode_to_vec().into()
            })
        });
        broker
            .peers()
            .set_owner_handler(OwnerKind::Metrics, handler);
        metrics
    }

    /// Returns a handle that holds a read permit. The permits bound the memory of concurrent requests.
    ///
    /// # Errors
    /// [`RouteError::Overloaded`] if no permit became available in time.
    pub(crate) async fn reader(&self) -> Result<Self, RouteError> {
        let permit = acquire(&self.readers).await?;
        Ok(Self {
            _permit: Some(Arc::new(permit)),
            ..self.clone()
        })
    }

    /// A handle that tracks [`Self::may_be_incomplete`] for its own reads.
    pub(crate) fn with_completeness_tracking(&self) -> Self {
        Self {
            may_be_incomplete: Arc::default(),
            ..self.clone()
        }
    }

    /// Whether a read may have lacked a metric because its account is at the series limit.
    pub(crate) fn may_be_incomplete(&self) -> bool {
        self.may_be_incomplete.load(Ordering::Relaxed)
    }

    pub(crate) fn is_owner(&self) -> bool {
        self.broker
            .queues()
            .is_leader_of(self.broker.peers().owner_partition(OWNER_KEY))
    }

    pub(crate) async fn becomes_owner(&self, within: Duration) -> bool {
        let leading = self
            .broker
            .queues()
            .wait_until_leader(self.broker.peers().owner_partition(OWNER_KEY));
        tokio::time::timeout(within, leading).await.is_ok()
    }

    /// Returns once the samples are durable on a majority. After a routing error they may or may not be stored.
    /// At the series limit, an atomic write fails. Any other returns the number of samples that it omitted.
    pub(crate) async fn put(
        &self,
        samples: Vec<Sample>,
        is_atomic: bool,
    ) -> Result<usize, PutError> {
        let points = samples.into_iter().map(|item| {
            let second = u32::try_from(item.at_ms % MINUTE_MS / 1_000).ok();
            SeriesPoint {
                series: Some((&item.series).into()),
                minute: item.at_ms / MINUTE_MS,
                point: Some(item.point),
                second: second.filter(|_| item.is_high_resolution),
            }
        });
        let add = rpc::Operation::Add(Add {
            points: points.collect(),
            is_atomic,
        });
        let reply = self.call(add).await?;
        match reply.exceeded {
            None => Ok(reply.omitted as usize),
            Some(limit) if limit == i32::from(Limit::Series) => Err(PutError::TooManyMetrics),
            Some(_) => Err(RouteError::Overloaded.into()),
        }
    }

    /// Buffers a point of a built-in metric until the next flush.
    pub(crate) fn record(&self, series: &Series, at_ms: u64, point: &Point) {
        let mut pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (at_ms / MINUTE_MS, series.clone());
        match pending.get_mut(&key) {
            Some(existing) => existing.merge(point),
            None => {
                pending.insert(key, point.clone());
                if pending.len() > BUFFERED_POINTS_MAX {
                    pending.pop_first();
                    self.broker
                        .count_dropped("cloudwatch", "metrics", DropReason::Overflow, 1);
                }
            }
        }
    }

    /// Flushes a large buffer early. With many queues, one minute has more points than the buffer holds.
    pub(crate) async fn flush_if_large(&self) {
        let waiting = self
            .pending
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .len();
        if waiting >= BATCH_POINTS_MAX {
            // The flush at the end of the sampling pass retries and reports errors.
            drop(self.flush().await);
        }
    }

    /// Sends buffered points to the owner. After an error they stay buffered.
    pub(crate) async fn flush(&self) -> Result<(), RouteError> {
        loop {
            let batch: Vec<((u64, Series), Point)> = {
                let mut pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
                let count = pending.len().min(BATCH_POINTS_MAX);
                (0..count).filter_map(|_| pending.pop_first()).collect()
            };
            if batch.is_empty() {
                return Ok(());
            }
            let points = batch.iter().map(|((minute, series), point)| SeriesPoint {
                series: Some(series.into()),
                minute: *minute,
                point: Some(point.clone()),
                second: None,
            });
            let add = rpc::Operation::Add(Add {
                points: points.collect(),
                is_atomic: false,
            });
            let error = match self.call(add).await {
                Ok(reply) if reply.exceeded.is_none() => None,
                Ok(_) => Some(RouteError::Overloaded),
                Err(error) => Some(error),
            };
            if let Some(error) = error {
                for ((minute, series), point) in batch {
                    self.record(&series, minute * MINUTE_MS, &point);
                }
                return Err(error);
            }
        }
    }

    /// The series with recent data that `list` selects, sorted.
    pub(crate) async fn list(&self, list: List) -> Result<Vec<Series>, RouteError> {
        let reply = self.call(rpc::Operation::List(list)).await?;
        Ok(reply.listed.into_iter().map(Series::from).collect())
    }

    /// For each query, the start time and point of each period that has data, oldest first.
    pub(crate) async fn read(
        &self,
        ranges: Vec<RangeQuery>,
    ) -> Result<Vec<Vec<(u64, Point)>>, QueryError> {
        let queries = ranges.iter().map(|item| Query {
            series: Some(SeriesName::from(&item.series)),
            from_ms: item.from_ms,
            to_ms: item.to_ms,
            period_secs: item.period_secs,
            aligns_to_start: true,
        });
        let read = Read {
            queries: queries.collect(),
        };
        let reply = self.call(rpc::Operation::Read(read)).await?;
        if reply.is_too_large {
            return Err(QueryError::Invalid(TOO_MANY_POINTS.to_owned()));
        }
        self.may_be_incomplete
            .fetch_or(reply.may_be_incomplete, Ordering::Relaxed);
        let pairs = |result: QueryResult| result.begins_ms.into_iter().zip(result.points).collect();
        Ok(reply.results.into_iter().map(pairs).collect())
    }

    async fn call(&self, operation: rpc::Operation) -> Result<Reply, RouteError> {
        let request = Request {
            operation: Some(operation),
        };
        let reply = if self.is_owner() {
            self.owner.handle(request).await
        } else {
            let owner = self.broker.peers().owner_partition(OWNER_KEY);
            let body = request.encode_to_vec().into();
            let reply =
                self.broker
                    .peers()
                    .call_owner(OwnerKind::Metrics, owner, body, RPC_TIMEOUT);
            Reply::decode(reply.await?)
                .map_err(|error| RouteError::Unreadable(error.to_string()))?
        };
        match reply.error {
            None => Ok(reply),
            Some(_) if reply.is_too_large => Ok(reply),
            Some(reason) => {
                tracing::debug!(reason, "the node that stores the metrics returned an error");
                Err(RouteError::Unavailable)
            }
        }
    }

    /// Frees the owner's memory after another node has taken over.
    pub(crate) fn unload(&self) {
        self.owner.unload();
    }

    pub(crate) async fn compact(&self, now_ms: u64) -> Result<(), RouteError> {
        self.owner.compact(now_ms).await
    }

    pub(crate) async fn claim_minute(&self, minute: u64) -> Result<bool, RouteError> {
        self.owner.claim_minute(minute).await
    }

    pub(crate) async fn mark_sampled(&self, minute: u64) -> Result<(), RouteError> {
        self.owner.mark_sampled(minute).await
    }
}

async fn acquire(readers: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit, RouteError> {
    match tokio::time::timeout(READER_WAIT_MAX, Arc::clone(readers).acquire_owned()).await {
        Ok(Ok(permit)) => Ok(permit),
        _ => Err(RouteError::Overloaded),
    }
}

/// Serves another node. Its reads count against this node's readers.
async fn handle_peer(owner: &Arc<Owner>, readers: &Arc<Semaphore>, request: Request) -> Reply {
    if matches!(request.operation, Some(rpc::Operation::Add(_))) {
        return owner.handle(request).await;
    }
    let _permit = match acquire(readers).await {
        Ok(permit) => permit,
        Err(error) => return error_reply(error),
    };
    let reply = owner.handle(request).await;
    if !reply.results.is_empty() && reply.encoded_len() > REPLY_BYTES_MAX {
        return too_large();
    }
    reply
}
