//! One AppendEntries session to a follower: takes requests from openraft, sends them, and returns the responses.
//! `network` creates a session for each stream that openraft opens.
//!
//! Requests are taken only while openraft polls for responses, not by a separate task. Such a task would briefly
//! outlive the session, and all sessions to a follower share one request source. Any request that the task took in that
//! time would be missing from the next session, and would never reach the follower.
//!
//! A session with nothing left to send ends without an error once all responses have arrived. openraft would attribute
//! an error to whatever is in flight to that follower, which by then is the next session. It would restart that session
//! and ignore its responses, repeatedly.

mod flow_control;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt as _, Stream, StreamExt as _};
use levada_rpc::{StreamReceiver, StreamSender};
use openraft::OptionalSend;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use tokio::time::{Instant, sleep, timeout_at};

pub(crate) use self::flow_control::BatchingSlot;
use self::flow_control::FlowControl;
use crate::codec::LogId;
use crate::config::TypeConfig;
use crate::network::{
    RpcError, connection_lost, decode_append_reply, encode_append, invalid_response,
};

type BoxFuture<'a, T> = futures::future::BoxFuture<'a, T>;
type BoxStream<'a, T> = futures::stream::BoxStream<'a, T>;
type Request = AppendEntriesRequest<TypeConfig>;

/// The requests and responses of one session. Both sending and receiving progress only while the responses are polled.
pub(crate) struct Session {
    replies: StreamReceiver,
    /// Sends the requests. `None` when there is nothing more to send.
    sending: Option<BoxFuture<'static, ()>>,
    in_flight: Arc<Mutex<InFlight>>,
}

/// State shared by the sending and the receiving side.
#[derive(Default)]
struct InFlight {
    /// Requests taken from openraft that have no response yet, in order.
    pending: VecDeque<PendingRequest>,
    flow: FlowControl,
    /// The leader's commit ID in the most recent request.
    committed: Option<LogId>,
}

struct PendingRequest {
    /// The last log ID that the follower has once it has accepted the request.
    end: Option<LogId>,
    /// False if the request was superseded by the next one.
    is_sent: bool,
    /// Whether the request has entries that were uncommitted when it was queued.
    awaits_quorum: bool,
}

impl InFlight {
    fn push(&mut self, request: &Request) {
        let last = request.entries.last().map(|entry| entry.log_id);
        self.committed = request.leader_commit;
        self.pending.push_back(PendingRequest {
            end: last.or(request.prev_log_id),
            is_sent: false,
            awaits_quorum: last > self.committed,
        });
    }

    /// Marks the most recently queued request as sent. Returns how long to wait before sending the next one.
    fn send(&mut self, request: &Request) -> Option<Duration> {
        if let Some(last) = self.pending.back_mut() {
            last.is_sent = true;
        }
        self.flow.record_sent(request, Instant::now())
    }

    /// Completes the oldest sent request.
    fn on_response(&mut self) {
        let completed =
            std::iter::from_fn(|| self.pending.pop_front()).find(|pending| pending.is_sent);
        if let Some(pending) = completed.filter(|pending| pending.awaits_quorum) {
            self.flow.record_response(pending.end <= self.committed);
        }
    }
}

fn lock(in_flight: &Mutex<InFlight>) -> std::sync::MutexGuard<'_, InFlight> {
    in_flight.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The next event of a session.
enum Event {
    Reply(Bytes),
    /// All requests were sent and all responses received.
    Complete,
    /// The stream broke before all responses arrived.
    Lost,
}

impl Session {
    /// Creates a session that sends `requests` to the member `target`.
    pub(crate) fn new<S>(
        requests: S,
        target: u64,
        sender: StreamSender,
        replies: StreamReceiver,
        batching_slot: BatchingSlot,
    ) -> Self
    where
        S: Stream<Item = Request> + OptionalSend + Unpin + 'static,
    {
        let in_flight = Arc::new(Mutex::new(InFlight {
            flow: FlowControl::new(batching_slot),
            ..InFlight::default()
        }));
        let sending = send_requests(requests, target, sender, in_flight.clone());
        Self {
            replies,
            in_flight,
            sending: Some(sending.boxed()),
        }
    }

    /// The responses, up to and including the first that is not `Matched`.
    pub(crate) fn responses(
        self,
    ) -> BoxStream<'static, Result<AppendResult<TypeConfig>, RpcError>> {
        futures::stream::unfold(Some(self), |session| async move {
            let mut session = session?;
            match session.next_event().await {
                Event::Complete => None,
                Event::Lost => Some((Err(connection_lost()), None)),
                Event::Reply(reply) => match decode_append_reply(reply) {
                    Ok(Ok(matched)) => {
                        lock(&session.in_flight).on_response();
                        Some((Ok(Ok(matched)), Some(session)))
                    }
                    Ok(Err(rejection)) => Some((Ok(Err(rejection)), None)),
                    Err(error) => Some((Err(invalid_response(error)), None)),
                },
            }
        })
        .boxed()
    }

    async fn next_event(&mut self) -> Event {
        let reply = loop {
            let Some(sending) = &mut self.sending else {
                if lock(&self.in_flight).pending.is_empty() {
                    return Event::Complete;
                }
                break self.replies.next().await;
            };
            tokio::select! {
                biased;
                reply = self.replies.next() => break reply,
                () = sending => self.sending = None,
            }
        };
        reply.map_or(Event::Lost, Event::Reply)
    }
}

