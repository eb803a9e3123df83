//! One session of AppendEntries to a follower: takes requests from openraft, sends them, and returns their
//! answers. Made by `network` for each stream that openraft opens.
//!
//! Requests are taken only while openraft polls for answers, not by a task of their own. Such a task would
//! outlive the session by a moment, and all sessions to a follower take from the same source: what the task took in
//! that moment would be missing from the next session, and the follower would never receive it.
//!
//! A session that has nothing more to send ends without an error when all of it was answered. openraft relates
//! an error to whatever it has in flight to that follower by then, which is already the next session: it would
//! restart that and ignore its answers, again and again.

mod pace;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt as _, Stream, StreamExt as _};
use levada_rpc::{StreamReceiver, StreamSender};
use openraft::OptionalSend;
use openraft::raft::{AppendEntriesRequest, StreamAppendResult};
use tokio::time::{Instant, sleep, timeout_at};

use self::pace::Pace;
pub(crate) use self::pace::Seat;
use crate::codec::LogId;
use crate::config::TypeConfig;
use crate::network::{RpcError, append_reply_from, append_to, lost, unreadable};

/// From this age on an answer is late. openraft takes an answer for one to the newest request that ends at the same entry, and
/// counts from then how long a majority has known it as the leader. One that had waited in a broken link would let a leader that
/// was replaced long ago answer from its old state. Followers wait many times as long before they elect another.
const LATE: Duration = Duration::from_millis(20);

type BoxFuture<'a, T> = futures::future::BoxFuture<'a, T>;
type BoxStream<'a, T> = futures::stream::BoxStream<'a, T>;
type Request = AppendEntriesRequest<TypeConfig>;

/// The requests and answers of one session. Only polling for answers makes progress, with sending too.
pub(crate) struct Session {
    replies: StreamReceiver,
    /// Sends the requests. `None` when there is nothing more to send.
    sending: Option<BoxFuture<'static, ()>>,
    in_flight: Arc<Mutex<InFlight>>,
}

/// What sending and answers share.
#[derive(Default)]
struct InFlight {
    /// Requests that openraft has given and that are not answered, in their order.
    given: VecDeque<Given>,
    pace: Pace,
    /// The newest commit that a request has told of.
    committed: Option<LogId>,
}

struct Given {
    at: Instant,
    /// The entry that the follower has in common with the leader when it has taken the request.
    end: Option<LogId>,
    /// Some give way to the one after them.
    is_sent: bool,
    /// It has entries that waited for a majority when it was given.
    races: bool,
}

impl InFlight {
    fn give(&mut self, request: &Request) {
        let last = request.entries.last().map(|entry| entry.log_id);
        self.committed = request.leader_commit;
        self.given.push_back(Given {
            at: Instant::now(),
            end: last.or(request.prev_log_id),
            is_sent: false,
            races: last > self.committed,
        });
    }

    /// The last one that was given is sent. Returns how long to pause after it.
    fn send(&mut self, request: &Request) -> Option<Duration> {
        if let Some(last) = self.given.back_mut() {
            last.is_sent = true;
        }
        self.pace.sent(request, Instant::now())
    }

    /// The next one that was sent is answered. Whether openraft must not see that, as it would take it for the answer to a
    /// later request, which will have its own.
    fn answer(&mut self, matched: Option<&LogId>) -> bool {
        let answered = std::iter::from_fn(|| self.given.pop_front()).find(|given| given.is_sent);
        if let Some(given) = answered.as_ref().filter(|given| given.races) {
            self.pace.answered(given.end <= self.committed);
        }
        let is_late = answered.is_some_and(|given| given.at.elapsed() >= LATE);
        let is_taken_for = |later: &Given| later.end.as_ref() <= matched;
        is_late && self.given.front().is_some_and(is_taken_for)
    }
}

fn lock(in_flight: &Mutex<InFlight>) -> std::sync::MutexGuard<'_, InFlight> {
    in_flight.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What happens next in a session.
enum Event {
    Reply(Bytes),
    /// All is sent and answered.
    Complete,
    /// Answers will be missing.
    Lost,
}

impl Session {
    /// Sends what `requests` gives to the member `target`.
    pub(crate) fn new<S>(
        requests: S,
        target: u64,
        sender: StreamSender,
        replies: StreamReceiver,
        seat: Seat,
    ) -> Self
    where
        S: Stream<Item = Request> + OptionalSend + Unpin + 'static,
    {
        let in_flight = Arc::new(Mutex::new(InFlight {
            pace: Pace::new(seat),
            ..InFlight::default()
        }));
        let sending = send_all(requests, target, sender, in_flight.clone());
        Self {
            replies,
            in_flight,
            sending: Some(sending.boxed()),
        }
    }

