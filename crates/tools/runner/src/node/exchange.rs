//! One streaming connection to a node, shared by all slots, which carries results out and events in. When it closes,
//! the node knows that the supervisor has stopped, and immediately notifies the callers that await results.
//!
//! It is used only if the node supports it. While it is closed, slots fall back to individual requests, so nothing is
//! lost.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use bytes::{Bytes, BytesMut};
use http::StatusCode;
use hyper::body::{Body, Frame};
use levada_client::{Client, Request, StreamingResponse};
use levada_types::Backoff;
use levada_wire::lambda::exchange::{Assignment, ProcessReport, Reader, write};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, interval, sleep, timeout};

use super::Nodes;
use super::requests::{Done, Event};
use crate::limits::{
    CONNECT_TIMEOUT, HEARTBEAT_INTERVAL, HEARTBEAT_TIMEOUT, OPENING_MAX, RETRY_DELAY_MAX,
    RETRY_DELAY_MIN,
};

/// Whether slots can use the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConnectionState {
    /// The connection is being opened.
    Opening,
    Open,
    Closed,
}

/// A slot's state, as the node knows it.
enum SlotState {
    /// The slot awaits an event, or the acknowledgement that it has left.
    Waiting(oneshot::Sender<Option<Event>>),
    /// The slot is running an invocation.
    Busy,
}

struct State {
    /// Encoded frames that are not sent yet.
    out: BytesMut,
    /// Wakes the request body.
    sender: Option<Waker>,
    is_open: bool,
    /// The number of connections that have been closed.
    generation: u64,
    slots: BTreeMap<u32, SlotState>,
    hosted_processes: u32,
}

/// The connection, as all slots share it.
pub(crate) struct Exchange {
    state: Mutex<State>,
    connection_state: watch::Sender<ConnectionState>,
}

/// The request body, which streams for as long as the connection is open.
struct Outgoing {
    exchange: Arc<Exchange>,
    generation: u64,
}

/// Fails the request body when dropped. That closes the socket, and keeps the body from taking its successor's frames.
struct Connection(Arc<Exchange>);

impl Drop for Connection {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.generation += 1;
        state.out.clear();
        if let Some(sender) = state.sender.take() {
            sender.wake();
        }
    }
}

impl Body for Outgoing {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, io::Error>>> {
        let mut state = self.exchange.lock();
        if state.generation != self.generation {
            return Poll::Ready(Some(Err(io::ErrorKind::ConnectionAborted.into())));
        }
        if state.out.is_empty() {
            state.sender = Some(context.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(Some(Ok(Frame::data(state.out.split().freeze()))))
    }
}

/// Counts a hosted process until it is dropped.
pub(crate) struct CountedProcess(Arc<Exchange>);

impl Drop for CountedProcess {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.hosted_processes -= 1;
        state.send_heartbeat();
    }
}

impl State {
    fn send_heartbeat(&mut self) {
        if self.is_open {
            self.enqueue(&ProcessReport {
                hosted_processes: self.hosted_processes,
                ..ProcessReport::default()
            });
        }
    }

