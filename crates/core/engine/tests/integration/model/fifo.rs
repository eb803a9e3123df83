//! A FIFO queue as a list of messages.

use std::collections::BTreeMap;

use super::{
    Changed, Claim, DeliveryRank, Message, RankAllocator, ReceiveRequest, ReceiveResult, Settings,
    change, counts, expired_claims, expiry, next_deadline,
};

/// How long deduplication IDs and receive attempt IDs stay valid.
const DEDUPLICATION_WINDOW_MS: u64 = 300_000;

/// A deduplication id that was used.
#[derive(Debug)]
struct DeduplicationEntry {
    at: u64,
    deduplication: u8,
    group: String,
    position: u64,
    id: [u8; 16],
}

/// A past receive attempt.
#[derive(Debug)]
struct Attempt {
    id: u8,
    first_at: u64,
    /// The position and receive count of each message that the attempt received.
    got: Vec<(u64, u32)>,
}

/// A FIFO queue.
#[derive(Debug)]
pub(crate) struct Fifo {
    settings: Settings,
    messages: Vec<Message>,
    last_position: u64,
    used: Vec<DeduplicationEntry>,
    attempts: Vec<Attempt>,
    rank_allocator: RankAllocator,
    /// The delivery rank of each group that was received from and has no in-flight messages now.
    ranks: BTreeMap<String, DeliveryRank>,
}

impl Fifo {
    pub(crate) fn new(settings: Settings) -> Self {
        Self {
            settings,
            messages: Vec::new(),
            last_position: 0,
            used: Vec::new(),
            attempts: Vec::new(),
            rank_allocator: RankAllocator::default(),
            ranks: BTreeMap::new(),
        }
    }

    /// Returns the position and ID of the message, or of the message that it duplicates.
    pub(crate) fn send(
        &mut self,
        at: u64,
        id: [u8; 16],
        group: &str,
        deduplication: u8,
    ) -> (u64, [u8; 16], bool) {
        let by_group = self.settings.deduplicate_by_group;
        let same = |used: &&DeduplicationEntry| {
            at < used.at + DEDUPLICATION_WINDOW_MS
                && used.deduplication == deduplication
                && (!by_group || used.group == group)
        };
        if let Some(used) = self.used.iter().find(same) {
            return (used.position, used.id, true);
        }
        let position = self.add(at, id, group);
        self.used.push(DeduplicationEntry {
            at,
            deduplication,
            group: group.into(),
            position,
            id,
        });
        (position, id, false)
    }

    /// Adds a message from another queue, with the current time as its send time.
    pub(crate) fn deliver(&mut self, at: u64, message: &Message) {
        self.add(at, message.id, &message.group);
    }

    fn add(&mut self, at: u64, id: [u8; 16], group: &str) -> u64 {
        self.last_position += 1;
        if self.messages.iter().all(|m| m.group != group) {
            self.ranks.remove(group);
        }
        self.messages.push(Message {
            position: self.last_position,
            id,
            group: group.into(),
            sent_at: at,
            due: at + self.settings.delay_ms,
            receive_count: 0,
            first_received_at: 0,
            claim: None,
            rank: (self.last_position, 0),
        });
        self.last_position
    }

    pub(crate) fn configure(&mut self, at: u64, settings: Settings) {
        // A changed delay also applies to waiting messages.
        for m in &mut self.messages {
            m.due = m.sent_at + settings.delay_ms;
        }
        self.settings = settings;
        self.advance_time(at);
    }

    pub(crate) fn advance_time(&mut self, at: u64) {
        let retention_ms = self.settings.retention_ms;
        let is_old = |m: &Message| expiry(m, retention_ms) <= at;
        self.messages.retain(|m| m.claim.is_some() || !is_old(m));
        let old = self.messages.iter().filter(|m| is_old(m));
        for position in old.map(|m| m.position).collect::<Vec<_>>() {
            self.end_claim(position, true);
        }
        for position in expired_claims(&self.messages, at) {
            self.end_claim(position, false);
        }
    }

    pub(crate) fn enable_requeue_at_back(&mut self) {
        self.rank_allocator.is_enabled = true;
    }

    fn is_free(&self, group: &str) -> bool {
        let first = self.messages.iter().find(|m| m.group == group);
        first.is_some_and(|m| m.claim.is_none())
    }

    /// Ends a claim, and either removes or requeues its message. If that unblocks the group, the other groups are
    /// served first.
    fn end_claim(&mut self, position: u64, is_removed: bool) {
        let Some(index) = self.messages.iter().position(|m| m.position == position) else {
            return;
        };
        let group = self.messages[index].group.clone();
        let was_free = self.is_free(&group);
        let is_used_up = !is_removed && self.settings.is_at_receive_limit(&self.messages[index]);
        if is_removed {
            self.messages.remove(index);
        } else {
            self.messages[index].claim = None;
        }
        if !was_free && self.is_free(&group) {
            let rank = self.rank_allocator.next(self.last_position);
            match rank.filter(|_| !is_used_up) {
                Some(rank) => self.ranks.insert(group, rank),
                None => self.ranks.remove(&group),
            };
        }
    }

    /// The next message to claim: the first of its group, unless it is in flight or delayed. Messages claimed by this
    /// same receive do not block their group. Groups are served round-robin.
    fn next(&self, at: u64, taken: &[u64], group: Option<&str>) -> Option<usize> {
        let may_be_next = |m: &Message| {
            let first = self
                .messages
                .iter()
                .find(|o| o.group == m.group && !taken.contains(&o.position));
            let ours = self
                .messages
                .iter()
                .any(|o| o.group == m.group && taken.contains(&o.position));
            let allowed = group.map_or(!ours, |group| group == m.group);
            allowed && m.claim.is_none() && first == Some(m) && m.due <= at
        };
        let candidates = self.messages.iter().enumerate();
        let candidates = candidates.filter(|(_, m)| may_be_next(m));
        let rank = |m: &Message| self.ranks.get(&m.group).copied().unwrap_or(m.rank);
        Some(candidates.min_by_key(|(_, m)| rank(m))?.0)
    }

