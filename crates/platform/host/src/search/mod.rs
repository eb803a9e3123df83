//! Searches stored messages in short steps.
//!
//! The client holds the cursor, so a search has no state on a node and is cancelled by not requesting the next step.

mod field;
mod matcher;

use levada_admin_model::search::{Match, SearchStep};

pub use self::matcher::Matcher;
use crate::admin::{Request, ViewError};

/// A step starts no further read after this time, so that clients can show progress.
const STEP_MS: u64 = 250;
/// The largest number of matches in one step.
const MATCHES_MAX: usize = 100;

/// One step of a search. It visits partitions or shards in ascending order.
#[derive(Debug)]
pub struct Search {
    /// The search condition.
    pub matcher: Matcher,
    /// The results so far.
    pub step: SearchStep,
    /// The partition and position of the next message.
    cursor: (u32, u64),
    matches_max: usize,
    scanned_max: u64,
    deadline_ms: u64,
}

impl Search {
    /// Starts a step at the request's cursor.
    ///
    /// # Errors
    /// The condition, the cursor or a limit is invalid.
    pub fn new(request: &Request, now_ms: u64) -> Result<Self, ViewError> {
        let cursor = match request.after.as_deref() {
            None => (0, 1),
            Some(text) => parse_cursor(text).ok_or_else(|| {
                ViewError::Malformed(
                    "invalid search cursor: use the cursor from the previous response".to_owned(),
                )
            })?,
        };
        let matches_max = request.count.unwrap_or(MATCHES_MAX);
        if !(1..=MATCHES_MAX).contains(&matches_max) || request.limit == Some(0) {
            return Err(ViewError::Malformed(format!(
                "count must be 1 to {MATCHES_MAX}, and limit must be at least 1"
            )));
        }
        Ok(Self {
            matcher: Matcher::new(&request.text, &request.field).map_err(ViewError::Malformed)?,
            step: SearchStep::default(),
            cursor,
            matches_max,
            scanned_max: request.limit.unwrap_or(u64::MAX),
            deadline_ms: now_ms + STEP_MS,
        })
    }

    /// The next position to read in a partition, or None if the search has passed that partition.
    pub fn position_in(&mut self, partition: u32) -> Option<u64> {
        self.cursor = self.cursor.max((partition, 1));
        (self.cursor.0 == partition).then_some(self.cursor.1)
    }

    /// Records that a message was examined.
    pub fn advance(&mut self, position: u64, found: Option<Match>) {
        self.cursor.1 = position + 1;
        self.step.scanned += 1;
        self.step.matches.extend(found);
    }

    /// Whether the step has reached its limit of matches or of examined messages.
    pub fn is_full(&self) -> bool {
        self.step.matches.len() >= self.matches_max || self.step.scanned >= self.scanned_max
    }

    /// Whether the step has made progress and used up its time.
    pub fn is_overdue(&self, now_ms: u64) -> bool {
        self.step.scanned > 0 && now_ms >= self.deadline_ms
    }

    /// Ends the step with a cursor for the next one.
    pub fn pause(self) -> SearchStep {
        let (partition, position) = self.cursor;
        SearchStep {
            after: Some(format!("{partition}:{position}")),
            ..self.step
        }
    }
}

fn parse_cursor(text: &str) -> Option<(u32, u64)> {
    let (partition, position) = text.split_once(':')?;
    Some((partition.parse().ok()?, position.parse().ok()?))
}
