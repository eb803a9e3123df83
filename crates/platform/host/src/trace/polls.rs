//! Remembers which queues and streams consumers read from, so that a trace can point out one that polls the wrong resource.
//!
//! Each ARN is hashed to a slot, and replaces the slot's previous poll. A consumer polls repeatedly, so its entry returns.

use std::sync::{Mutex, PoisonError};

use levada_types::AccountId;

use super::query::{Poll, Query};
use super::resource_filter::ResourceFilter;
use super::segment::hash;
use super::tracer::Tracer;

const SLOTS: usize = 4_096;
/// A poll replaces one of the same resource and result only after this time.
const REFRESH_MS: u64 = 1_000;
/// The polls in a response.
const RESULTS_MAX: usize = 64;

pub(super) struct Polls(Box<[Mutex<Option<Box<Poll>>>]>);

impl Default for Polls {
    fn default() -> Self {
        Self((0..SLOTS).map(|_| Mutex::default()).collect())
    }
}

impl Polls {
    pub(super) fn search(&self, query: &Query, name: &str) -> Vec<Poll> {
        let normalized_name = normalized(name);
        let is_selected = |poll: &&Poll| {
            (query.includes_other_accounts || poll.account == query.account)
                && normalized(ResourceFilter::new(&poll.resource).substring()) == normalized_name
        };
        let polls = self.0.iter().filter_map(|slot| {
            let slot = slot.lock().unwrap_or_else(PoisonError::into_inner);
            slot.as_deref().filter(is_selected).cloned()
        });
        polls.take(RESULTS_MAX).collect()
    }
}

/// Removes the differences between names that are easily confused.
fn normalized(name: &str) -> String {
    let name = name.to_ascii_lowercase();
    name.trim_end_matches(".fifo").replace(['-', '_'], "")
}

impl Tracer {
    /// Records a request to read from a resource of `owner`, if that account has tracing enabled. `error` is empty unless the
    /// request was rejected.
    pub fn record_poll(
        &self,
        owner: AccountId,
        arn: &dyn Fn() -> String,
        consumer: &dyn Fn() -> String,
        error: &str,
    ) {
        if self.enabled(owner).is_none() {
            return;
        }
        let (resource, at_ms) = (arn(), self.now_ms());
        let slot = &self.polls.0[hash(&resource) as usize % SLOTS];
        let mut slot = slot.lock().unwrap_or_else(PoisonError::into_inner);
        let is_current = slot.as_ref().is_some_and(|poll| {
            at_ms < poll.at_ms + REFRESH_MS && poll.resource == resource && poll.error == error
        });
        if !is_current {
            *slot = Some(Box::new(Poll {
                account: owner.number(),
                resource,
                consumer: consumer(),
                error: error.to_owned(),
                at_ms,
            }));
        }
    }
}