    fn enqueue(&mut self, said: &ProcessReport) {
        write(said, &mut self.out);
        if let Some(sender) = self.sender.take() {
            sender.wake();
        }
    }
}

fn to_message(slot: u32, done: Option<&Done>) -> ProcessReport {
    let free = ProcessReport {
        process: slot,
        ..ProcessReport::default()
    };
    let Some(done) = done else {
        return free;
    };
    ProcessReport {
        // Nodes generate alphanumeric IDs.
        id: done.id.to_str().unwrap_or_default().to_owned(),
        is_error: done.is_error,
        payload: done.body.clone(),
        log: Bytes::copy_from_slice(&done.log),
        ..free
    }
}

impl Exchange {
    /// Creates an unopened exchange.
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::new(State {
                out: BytesMut::new(),
                sender: None,
                is_open: false,
                generation: 0,
                slots: BTreeMap::new(),
                hosted_processes: 0,
            }),
            connection_state: watch::Sender::new(ConnectionState::Opening),
        })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Submits a result, if any, and waits for the next event. `None` means that the connection closed, and the node
    /// may not have the result.
    pub(crate) async fn next(&self, slot: u32, done: Option<&Done>) -> Option<Event> {
        self.send_and_wait(slot, &to_message(slot, done)).await?
    }

    /// Submits a result, if any, without requesting an event. False means that the connection closed, and the node may
    /// not have it.
    pub(crate) async fn leave(&self, slot: u32, done: Option<&Done>) -> bool {
        let said = ProcessReport {
            is_leaving: true,
            ..to_message(slot, done)
        };
        self.send_and_wait(slot, &said).await.is_some()
    }

    /// Reports a new process to the node.
    pub(crate) fn count_process(self: &Arc<Self>) -> CountedProcess {
        let mut state = self.lock();
        state.hosted_processes += 1;
        state.send_heartbeat();
        CountedProcess(Arc::clone(self))
    }

    /// Records that a slot received an event through an individual request.
    pub(crate) fn mark_busy(&self, slot: u32) {
        self.lock().slots.insert(slot, SlotState::Busy);
    }

    async fn send_and_wait(&self, slot: u32, said: &ProcessReport) -> Option<Option<Event>> {
        let is_open = self.lock().is_open;
        if !is_open {
            let mut connection_state = self.connection_state.subscribe();
            let settled = connection_state
                .wait_for(|connection_state| *connection_state != ConnectionState::Opening);
            // After this timeout, an individual request is faster.
            let _ = timeout(OPENING_MAX, settled).await;
        }
        let receiver = {
            let mut state = self.lock();
            if !state.is_open {
                state.slots.remove(&slot);
                return None;
            }
            let (hand, receiver) = oneshot::channel();
            state.slots.insert(slot, SlotState::Waiting(hand));
            state.enqueue(said);
            receiver
        };
        receiver.await.ok()
    }

    /// Maintains the connection, failing over between nodes, until dropped.
    pub(crate) async fn run(self: Arc<Self>, nodes: Arc<Nodes>, call: Request) {
        let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
        let mut at = 1;
        loop {
            let opening = timeout(CONNECT_TIMEOUT, self.open(nodes.client(at), &call));
            if let Ok(Some((open, responses))) = opening.await {
                let started = Instant::now();
                self.mark_open();
                self.listen(responses).await;
                self.end();
                drop(open);
                if started.elapsed() > RETRY_DELAY_MAX {
                    backoff.reset();
                    continue;
                }
                // Back off if a node closes the connection immediately.
            } else {
                at += 1;
            }
            self.connection_state.send_replace(ConnectionState::Closed);
            sleep(backoff.next_jittered(rand::random())).await;
        }
    }

    async fn open(
        self: &Arc<Self>,
        client: &Client,
        request: &Request,
    ) -> Option<(Connection, StreamingResponse)> {
        let connection = Connection(Arc::clone(self));
        let body = Outgoing {
            exchange: Arc::clone(self),
            generation: self.lock().generation,
        };
        let response = client
            .stream(request, levada_client::Body::wrap(body))
            .await
            .ok()?;
        (response.status() == StatusCode::OK).then_some((connection, response))
    }

    /// Marks the connection as open. Busy slots are announced, or the node would consider them lost.
    fn mark_open(&self) {
        let mut state = self.lock();
        state.is_open = true;
        let at_work: Vec<u32> = state.slots.keys().copied().collect();
        for process in at_work {
            state.enqueue(&ProcessReport {
                process,
                is_busy: true,
                ..ProcessReport::default()
            });
        }
        drop(state);
        self.connection_state.send_replace(ConnectionState::Open);
    }

    fn end(&self) {
        self.connection_state.send_replace(ConnectionState::Opening);
        let mut state = self.lock();
        state.is_open = false;
        // Dropping the senders wakes the waiting slots.
        state
            .slots
            .retain(|_, slot_state| matches!(slot_state, SlotState::Busy));
    }

    async fn listen(&self, mut responses: StreamingResponse) {
        let (mut reader, mut receiver) = (Reader::default(), Instant::now());
        let mut beats = interval(HEARTBEAT_INTERVAL);
        loop {
            tokio::select! {
                chunk = responses.chunk() => {
                    let Ok(Some(data)) = chunk else {
                        return;
                    };
                    receiver = Instant::now();
                    reader.push(&data);
                    loop {
                        match reader.message::<Assignment>() {
                            Ok(Some(given)) => self.handle_event(given),
                            Ok(None) => break,
                            Err(_) => return,
                        }
                    }
                }
                _ = beats.tick() => {
                    if receiver.elapsed() > HEARTBEAT_TIMEOUT {
                        return;
                    }
                    self.lock().send_heartbeat();
                }
            }
        }
    }

    fn handle_event(&self, given: Assignment) {
        let slot = given.process;
        if slot == 0 {
            return;
        }
        let event = (!given.has_left).then(|| Event::of(given));
        let mut state = self.lock();
        let slot_state = match &event {
            Some(_) => state.slots.insert(slot, SlotState::Busy),
            None => state.slots.remove(&slot),
        };
        if let Some(SlotState::Waiting(hand)) = slot_state {
            // A slot that has stopped waiting is about to leave.
            let _ = hand.send(event.flatten());
        }
    }
}
