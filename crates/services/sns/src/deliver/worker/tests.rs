//! Tests workers with an inbox in memory, under tokio's paused clock.

use std::collections::HashMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use levada_outbound::in_doubt;
use tokio::sync::Notify;

use super::*;
use crate::codec::{RetryPolicy, SubscriptionProtocol};
use crate::deliver::schedule::{fixed_policy, schedule};
use crate::limits::{CLAIM_TIME_MIN, FAILING_DELAY_MAX, IN_DOUBT_RESEND_DELAY_MIN};

/// An inbox whose messages are numbers. It records the outcome of each.
#[derive(Default)]
struct MemoryInbox {
    state: Mutex<State>,
    changed: Notify,
    /// The number of upcoming calls that fail.
    fails: AtomicUsize,
}

#[derive(Default)]
struct State {
    /// The messages that were never claimed.
    fresh: std::ops::Range<u64>,
    /// Messages that wait to be tried again.
    waiting: Vec<(Instant, u64)>,
    attempts: HashMap<u64, u32>,
    claimed: usize,
    claimed_max: usize,
    claims: Vec<usize>,
    complete: Vec<u64>,
    given_up: Vec<(u64, GiveUp)>,
    renewed: Vec<(u64, Instant)>,
    put_back: Vec<(u64, Duration)>,
}

impl MemoryInbox {
    fn with(count: u64) -> Arc<Self> {
        let inbox = Self::default();
        inbox.state.lock().unwrap().fresh = 0..count;
        Arc::new(inbox)
    }

    fn state(&self) -> std::sync::MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn inject_failure(&self) -> Result<(), InboxError> {
        let failed = self
            .fails
            .try_update(Ordering::SeqCst, Ordering::SeqCst, |n| n.checked_sub(1));
        match failed {
            Ok(_) => Err(InboxError("no leader".to_owned())),
            Err(_) => Ok(()),
        }
    }

    fn settle(&self, with: impl FnOnce(&mut State)) -> Result<(), InboxError> {
        self.inject_failure()?;
        let mut state = self.state();
        state.claimed -= 1;
        with(&mut state);
        drop(state);
        self.changed.notify_waiters();
        Ok(())
    }

    /// Waits until the inbox state satisfies a condition.
    async fn wait_until(&self, condition: impl Fn(&State) -> bool) {
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if condition(&self.state()) {
                return;
            }
            changed.await;
        }
    }
}

impl Inbox for MemoryInbox {
    type Claim = u64;
    type Message = u64;

    async fn claim(&self, max: usize) -> ClaimResult<u64, u64> {
        self.inject_failure()?;
        loop {
            let changed = self.changed.notified();
            let next = {
                let mut state = self.state();
                let now = Instant::now();
                let mut ids: Vec<u64> = Vec::new();
                while ids.len() < max {
                    let due = state.waiting.iter().position(|(at, _)| *at <= now);
                    match due {
                        Some(at) => ids.push(state.waiting.swap_remove(at).1),
                        None => match state.fresh.next() {
                            Some(id) => ids.push(id),
                            None => break,
                        },
                    }
                }
                if !ids.is_empty() {
                    state.claimed += ids.len();
                    state.claimed_max = state.claimed_max.max(state.claimed);
                    state.claims.push(ids.len());
                    let mut claimed = Vec::new();
                    for id in ids {
                        let attempt = state.attempts.entry(id).or_default();
                        *attempt += 1;
                        claimed.push(Claimed {
                            claim: id,
                            attempt: *attempt,
                            first_claimed_at: SystemTime::now(),
                            published_at: SystemTime::now(),
                            message: id,
                        });
                    }
                    return Ok(claimed);
                }
                state.waiting.iter().map(|(at, _)| *at).min()
            };
            tokio::select! {
                () = changed => {}
                () = tokio::time::sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
            }
        }
    }

    async fn renew(&self, claim: &u64) -> Result<(), InboxError> {
        self.inject_failure()?;
        self.state().renewed.push((*claim, Instant::now()));
        Ok(())
    }

    fn revert_attempt(&self, claim: &u64) {
        *self.state().attempts.entry(*claim).or_insert(1) -= 1;
    }

    async fn complete(&self, claim: &u64, _: &Report) -> Result<(), InboxError> {
        self.settle(|state| state.complete.push(*claim))
    }

    async fn retry_later(
        &self,
        claim: &u64,
        delay: Duration,
        _: &Report,
    ) -> Result<(), InboxError> {
        self.settle(|state| {
            state.put_back.push((*claim, delay));
            state.waiting.push((Instant::now() + delay, *claim));
        })
    }