    /// The answers, up to and including the first that is not `Matched`.
    pub(crate) fn answers(
        self,
    ) -> BoxStream<'static, Result<StreamAppendResult<TypeConfig>, RpcError>> {
        futures::stream::unfold(Some(self), |session| async move {
            let mut session = session?;
            loop {
                return match session.next_event().await {
                    Event::Complete => None,
                    Event::Lost => Some((Err(lost()), None)),
                    Event::Reply(reply) => match append_reply_from(reply) {
                        Ok(Ok(matched)) => {
                            if lock(&session.in_flight).answer(matched.as_ref()) {
                                continue;
                            }
                            Some((Ok(Ok(matched)), Some(session)))
                        }
                        Ok(Err(refused)) => Some((Ok(Err(refused)), None)),
                        Err(error) => Some((Err(unreadable(error)), None)),
                    },
                };
            }
        })
        .boxed()
    }

    async fn next_event(&mut self) -> Event {
        let reply = loop {
            let Some(sending) = &mut self.sending else {
                if lock(&self.in_flight).given.is_empty() {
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

async fn send_all<S>(
    requests: S,
    target: u64,
    sender: StreamSender,
    in_flight: Arc<Mutex<InFlight>>,
) where
    S: Stream<Item = Request> + Unpin,
{
    // Fused, because `next_request` may see the end while it holds a request, and is then called again.
    let requests = requests.fuse();
    let mut requests = requests.inspect(|request| lock(&in_flight).give(request));
    let hold = || lock(&in_flight).pace.commit_hold();
    while let Some(request) = next_request(&mut requests, hold).await {
        // Noted first: a request that can't be sent is one without an answer.
        let pause = lock(&in_flight).send(&request);
        if sender.send(append_to(request, target)).await.is_err() {
            return;
        }
        // openraft reads the log when a request is taken: the next one has all entries that were written meanwhile.
        if let Some(pause) = pause {
            sleep(pause).await;
        }
    }
}

/// The next request to send. One that carries only the commit index is replaced by the one after it, which carries it
/// too, if that comes within `hold`.
async fn next_request<S>(requests: &mut S, hold: impl Fn() -> Option<Duration>) -> Option<Request>
where
    S: Stream<Item = Request> + Unpin,
{
    let mut request = requests.next().await?;
    let Some(hold) = request.entries.is_empty().then(hold).flatten() else {
        return Some(request);
    };
    let until = Instant::now() + hold;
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
        request_of(committed, committed..committed + entries, 0)
    }

    /// With these entries, of so many bytes each.
    pub(super) fn request_of(committed: u64, entries: Range<u64>, bytes: usize) -> Request {
        let entry = |index| Entry {
            log_id: id(index),
            payload: EntryPayload::Normal(Command {
                at: Timestamp::from_millis(0),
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

    fn busy() -> Option<Duration> {
        Some(Duration::from_millis(1))
    }

    fn committed(request: Option<Request>) -> Option<u64> {
        request.and_then(|r| r.leader_commit).map(|id| id.index)
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_answer_is_none_to_a_later_request() {
        let end = |entries: &Request| entries.entries.last().map(|entry| entry.log_id);
        let first = request(1, 1);
        let bare = Request {
            entries: Vec::new(),
            prev_log_id: end(&first),
            ..request(2, 0)
        };
        for (waits, is_held_back) in [(Duration::ZERO, false), (LATE, true)] {
            let mut in_flight = InFlight::default();
            in_flight.give(&first);
            in_flight.send(&first);
            tokio::time::advance(waits).await;
            in_flight.give(&bare);
            in_flight.send(&bare);
            assert_eq!(in_flight.answer(end(&first).as_ref()), is_held_back);
            assert!(!in_flight.answer(end(&first).as_ref()), "its own answer");
        }
        // What ends at a later entry can't be taken for answered.
        let mut in_flight = InFlight::default();
        in_flight.give(&first);
        in_flight.send(&first);
        tokio::time::advance(LATE).await;
        in_flight.give(&request(2, 1));
        in_flight.send(&request(2, 1));
        assert!(!in_flight.answer(end(&first).as_ref()));
    }

    #[tokio::test(start_paused = true)]
    async fn in_a_busy_group_a_bare_commit_gives_way_to_what_follows() {
        let follow = futures::stream::iter([request(1, 0), request(2, 1), request(3, 0)]);
        let mut requests = follow.chain(futures::stream::pending()).boxed();
        assert_eq!(committed(next_request(&mut requests, busy).await), Some(2));
        // Nothing follows: it is sent after the wait, and what comes later is not lost.
        assert_eq!(committed(next_request(&mut requests, busy).await), Some(3));
    }

    #[tokio::test(start_paused = true)]
    async fn in_a_quiet_group_it_leaves_at_once_and_at_the_end_it_is_not_lost() {
        let mut requests = futures::stream::iter([request(1, 0), request(2, 1)]);
        assert_eq!(
            committed(next_request(&mut requests, || None).await),
            Some(1)
        );
        assert_eq!(committed(next_request(&mut requests, busy).await), Some(2));
        let mut last = futures::stream::iter([request(4, 0)]);
        assert_eq!(committed(next_request(&mut last, busy).await), Some(4));
        assert_eq!(committed(next_request(&mut last, busy).await), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_trails_if_entries_are_committed_before_its_answers() {
        for is_slower in [false, true] {
            let mut in_flight = InFlight::default();
            let mut paused = false;
            for index in 1..20 {
                let entries = request_of(index - 1, index..index + 1, 8 * 1024);
                in_flight.give(&entries);
                paused |= in_flight.send(&entries).is_some();
                tokio::time::advance(Duration::from_millis(2)).await;
                if is_slower {
                    in_flight.give(&request(index, 0));
                }
                in_flight.answer(Some(&id(index)));
            }
            assert_eq!(paused, is_slower);
        }
    }
}
