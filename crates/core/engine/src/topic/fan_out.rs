//! Deferred fan-out: a publish is acknowledged once the message is stored, and the message is then sent to one page of
//! subscriptions at a time (ADR 91).
//!
//! One command adds a page's outbox items and advances the cursor, so each subscription gets the message exactly once.

use levada_types::Timestamp;

use super::{OutboxContext, Topic};
use crate::effects::Effects;
use crate::proto::{ContinueFanOut, PublishStatus, Published, PublishedMessage, Record};

/// Publishers are throttled once a topic partition has this many unfinished fan-outs.
pub(crate) const FAN_OUTS_MAX: usize = 10_000;

/// The progress of a stored message through its topic's subscriptions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FanOut {
    /// The message's position in the topic's log, which is pinned until the fan-out finishes.
    pub position: u64,
    /// The message has been sent to the subscriptions up to this ID.
    pub after: u64,
    /// The last subscription to send to. Those with higher IDs were created after the message was published.
    pub last: u64,
}

impl Topic {
    pub(crate) fn start_fan_out(
        &mut self,
        at: Timestamp,
        message: PublishedMessage,
        last: u64,
        effects: &mut Effects,
    ) -> Published {
        let record = Record {
            sent_at: at.as_millis(),
            message_id: message.message_id.clone(),
            payload: message.variants.into_iter().next().unwrap_or_default(),
            trace: message.trace,
            ..Record::default()
        };
        let position = self.log.append(record, at, effects);
        self.add_fan_out(FanOut {
            position,
            after: 0,
            last,
        });
        effects.add_wake(self.log.queue(), 1);
        Published {
            position,
            message_id: message.message_id,
            duplicate: false,
        }
    }

    pub(super) fn add_fan_out(&mut self, fan_out: FanOut) {
        self.log.pin(fan_out.position);
        self.fan_outs.insert(fan_out.position, fan_out);
    }

    pub(crate) fn continue_fan_out(
        &mut self,
        at: Timestamp,
        command: ContinueFanOut,
        out: &mut OutboxContext<'_>,
    ) -> PublishStatus {
        let fan_out = self.fan_outs.get_mut(&command.position);
        let Some(fan_out) = fan_out
            .filter(|fan_out| fan_out.after == command.after && command.after < command.through)
        else {
            return PublishStatus::Stale;
        };
        fan_out.after = command.through;
        if fan_out.after >= fan_out.last {
            self.fan_outs.remove(&command.position);
            self.release_pin(command.position, false, out.effects);
        }
        if let Some(message) = command
            .message
            .filter(|message| !message.destinations.is_empty())
        {
            self.append(at, message, out);
        }
        PublishStatus::Done
    }
}