    async fn give_up(&self, claim: &u64, why: GiveUp, _: &Report) -> Result<(), InboxError> {
        self.settle(|state| state.given_up.push((*claim, why)))
    }
}

/// An endpoint with scripted responses.
struct Endpoint<F> {
    takes: Duration,
    respond: F,
    tried: Mutex<Vec<(Instant, EndpointHealth)>>,
}

fn endpoint<F>(takes: Duration, respond: F) -> Arc<Endpoint<F>> {
    Arc::new(Endpoint {
        takes,
        respond,
        tried: Mutex::default(),
    })
}

impl<F: Fn(u64, Instant) -> Report + Send + Sync + 'static> Transport for Endpoint<F> {
    type Message = u64;

    async fn deliver(&self, message: &u64, health: EndpointHealth) -> Report {
        let now = Instant::now();
        self.tried.lock().unwrap().push((now, health));
        tokio::time::sleep(self.takes).await;
        (self.respond)(*message, now)
    }
}

impl<F> Endpoint<F> {
    fn tried(&self) -> usize {
        self.tried.lock().unwrap().len()
    }
}

struct RunningWorker {
    stop: CancellationToken,
    status: Arc<DeliveryStats>,
    task: tokio::task::JoinHandle<()>,
}

impl RunningWorker {
    fn start<C: Transport<Message = u64>>(
        inbox: &Arc<MemoryInbox>,
        transport: &Arc<C>,
        settings: WorkerSettings,
    ) -> Self {
        let (stop, status) = (CancellationToken::new(), Arc::new(DeliveryStats::default()));
        let task = tokio::spawn(run(
            Arc::clone(inbox),
            Arc::clone(transport),
            settings,
            Clock::system(),
            Arc::clone(&status),
            stop.clone(),
        ));
        Self { stop, status, task }
    }

    async fn stop(self) -> crate::deliver::stats::StatsSnapshot {
        self.stop.cancel();
        self.task.await.unwrap();
        self.status.snapshot()
    }
}

fn settings() -> WorkerSettings {
    WorkerSettings::new(schedule(
        SubscriptionProtocol::Http,
        RetryPolicy::HTTP_DEFAULT,
    ))
}

/// Settings for email, whose receivers cannot detect duplicates.
fn email_settings() -> WorkerSettings {
    let protocol = SubscriptionProtocol::Email;
    WorkerSettings::new(schedule(protocol, fixed_policy(protocol)))
}

const SHORT_LATENCY: Duration = Duration::from_millis(10);

#[tokio::test(start_paused = true)]
async fn all_messages_are_delivered_within_in_flight_limit() {
    let inbox = MemoryInbox::with(1000);
    let transport = endpoint(SHORT_LATENCY, |_, _| Report::delivered(Some(200), ""));
    let running = RunningWorker::start(&inbox, &transport, settings());
    inbox.wait_until(|state| state.complete.len() == 1000).await;
    let status = running.stop().await;
    let state = inbox.state();
    assert_eq!(state.claimed_max, IN_FLIGHT_MAX);
    assert!(
        state
            .claims
            .iter()
            .all(|count| *count <= CLAIM_MESSAGES_MAX)
    );
    assert!(state.attempts.values().all(|count| *count == 1));
    assert_eq!(
        (status.delivered, status.failed, status.in_flight),
        (1000, 0, 0)
    );
    assert_eq!(status.last_error, None);
}

#[tokio::test(start_paused = true)]
async fn message_is_abandoned_after_policy_retries_are_exhausted() {
    let inbox = MemoryInbox::with(2);
    let transport = endpoint(SHORT_LATENCY, |message, _| match message {
        0 => Report::retry(Some(500), "down"),
        _ => Report::permanent_failure(Some(403), "no"),
    });
    let running = RunningWorker::start(&inbox, &transport, settings());
    inbox.wait_until(|state| state.given_up.len() == 2).await;
    let status = running.stop().await;
    let state = inbox.state();
    assert_eq!(
        state.given_up,
        [(1, GiveUp::Rejected), (0, GiveUp::Exhausted)]
    );
    assert_eq!(state.put_back, [(0, Duration::from_secs(20)); 3]);
    assert_eq!((state.attempts[&0], state.attempts[&1]), (4, 1));
    assert_eq!(
        (status.delivered, status.failed, status.given_up),
        (0, 5, 2)
    );
    let last = status.last_error.unwrap();
    assert_eq!((last.status, &*last.detail), (Some(500), "down"));
}

