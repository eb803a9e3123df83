//! A standard queue as a list of messages.

use super::{
    Changed, Claim, Message, RankAllocator, ReceiveRequest, ReceiveResult, Settings, change,
    counts, expired_claims, expiry, next_deadline,
};

/// A standard queue.
#[derive(Debug)]
pub(crate) struct Standard {
    settings: Settings,
    messages: Vec<Message>,
    last_position: u64,
    rank_allocator: RankAllocator,
}

impl Standard {
    pub(crate) fn new(settings: Settings) -> Self {
        Self {
            settings,
            messages: Vec::new(),
            last_position: 0,
            rank_allocator: RankAllocator::default(),
        }
    }

    pub(crate) fn send(
        &mut self,
        at: u64,
        id: [u8; 16],
        group: &str,
        delay_ms: Option<u64>,
    ) -> u64 {
        let due = at + delay_ms.unwrap_or(self.settings.delay_ms);
        self.add(id, group, at, due)
    }

    /// Adds a message from another queue, without a delay. Only a dead letter retains its original send time.
    pub(crate) fn deliver(&mut self, at: u64, message: &Message, dead_letter: bool) {
        let sent_at = if dead_letter { message.sent_at } else { at };
        self.add(message.id, &message.group, sent_at, 0);
    }

    fn add(&mut self, id: [u8; 16], group: &str, sent_at: u64, due: u64) -> u64 {
        self.last_position += 1;
        self.messages.push(Message {
            position: self.last_position,
            id,
            group: group.into(),
            sent_at,
            due,
            receive_count: 0,
            first_received_at: 0,
            claim: None,
            rank: (self.last_position, 0),
        });
        self.last_position
    }

    pub(crate) fn configure(&mut self, at: u64, settings: Settings) {
        self.settings = settings;
        self.advance_time(at);
    }

    pub(crate) fn advance_time(&mut self, at: u64) {
        for position in expired_claims(&self.messages, at) {
            self.requeue_message(position);
        }
        let retention_ms = self.settings.retention_ms;
        self.messages.retain(|m| expiry(m, retention_ms) > at);
    }

    pub(crate) fn enable_requeue_at_back(&mut self) {
        self.rank_allocator.is_enabled = true;
    }

    /// Requeues a claimed message after the waiting messages or, in format 1, before all unreceived messages.
    fn requeue_message(&mut self, position: u64) {
        let rank = self
            .rank_allocator
            .next(self.last_position)
            .unwrap_or((0, 0));
        for m in self.messages.iter_mut().filter(|m| m.position == position) {
            m.claim = None;
            // A message at the receive limit goes to the front, so that the next receive dead-letters it regardless of
            // the backlog.
            m.rank = if self.settings.is_at_receive_limit(m) {
                (0, 0)
            } else {
                rank
            };
        }
    }

    /// The next message of the tenant with the fewest in-flight messages. Ties go to the lowest rank.
    fn next(&self, at: u64, not_again: &[u64]) -> Option<usize> {
        let ready =
            |m: &&Message| m.claim.is_none() && m.due <= at && !not_again.contains(&m.position);
        let head = |group: &str| {
            let of_group = self
                .messages
                .iter()
                .filter(ready)
                .filter(|m| m.group == group);
            of_group.map(|m| (m.rank, m.position)).min()
        };
        let busy = |group: &str| {
            self.messages
                .iter()
                .filter(|m| m.group == group && m.claim.is_some())
                .count()
                + self
                    .messages
                    .iter()
                    .filter(|m| m.group == group && not_again.contains(&m.position))
                    .count()
        };
        let heads = self.messages.iter().filter_map(|m| {
            let (rank, position) = head(&m.group)?;
            let rank = if rank == (0, 0) { (position, 0) } else { rank };
            Some((busy(&m.group), rank, position))
        });
        let (.., position) = heads.min()?;
        self.messages.iter().position(|m| m.position == position)
    }

    pub(crate) fn receive(&mut self, at: u64, request: ReceiveRequest) -> ReceiveResult {
        let mut got = ReceiveResult::default();
        let visibility_ms = request.visibility_ms.unwrap_or(self.settings.visibility_ms);
        // With a timeout of 0 a message is visible again, but not to this same receive.
        let mut zero_timeout = Vec::new();
        while got.claimed.len() < request.max {
            let in_flight = self.messages.iter().filter(|m| m.claim.is_some()).count();
            if in_flight + zero_timeout.len() >= self.settings.in_flight_max {
                got.over_limit = got.claimed.is_empty();
                break;
            }
            let Some(index) = self.next(at, &zero_timeout) else {
                break;
            };
            let m = &mut self.messages[index];
            if self
                .settings
                .receive_count_max
                .is_some_and(|max| m.receive_count >= max)
            {
                got.dead.push(self.messages.remove(index));
                continue;
            }
            m.receive_count += 1;
            if m.receive_count == 1 {
                m.first_received_at = at;
            }
            if visibility_ms == 0 {
                zero_timeout.push(m.position);
            } else {
                m.claim = Some(Claim {
                    received_at: at,
                    visible_at: at + visibility_ms,
                    attempt: 0,
                });
            }
            got.claimed.push(m.clone());
        }
        for position in zero_timeout {
            self.requeue_message(position);
        }
        got
    }

    /// Deletes a message. A standard queue accepts the receipt of any earlier receive.
    pub(crate) fn delete(&mut self, position: u64) {
        self.messages.retain(|m| m.position != position);
    }

    pub(crate) fn change(
        &mut self,
        at: u64,
        position: u64,
        _generation: u32,
        timeout_ms: u64,
    ) -> Changed {
        let Some(m) = self.messages.iter_mut().find(|m| m.position == position) else {
            return Changed::NotFound;
        };
        let was_claimed = m.claim.is_some();
        let changed = change(m, timeout_ms, at);
        if was_claimed && m.claim.is_none() {
            self.requeue_message(position);
        }
        changed
    }

    pub(crate) fn purge(&mut self) {
        self.messages.clear();
    }

    /// Removes a ready message for a move task.
    pub(crate) fn take(&mut self, at: u64, position: u64) -> Option<Message> {
        let ready = |m: &Message| m.position == position && m.claim.is_none() && m.due <= at;
        let index = self.messages.iter().position(ready)?;
        Some(self.messages.remove(index))
    }

    pub(crate) fn counts(&self, at: u64) -> (u64, u64, u64) {
        counts(&self.messages, at)
    }

    pub(crate) fn claimable(&self, at: u64) -> bool {
        let (ready, in_flight, _) = self.counts(at);
        ready > 0 && in_flight < self.settings.in_flight_max as u64
    }

    pub(crate) fn next_deadline(&self, at: u64) -> Option<u64> {
        next_deadline(&self.messages, at, self.settings.retention_ms)
    }

    pub(crate) fn messages(&self) -> &[Message] {
        &self.messages
    }
}
