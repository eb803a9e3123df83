//! Naive models of queues: a list of messages and nothing else.
//!
//! Every result is computed by scanning all messages, which is slow but hard to get wrong. The engine must return the
//! same results.

mod fifo;
mod standard;

pub(crate) use fifo::Fifo;
pub(crate) use standard::Standard;

/// The maximum time that a message can stay in flight after a receive: 12 hours.
const CLAIM_MS_MAX: u64 = 12 * 3_600 * 1_000;

/// The configuration of a modelled queue.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) visibility_ms: u64,
    pub(crate) delay_ms: u64,
    pub(crate) retention_ms: u64,
    pub(crate) in_flight_max: usize,
    pub(crate) receive_count_max: Option<u32>,
    pub(crate) deduplicate_by_group: bool,
}

impl Settings {
    /// Whether another receive of the message would exceed the receive limit.
    fn is_at_receive_limit(&self, message: &Message) -> bool {
        let max = self.receive_count_max;
        max.is_some_and(|max| message.receive_count >= max)
    }
}

/// One message.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Message {
    pub(crate) position: u64,
    pub(crate) id: [u8; 16],
    pub(crate) group: String,
    pub(crate) sent_at: u64,
    /// The end of the message's delay.
    pub(crate) due: u64,
    pub(crate) receive_count: u32,
    pub(crate) first_received_at: u64,
    pub(crate) claim: Option<Claim>,
    /// Standard queues: the message's rank in the delivery order.
    pub(crate) rank: DeliveryRank,
}

/// A rank in the delivery order: the position that it follows, and a sequence number that breaks ties.
pub(crate) type DeliveryRank = (u64, u64);

/// Assigns the delivery order of requeued messages, if the partition's format puts them at the back of the queue.
#[derive(Debug, Default)]
pub(crate) struct RankAllocator {
    pub(crate) is_enabled: bool,
    last: u64,
}

impl RankAllocator {
    /// The rank of a message that becomes visible again now; `None` in format 1.
    fn next(&mut self, last_position: u64) -> Option<DeliveryRank> {
        self.last += 1;
        self.is_enabled.then_some((last_position, self.last))
    }
}

/// A claim of a message.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Claim {
    pub(crate) received_at: u64,
    pub(crate) visible_at: u64,
    /// The receive attempt that created the claim, until the claim is changed.
    pub(crate) attempt: u8,
}

/// The parameters of a receive.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReceiveRequest {
    pub(crate) max: usize,
    pub(crate) visibility_ms: Option<u64>,
    /// The receive attempt ID; 0 if there is none.
    pub(crate) attempt: u8,
}

/// The result of a receive.
#[derive(Debug, Default)]
pub(crate) struct ReceiveResult {
    pub(crate) claimed: Vec<Message>,
    pub(crate) over_limit: bool,
    pub(crate) dead: Vec<Message>,
}

/// The result of a change of visibility.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Changed {
    Done,
    NotInFlight,
    NotFound,
    TooLong,
}

/// When a message expires: `retention_ms` after the end of the second in which it was sent.
fn expiry(message: &Message, retention_ms: u64) -> u64 {
    (message.sent_at / 1_000 + 1) * 1_000 + retention_ms
}

/// The messages whose claims have ended by `at`, in the order in which they ended.
fn expired_claims(messages: &[Message], at: u64) -> Vec<u64> {
    let end = |m: &Message| Some((m.claim?.visible_at, m.position));
    let mut expired_claims: Vec<_> = messages.iter().filter_map(end).collect();
    expired_claims.retain(|(visible_at, _)| *visible_at <= at);
    expired_claims.sort_unstable();
    expired_claims
        .into_iter()
        .map(|(_, position)| position)
        .collect()
}

/// The numbers of ready, in-flight and delayed messages.
fn counts(messages: &[Message], at: u64) -> (u64, u64, u64) {
    let in_flight = messages.iter().filter(|m| m.claim.is_some()).count() as u64;
    let delayed = messages
        .iter()
        .filter(|m| m.claim.is_none() && m.due > at)
        .count() as u64;
    (
        messages.len() as u64 - in_flight - delayed,
        in_flight,
        delayed,
    )
}

/// The next time at which a claim, delay or retention ends.
fn next_deadline(messages: &[Message], at: u64, retention_ms: u64) -> Option<u64> {
    let of = |m: &Message| match m.claim {
        Some(claim) => claim.visible_at.min(expiry(m, retention_ms)),
        None if m.due > at => m.due.min(expiry(m, retention_ms)),
        None => expiry(m, retention_ms),
    };
    messages.iter().map(of).min()
}

fn change(message: &mut Message, timeout_ms: u64, at: u64) -> Changed {
    match &mut message.claim {
        None => Changed::NotInFlight,
        Some(claim) if (at - claim.received_at) / 1_000 * 1_000 + timeout_ms > CLAIM_MS_MAX => {
            Changed::TooLong
        }
        Some(_) if timeout_ms == 0 => {
            message.claim = None;
            Changed::Done
        }
        Some(claim) => {
            claim.visible_at = at + timeout_ms;
            claim.attempt = 0;
            Changed::Done
        }
    }
}