#[tokio::test(start_paused = true)]
async fn dead_endpoint_with_large_backlog_gets_one_attempt_per_second() {
    let inbox = MemoryInbox::with(1_000_000);
    let started = Instant::now();
    let dead_for = Duration::from_secs(600);
    let transport = endpoint(SHORT_LATENCY, move |_, now| {
        if now - started < dead_for {
            Report::retry(None, "cannot connect")
        } else {
            Report::delivered(Some(200), "")
        }
    });
    let running = RunningWorker::start(&inbox, &transport, settings());
    tokio::time::sleep(dead_for).await;
    let tried = transport.tried();
    let pauses = dead_for.as_secs() as usize / FAILING_DELAY_MAX.as_secs() as usize;
    assert!(
        tried < pauses + IN_FLIGHT_MAX + CLAIM_MESSAGES_MAX,
        "{tried}"
    );
    assert!(tried > pauses / 2, "{tried}");
    {
        let mut state = inbox.state();
        assert!(state.attempts.len() < tried + 1);
        assert!(state.claimed <= 1, "{}", state.claimed);
        state.claimed_max = 0;
    }
    let tries = transport.tried.lock().unwrap().clone();
    let late = tries
        .iter()
        .filter(|(at, _)| *at - started > Duration::from_secs(10));
    assert!(late.clone().count() > 0);
    assert!(
        late.clone()
            .all(|(_, health)| *health == EndpointHealth::Failing)
    );

    // The worker detects the endpoint's recovery within a second, and the limit rises again.
    inbox
        .wait_until(|state| state.complete.len() > 10_000)
        .await;
    running.stop().await;
    assert_eq!(inbox.state().claimed_max, IN_FLIGHT_MAX);
}

#[tokio::test(start_paused = true)]
async fn deliveries_stay_within_max_receives_per_second() {
    let inbox = MemoryInbox::with(10_000);
    let transport = endpoint(SHORT_LATENCY, |_, _| Report::delivered(Some(200), ""));
    let slow = WorkerSettings {
        receives_per_second: NonZeroU32::new(5),
        ..settings()
    };
    let running = RunningWorker::start(&inbox, &transport, slow);
    tokio::time::sleep(Duration::from_secs(20)).await;
    running.stop().await;
    let tries: Vec<Instant> = transport
        .tried
        .lock()
        .unwrap()
        .iter()
        .map(|(at, _)| *at)
        .collect();
    assert!(tries.len() > 90, "{}", tries.len());
    for window in tries.windows(7) {
        assert!(window[6] - window[0] >= Duration::from_secs(1));
    }
}

#[tokio::test(start_paused = true)]
async fn skipped_attempts_do_not_count_toward_retry_limit() {
    let inbox = MemoryInbox::with(1);
    let tries = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&tries);
    let transport = endpoint(SHORT_LATENCY, move |_, _| {
        match count.fetch_add(1, Ordering::SeqCst) {
            0..10 => Report::not_tried("busy"),
            _ => Report::delivered(Some(200), ""),
        }
    });
    let running = RunningWorker::start(&inbox, &transport, settings());
    inbox.wait_until(|state| state.complete.len() == 1).await;
    let status = running.stop().await;
    assert_eq!(
        (status.not_tried, status.failed, status.given_up),
        (10, 0, 0)
    );
    assert!(inbox.state().attempts.values().eq([&1]));
}

#[tokio::test(start_paused = true)]
async fn failed_inbox_requests_are_retried() {
    let inbox = MemoryInbox::with(20);
    inbox.fails.store(7, Ordering::SeqCst);
    let transport = endpoint(SHORT_LATENCY, |_, _| Report::delivered(Some(200), ""));
    let running = RunningWorker::start(&inbox, &transport, settings());
    inbox.wait_until(|state| state.complete.len() == 20).await;
    assert_eq!(inbox.fails.load(Ordering::SeqCst), 0);
    assert_eq!(running.stop().await.delivered, 20);
}

