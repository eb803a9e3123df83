//! A queue partition: its configuration, its log, and a standard or FIFO index.

use levada_types::{ResourceId, Timestamp};

use crate::command_context::{CommandContext, ReceiveResult};
use crate::effects::Effects;
use crate::fifo::FifoQueue;
use crate::format::Format;
use crate::log::Log;
use crate::proto::{
    ClaimResolution, DeleteResult, NewMessage, NewVisibility, QueueConfig, ReceiptRef, Receive,
    Record, Sent, VisibilityResult,
};
use crate::size::{Measure, StateSize, allocation};
use crate::standard::StandardQueue;
use crate::trace::ArrivalCause;
use crate::view::{Counts, MessageView, QueueView, Selection};

/// Tracks the delivery state of a standard or FIFO queue's messages. Both kinds have the same methods.
#[expect(clippy::large_enum_variant, reason = "most queues are standard")]
pub(super) enum Index {
    Standard(StandardQueue),
    Fifo(Box<FifoQueue>),
}

/// The share of a queue that is stored in this partition.
pub(super) struct Queue {
    pub(super) config: QueueConfig,
    /// A cached copy of the partition's data format, so that commands need no lookup.
    pub(super) format: Format,
    pub(super) log: Log,
    pub(super) index: Index,
    /// The queue's next deadline, such as a visibility timeout, as recorded in `Partition::due`.
    pub(super) due: Option<Timestamp>,
}

/// Dispatches a method call to the standard or FIFO index.
macro_rules! index {
    ($index:expr, $method:ident($($arg:expr),*)) => {
        match $index {
            Index::Standard(q) => q.$method($($arg),*),
            Index::Fifo(q) => q.$method($($arg),*),
        }
    };
}
pub(super) use index;

/// Calls a method of the index with a `CommandContext` built from the queue's other fields.
macro_rules! with_context {
    ($self:ident, $at:expr, $effects:expr, $method:ident($($arg:expr),*)) => {{
        let queue = ResourceId($self.config.queue);
        let context = &mut CommandContext {
            at: $at,
            format: $self.format,
            queue,
            config: &$self.config,
            log: &mut $self.log,
            effects: $effects,
        };
        index!(&mut $self.index, $method(context $(, $arg)*))
    }};
}

impl Queue {
    pub(super) fn new(config: QueueConfig, format: Format) -> Self {
        let log = Log::new(ResourceId(config.queue));
        let index = if config.fifo {
            Index::Fifo(Box::default())
        } else {
            Index::Standard(StandardQueue::default())
        };
        Self {
            config,
            format,
            log,
            index,
            due: None,
        }
    }

    pub(super) fn send(
        &mut self,
        at: Timestamp,
        effects: &mut Effects,
        message: NewMessage,
    ) -> Sent {
        with_context!(self, at, effects, send(message))
    }

    /// Adds a dead letter, or a message that was moved from `source`.
    pub(super) fn deliver(
        &mut self,
        at: Timestamp,
        effects: &mut Effects,
        mut record: Record,
        source: ResourceId,
    ) {
        let cause = match record.dead_letter_source {
            0 => ArrivalCause::Moved(source),
            _ => ArrivalCause::DeadLetter,
        };
        effects.arrivals.extend(record.start_arrival_span(
            self.log.queue(),
            self.log.next_position(),
            at,
            cause,
        ));
        with_context!(self, at, effects, deliver(record));
    }

    /// Adds a published message as if it had been sent. A FIFO queue does not deduplicate it: the topic already did, in
    /// its own five-minute window, and the transfer may have taken arbitrarily long.
    pub(super) fn add_published(
        &mut self,
        at: Timestamp,
        effects: &mut Effects,
        mut record: Record,
    ) {
        effects.arrivals.extend(record.start_arrival_span(
            self.log.queue(),
            self.log.next_position(),
            at,
            ArrivalCause::Published,
        ));
        if self.config.fifo {
            with_context!(self, at, effects, deliver(record));
            return;
        }
        let message = NewMessage {
            message_id: record.message_id,
            payload: record.payload,
            group: record.group,
            trace: record.trace,
            ..NewMessage::default()
        };
        self.send(at, effects, message);
    }

    pub(super) fn receive(
        &mut self,
        at: Timestamp,
        effects: &mut Effects,
        r: &Receive,
    ) -> ReceiveResult {
        with_context!(self, at, effects, receive(r))
    }