    pub(crate) fn receive(&mut self, at: u64, request: ReceiveRequest) -> ReceiveResult {
        if let Some(got) = self.retry_attempt(at, request) {
            return got;
        }
        let visibility_ms = request.visibility_ms.unwrap_or(self.settings.visibility_ms);
        let mut got = ReceiveResult::default();
        let in_flight = self.messages.iter().filter(|m| m.claim.is_some()).count();
        let max = request
            .max
            .min(self.settings.in_flight_max.saturating_sub(in_flight));
        let mut taken = Vec::new();
        let mut group: Option<String> = None;
        while got.claimed.len() < max {
            let next = self.next(at, &taken, group.as_deref());
            let Some(index) = next else {
                // This group is exhausted: continue with the next, or stop.
                if group.take().is_none() {
                    break;
                }
                continue;
            };
            let m = &mut self.messages[index];
            group = Some(m.group.clone());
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
            let visible_at = at + visibility_ms;
            m.claim = Some(Claim {
                received_at: at,
                visible_at,
                attempt: request.attempt,
            });
            taken.push(m.position);
            got.claimed.push(m.clone());
        }
        if request.attempt != 0 && !got.claimed.is_empty() {
            let what = got.claimed.iter().map(|m| (m.position, m.receive_count));
            let attempt = Attempt {
                id: request.attempt,
                first_at: at,
                got: what.collect(),
            };
            self.attempts
                .retain(|attempt| attempt.id != request.attempt);
            self.attempts.push(attempt);
        }
        self.end_zero_timeout_claims(&got, visibility_ms);
        got
    }

    /// Retries an attempt, if it is less than five minutes old and all its claims are unchanged.
    fn retry_attempt(&mut self, at: u64, request: ReceiveRequest) -> Option<ReceiveResult> {
        let same =
            |a: &&Attempt| a.id == request.attempt && at < a.first_at + DEDUPLICATION_WINDOW_MS;
        let attempt = self
            .attempts
            .iter()
            .filter(|_| request.attempt != 0)
            .find(same)?;
        let what = attempt.got.clone();
        let is_unchanged = |&(position, generation): &(u64, u32)| {
            self.messages.iter().any(|m| {
                m.position == position
                    && m.receive_count == generation
                    && m.claim
                        .is_some_and(|claim| claim.attempt == request.attempt)
            })
        };
        if !what.iter().all(is_unchanged) {
            return None;
        }
        let visibility_ms = request.visibility_ms.unwrap_or(self.settings.visibility_ms);
        let visible_at = at + visibility_ms;
        let mut got = ReceiveResult::default();
        for (position, _) in what {
            let m = self.messages.iter_mut().find(|m| m.position == position)?;
            m.claim = Some(Claim {
                received_at: at,
                visible_at,
                attempt: request.attempt,
            });
            got.claimed.push(m.clone());
        }
        self.end_zero_timeout_claims(&got, visibility_ms);
        Some(got)
    }

    /// Immediately ends claims with a visibility timeout of 0.
    fn end_zero_timeout_claims(&mut self, got: &ReceiveResult, visibility_ms: u64) {
        if visibility_ms == 0 {
            for m in &got.claimed {
                self.end_claim(m.position, false);
            }
        }
    }

    /// Returns whether the receipt is valid: it belongs to the current claim, or the message no longer exists.
    pub(crate) fn delete(&mut self, position: u64, generation: u32) -> bool {
        let Some(index) = self.messages.iter().position(|m| m.position == position) else {
            return true;
        };
        let m = &self.messages[index];
        let good = m.claim.is_some() && m.receive_count == generation;
        if good {
            self.end_claim(position, true);
        }
        good
    }

    pub(crate) fn change(
        &mut self,
        at: u64,
        position: u64,
        generation: u32,
        timeout_ms: u64,
    ) -> Changed {
        match self.messages.iter_mut().find(|m| m.position == position) {
            Some(m) if m.claim.is_some() && m.receive_count != generation => Changed::NotInFlight,
            Some(m) => {
                let before = m.claim;
                let changed = change(m, timeout_ms, at);
                if m.claim.is_none() && before.is_some() {
                    m.claim = before;
                    self.end_claim(position, false);
                }
                changed
            }
            None => Changed::NotFound,
        }
    }

    pub(crate) fn purge(&mut self) {
        self.messages.clear();
        self.ranks.clear();
        self.used.clear();
    }

    /// Removes a ready message for a move task. It must be the first message of an unblocked group.
    pub(crate) fn take(&mut self, at: u64, position: u64) -> Option<Message> {
        let index = self.messages.iter().position(|m| m.position == position)?;
        let group = self.messages[index].group.clone();
        (self.next(at, &[], Some(&group)) == Some(index)).then(|| self.messages.remove(index))
    }

    pub(crate) fn counts(&self, at: u64) -> (u64, u64, u64) {
        counts(&self.messages, at)
    }

    pub(crate) fn claimable(&self, at: u64) -> bool {
        let (_, in_flight, _) = self.counts(at);
        in_flight < self.settings.in_flight_max as u64 && self.next(at, &[], None).is_some()
    }

    pub(crate) fn next_deadline(&self, at: u64) -> Option<u64> {
        next_deadline(&self.messages, at, self.settings.retention_ms)
    }

    pub(crate) fn messages(&self) -> &[Message] {
        &self.messages
    }
}