async fn send_requests<S>(
    requests: S,
    target: u64,
    sender: StreamSender,
    in_flight: Arc<Mutex<InFlight>>,
) where
    S: Stream<Item = Request> + Unpin,
{
    // Fuse the stream, because `next_request` may reach its end, return a buffered request, and be called again.
    let requests = requests.fuse();
    let mut requests = requests.inspect(|request| lock(&in_flight).push(request));
    let linger = || lock(&in_flight).flow.commit_linger();
    while let Some(request) = next_request(&mut requests, linger).await {
        // Record the request first, so that a failed send counts as a missing response.
        let pause = lock(&in_flight).send(&request);
        if sender.send(encode_append(request, target)).await.is_err() {
            return;
        }
        // openraft reads the log when a request is taken, so the next request includes all entries written during the
        // delay.
        if let Some(pause) = pause {
            sleep(pause).await;
        }
    }
}

/// Returns the next request to send. A commit-only request is superseded by its successor, which carries the commit
/// index too, if that arrives within `linger`.
async fn next_request<S>(requests: &mut S, linger: impl Fn() -> Option<Duration>) -> Option<Request>
where
    S: Stream<Item = Request> + Unpin,
{
    let mut request = requests.next().await?;
    let Some(linger) = request.entries.is_empty().then(linger).flatten() else {
        return Some(request);
    };
    let until = Instant::now() + linger;
    while request.entries.is_empty()
        && Instant::now() < until
        && let Ok(Some(next)) = timeout_at(until, requests.next()).await
    {
        request = next;
    }
    Some(request)
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use levada_types::Timestamp;
    use openraft::EntryPayload;
    use openraft::Vote;
    use openraft::vote::RaftLeaderId as _;

    use super::*;
    use crate::codec::Entry;
    use crate::config::Command;

    fn id(index: u64) -> LogId {
        let leader = openraft::vote::leader_id_adv::CommittedLeaderId::new(1, 1);
        LogId::new(leader, index)
    }

    pub(super) fn request(committed: u64, entries: u64) -> Request {
        request_with(committed, committed..committed + entries, 0)
    }

    /// A request with the given entries, each of `bytes` bytes.
    pub(super) fn request_with(committed: u64, entries: Range<u64>, bytes: usize) -> Request {
        let entry = |index| Entry {
            log_id: id(index),
            payload: EntryPayload::Normal(Command {
                timestamp: Timestamp::from_millis(0),
                proposals: vec![vec![0; bytes].into()],
            }),
        };
        Request {
            vote: Vote::new_committed(1, 1),
            prev_log_id: None,
            entries: entries.map(entry).collect(),
            leader_commit: Some(id(committed)),
        }
    }

    fn busy_group_linger() -> Option<Duration> {
        Some(Duration::from_millis(1))
    }

    fn committed(request: Option<Request>) -> Option<u64> {
        request.and_then(|r| r.leader_commit).map(|id| id.index)
    }

    #[tokio::test(start_paused = true)]
    async fn commit_only_request_is_superseded_by_next_request_in_busy_group() {
        let follow = futures::stream::iter([request(1, 0), request(2, 1), request(3, 0)]);
        let mut requests = follow.chain(futures::stream::pending()).boxed();
        assert_eq!(
            committed(next_request(&mut requests, busy_group_linger).await),
            Some(2)
        );
        // No request follows, so the commit is sent after the linger time.
        assert_eq!(
            committed(next_request(&mut requests, busy_group_linger).await),
            Some(3)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn commit_only_request_is_sent_in_idle_group_and_at_end_of_stream() {
        let mut requests = futures::stream::iter([request(1, 0), request(2, 1)]);
        assert_eq!(
            committed(next_request(&mut requests, || None).await),
            Some(1)
        );
        assert_eq!(
            committed(next_request(&mut requests, busy_group_linger).await),
            Some(2)
        );
        let mut last = futures::stream::iter([request(4, 0)]);
        assert_eq!(
            committed(next_request(&mut last, busy_group_linger).await),
            Some(4)
        );
        assert_eq!(
            committed(next_request(&mut last, busy_group_linger).await),
            None
        );
    }

    #[tokio::test(start_paused = true)]
    async fn follower_is_batched_if_entries_commit_before_its_responses() {
        for is_slower in [false, true] {
            let mut in_flight = InFlight::default();
            let mut paused = false;
            for index in 1..20 {
                let entries = request_with(index - 1, index..index + 1, 8 * 1024);
                in_flight.push(&entries);
                paused |= in_flight.send(&entries).is_some();
                tokio::time::advance(Duration::from_millis(2)).await;
                if is_slower {
                    in_flight.push(&request(index, 0));
                }
                in_flight.on_response();
            }
            assert_eq!(paused, is_slower);
        }
    }
}