    pub(super) fn delete(
        &mut self,
        at: Timestamp,
        effects: &mut Effects,
        receipt: &ReceiptRef,
    ) -> DeleteResult {
        with_context!(self, at, effects, delete(receipt))
    }

    pub(super) fn change_visibility(
        &mut self,
        at: Timestamp,
        effects: &mut Effects,
        change: &NewVisibility,
    ) -> VisibilityResult {
        with_context!(self, at, effects, change_visibility(change))
    }

    pub(super) fn resolve(
        &mut self,
        at: Timestamp,
        effects: &mut Effects,
        changes: &[ClaimResolution],
    ) {
        for change in changes {
            with_context!(self, at, effects, resolve(change));
        }
        self.advance_time(at, effects);
    }

    pub(super) fn advance_time(&mut self, at: Timestamp, effects: &mut Effects) {
        with_context!(self, at, effects, advance_time());
    }

    pub(super) fn purge(&mut self, at: Timestamp, effects: &mut Effects) {
        with_context!(self, at, effects, purge());
    }

    pub(super) fn discard(
        &mut self,
        at: Timestamp,
        effects: &mut Effects,
        positions: &std::ops::Range<u64>,
    ) {
        with_context!(self, at, effects, discard(positions));
    }

    pub(super) fn take(
        &mut self,
        at: Timestamp,
        effects: &mut Effects,
        position: u64,
        generation: u32,
    ) -> bool {
        with_context!(self, at, effects, take(position, generation))
    }

    pub(super) fn remove_ready(&mut self, group: &str, position: u64) -> bool {
        index!(&mut self.index, remove_ready(group, position))
    }

    pub(super) fn next_due(&self) -> Option<Timestamp> {
        index!(&self.index, next_due(&self.config, &self.log))
    }

    pub(super) fn peek_ready(&self, max: usize) -> Vec<u64> {
        index!(&self.index, peek_ready(max))
    }

    pub(super) fn waiting(&self, from: u64, max: usize) -> Vec<MessageView> {
        index!(&self.index, waiting(from, max))
    }

    pub(super) fn select(&self, selection: Selection, from: u64, max: usize) -> Vec<MessageView> {
        match (selection, &self.index) {
            (Selection::Available, _) => self.waiting(from, max),
            (Selection::InFlight, Index::Standard(queue)) => {
                queue.in_flight(from).take(max).collect()
            }
            (Selection::InFlight, Index::Fifo(queue)) => queue.in_flight(from).take(max).collect(),
            (Selection::Delayed, Index::Standard(queue)) => queue.delayed(from, max),
            (Selection::Delayed, Index::Fifo(queue)) => {
                queue.delayed(from, max, self.config.delay_ms)
            }
            (Selection::Blocking, Index::Standard(_)) => Vec::new(),
            (Selection::Blocking, Index::Fifo(queue)) => queue
                .in_flight(from)
                .filter(|message| message.blocked_messages > 0)
                .take(max)
                .collect(),
            (Selection::All, _) => {
                let mut all = [
                    Selection::Available,
                    Selection::InFlight,
                    Selection::Delayed,
                ]
                .map(|selection| self.select(selection, from, max))
                .concat();
                all.sort_by_key(|message| message.position);
                all.truncate(max);
                all
            }
        }
    }

    pub(super) fn view(&self) -> QueueView {
        let counts: Counts = index!(&self.index, counts());
        let at_in_flight_limit = counts.in_flight >= self.config.in_flight_max;
        let oldest_ready = index!(&self.index, oldest_ready());
        QueueView {
            config_version: self.config.version,
            fifo: self.config.fifo,
            counts,
            oldest_ready_at: oldest_ready.and_then(|p| self.log.append_time_of(p)),
            accepted: self.log.appended_count(),
            at_in_flight_limit,
            claimable: !at_in_flight_limit && index!(&self.index, has_claimable()),
        }
    }
}

impl Measure for Queue {
    fn size(&self) -> StateSize {
        let Self {
            config: _,
            format: _,
            due: _,
            log,
            index,
        } = self;
        log.size()
            + match index {
                Index::Standard(queue) => queue.size(),
                Index::Fifo(queue) => {
                    queue.size() + StateSize::of_memory(allocation(size_of::<FifoQueue>()))
                }
            }
    }
}