#[tokio::test(start_paused = true)]
async fn stop_releases_messages_still_in_flight_after_grace_period() {
    for (takes, complete, back) in [
        (SHUTDOWN_GRACE / 2, 5, 0),
        (Duration::from_secs(3600), 0, 5),
    ] {
        let inbox = MemoryInbox::with(5);
        let transport = endpoint(takes, |_, _| Report::delivered(Some(200), ""));
        let running = RunningWorker::start(&inbox, &transport, settings());
        while transport.tried() < 5 {
            tokio::task::yield_now().await;
        }
        let started = Instant::now();
        running.stop().await;
        assert!(started.elapsed() <= SHUTDOWN_GRACE);
        let state = inbox.state();
        assert_eq!(
            (state.complete.len(), state.put_back.len()),
            (complete, back)
        );
        assert!(state.put_back.iter().all(|(_, delay)| delay.is_zero()));
        assert_eq!(state.claimed, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn hanging_delivery_times_out() {
    let inbox = MemoryInbox::with(1);
    let transport = endpoint(Duration::from_secs(1_000_000), |_, _| {
        Report::delivered(Some(200), "")
    });
    let running = RunningWorker::start(&inbox, &transport, settings());
    inbox.wait_until(|state| state.given_up.len() == 1).await;
    let status = running.stop().await;
    assert_eq!((status.failed, status.given_up), (4, 1));
    assert_eq!(transport.tried(), 4);
}

/// A claim does not expire during a long attempt, even if one renewal fails.
#[tokio::test(start_paused = true)]
async fn claim_is_renewed_while_delivery_is_in_flight() {
    let inbox = MemoryInbox::with(1);
    let ten_minutes = Duration::from_secs(600);
    let transport = endpoint(ten_minutes, |_, _| Report::delivered(Some(250), ""));
    let started = Instant::now();
    let running = RunningWorker::start(&inbox, &transport, email_settings());
    while transport.tried() == 0 {
        tokio::task::yield_now().await;
    }
    inbox.fails.store(1, Ordering::SeqCst);
    inbox.wait_until(|state| state.complete.len() == 1).await;
    let ended = Instant::now();
    running.stop().await;
    let mut claimed_until = started + CLAIM_TIME_MIN;
    for (_, at) in &inbox.state().renewed {
        assert!(*at < claimed_until);
        claimed_until = *at + CLAIM_TIME_MIN;
    }
    assert!(ended < claimed_until);
    assert_eq!(transport.tried(), 1);
}

/// Accepts messages and never responds.
struct UnresponsiveEndpoint;

impl Transport for UnresponsiveEndpoint {
    type Message = u64;

    async fn deliver(&self, message: &u64, _: EndpointHealth) -> Report {
        if *message == 0 {
            // This attempt is still connecting, so it is not in doubt.
            return std::future::pending().await;
        }
        in_doubt::mark_sending();
        std::future::pending().await
    }
}

#[tokio::test(start_paused = true)]
async fn stop_delays_resend_of_in_doubt_messages() {
    let inbox = MemoryInbox::with(2);
    let running = RunningWorker::start(&inbox, &Arc::new(UnresponsiveEndpoint), email_settings());
    inbox.wait_until(|_| true).await;
    while inbox.state().claimed < 2 {
        tokio::task::yield_now().await;
    }
    running.stop().await;
    let mut back = inbox.state().put_back.clone();
    back.sort();
    assert_eq!(back, [(0, Duration::ZERO), (1, IN_DOUBT_RESEND_DELAY_MIN)]);
}

#[tokio::test(start_paused = true)]
async fn retry_after_pauses_all_deliveries() {
    let inbox = MemoryInbox::with(100);
    let minute = Duration::from_secs(60);
    let started = Instant::now();
    let transport = endpoint(SHORT_LATENCY, move |_, now| {
        if now - started < minute {
            Report::retry(Some(429), "too many").with_wait(Some(minute))
        } else {
            Report::delivered(Some(200), "")
        }
    });
    let running = RunningWorker::start(&inbox, &transport, settings());
    inbox.wait_until(|state| state.complete.len() == 100).await;
    running.stop().await;
    let tried = transport.tried.lock().unwrap().clone();
    let early = tried.iter().filter(|(at, _)| *at - started < minute);
    // At most the attempts that were in flight when the endpoint returned `Retry-After`.
    assert!(early.count() <= IN_FLIGHT_MAX);
}

#[tokio::test(start_paused = true)]
async fn stop_ends_idle_worker() {
    let inbox = MemoryInbox::with(0);
    let transport = endpoint(SHORT_LATENCY, |_, _| Report::delivered(Some(200), ""));
    let running = RunningWorker::start(&inbox, &transport, settings());
    tokio::time::sleep(Duration::from_secs(3600)).await;
    running.stop().await;
    assert_eq!(transport.tried(), 0);
}

#[tokio::test(start_paused = true)]
async fn panicking_attempt_does_not_stop_worker() {
    let inbox = MemoryInbox::with(10);
    let transport = endpoint(SHORT_LATENCY, |message, _| {
        assert_ne!(message, 3, "for the test");
        Report::delivered(Some(200), "")
    });
    let running = RunningWorker::start(&inbox, &transport, settings());
    inbox.wait_until(|state| state.complete.len() == 9).await;
    assert_eq!(running.stop().await.in_flight, 0);
}
