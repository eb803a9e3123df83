//! All queues of an account with what they hold, so that they can be sorted by what matters, and how fast that changes.
//!
//! The views give queues by name, a page at a time. They are put together here at most every few seconds for all who look, and
//! only while somebody does. An earlier count stays, by which it is told what comes and what goes.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use levada_admin_model::queues::{DeadLetters, Queue, QueueList};
use serde_json::json;

use crate::documents::{Refusal, Scope};
use crate::request::Who;
use crate::view::View;

/// For how long a count is good, at least.
const FRESH_MS: u64 = 4_000;
/// How much longer than it took: so that counting very many queues takes no more than a fiftieth of the time.
const FRESH_TIMES: u64 = 50;
/// For how long a count is good at most.
const FRESH_MS_MAX: u64 = 60_000;
/// How old the count is by which changes are told, at least, once there are two.
const BASIS_MS: u64 = 60_000;
/// Below this a difference says nothing about a rate.
const BASIS_MS_MIN: u64 = 3_000;
/// Queues that are looked at.
const QUEUES_MAX: usize = 20_000;
/// Accounts and regions of which counts are kept.
const KEPT_MAX: usize = 8;

/// One queue.
#[derive(Clone, Debug, Default)]
pub(crate) struct Line {
    pub(crate) name: String,
    /// What can be received; none if a part's leader did not answer, as with all figures.
    pub(crate) waiting: Option<u64>,
    pub(crate) in_flight: Option<u64>,
    pub(crate) delayed: Option<u64>,
    pub(crate) taken: Option<u64>,
    pub(crate) oldest_age_ms: Option<u64>,
    pub(crate) dead_letters: Option<DeadLetters>,
    /// Queues whose dead letters come here.
    pub(crate) sources: Vec<String>,
    pub(crate) rates: Option<Rates>,
}

/// What comes and goes in a second.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Rates {
    pub(crate) taken: f64,
    pub(crate) growth: f64,
}

/// All queues at one time.
#[derive(Debug)]
pub(crate) struct Inventory {
    pub(crate) at_ms: u64,
    pub(crate) lines: Vec<Line>,
    /// There are more queues than are looked at.
    pub(crate) has_more: bool,
    /// Until when it is good.
    fresh_until_ms: u64,
    /// From when the count is by which rates are told.
    pub(crate) basis_ms: Option<u64>,
}

/// By name: what a queue had taken, and what it held.
type Counts = HashMap<String, (u64, u64)>;

#[derive(Debug, Default)]
struct Account {
    /// Held by who counts; the others wait for that.
    turn: tokio::sync::Mutex<()>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    latest: Option<Arc<Inventory>>,
    basis: Option<(u64, Arc<Counts>)>,
    /// What becomes the basis when that is old.
    next: Option<(u64, Arc<Counts>)>,
}

/// The inventories of those who look.
#[derive(Debug, Default)]
pub(crate) struct Inventories(Mutex<Vec<(Key, Arc<Account>)>>);

/// Who looks at what: a visitor sees nothing that another one may.
type Key = (Who, Scope);

impl Inventories {
    /// All queues of the account that is looked at. If nobody answers, those that were there before.
    pub(crate) async fn of(&self, view: &View<'_>) -> Result<Arc<Inventory>, Refusal> {
        let account = self.account(view);
        let latest = |account: &Account| account.lock().latest.clone();
        let fresh = |found: &Arc<Inventory>| found.fresh_until_ms > view.now_ms;
        if let Some(found) = latest(&account).filter(fresh) {
            return Ok(found);
        }
        let _turn = account.turn.lock().await;
        let before = latest(&account);
        if let Some(found) = before.clone().filter(fresh) {
            return Ok(found);
        }
        let begun = Instant::now();
        match (count(view).await, before) {
            (Ok((lines, has_more)), _) => {
                let took_ms = u64::try_from(begun.elapsed().as_millis()).unwrap_or(u64::MAX);
                Ok(account.put(lines, has_more, view.now_ms, took_ms))
            }
            (Err(refusal), Some(before)) if refusal.is_silence() => {
                view.note_stale(before.at_ms, refusal.why);
                Ok(before)
            }
            (Err(refusal), _) => Err(refusal),
        }
    }

    /// Makes the next request read the queues again, after the user has changed them.
    pub(crate) fn invalidate(&self, view: &View<'_>) {
        self.account(view).lock().latest = None;
    }

    fn account(&self, view: &View<'_>) -> Arc<Account> {
        let key = (view.request.who.clone(), view.scope.clone());
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(at) = kept.iter().position(|(of, _)| *of == key) {
            // The one that nobody looks at any more is the first to go.
            let found = kept.remove(at);
            let account = Arc::clone(&found.1);
            kept.push(found);
            return account;
        }
        if kept.len() >= KEPT_MAX {
            kept.remove(0);
        }
        let account = Arc::<Account>::default();
        kept.push((key, Arc::clone(&account)));
        account
    }
}

impl Account {
    fn lock(&self) -> std::sync::MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn put(
        &self,
        mut lines: Vec<Line>,
        has_more: bool,
        now_ms: u64,
        took_ms: u64,
    ) -> Arc<Inventory> {
        let mut state = self.lock();
        let held =
            |line: &Line| Some((line.taken?, line.waiting? + line.in_flight? + line.delayed?));
        let counts: Counts = lines
            .iter()
            .filter_map(|line| Some((line.name.clone(), held(line)?)))
            .collect();
        let counts = (now_ms, Arc::new(counts));
        let is_old = |of: &Option<(u64, Arc<Counts>)>| {
            of.as_ref()
                .is_none_or(|(at_ms, _)| now_ms.saturating_sub(*at_ms) >= BASIS_MS)
        };
        if is_old(&state.next) {
            state.basis = state.next.replace(counts);
        }
        let basis = state.basis.clone().or_else(|| state.next.clone());
        let basis = basis.filter(|(at_ms, _)| now_ms.saturating_sub(*at_ms) >= BASIS_MS_MIN);
        if let Some((at_ms, before)) = &basis {
            let passed_s = (now_ms.saturating_sub(*at_ms)) as f64 / 1_000.0;
            for line in &mut lines {
                let (Some(now), Some(then)) = (held(line), before.get(&line.name)) else {
                    continue;
                };
                line.rates = Some(Rates {
                    taken: now.0.saturating_sub(then.0) as f64 / passed_s,
                    growth: (now.1 as f64 - then.1 as f64) / passed_s,
                });
            }
        }
        let found = Arc::new(Inventory {
            at_ms: now_ms,
            lines,
            has_more,
            fresh_until_ms: now_ms
                + took_ms
                    .saturating_mul(FRESH_TIMES)
                    .clamp(FRESH_MS, FRESH_MS_MAX),
            basis_ms: basis.map(|(at_ms, _)| at_ms),
        });
        state.latest = Some(Arc::clone(&found));
        found
    }
}

/// Asks for all queues, a page after the other.
async fn count(view: &View<'_>) -> Result<(Vec<Line>, bool), Refusal> {
    let mut lines = Vec::new();
    let mut after = None;
    loop {
        let page = view
            .ask::<QueueList>("queues/list", json!({ "after": after }))
            .await?;
        lines.extend(page.queues.iter().map(line));
        after = page.after;
        if after.is_none() || lines.len() >= QUEUES_MAX {
            break;
        }
    }
    let mut sources: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for line in &lines {
        if let Some(dead_letters) = &line.dead_letters {
            let of = sources.entry(dead_letters.queue.clone()).or_default();
            of.push(line.name.clone());
        }
    }
    for line in &mut lines {
        line.sources = sources.remove(&line.name).unwrap_or_default();
    }
    Ok((lines, after.is_some()))
}

/// A queue as the views show it.
fn line(queue: &Queue) -> Line {
    Line {
        name: queue.name.clone(),
        waiting: queue.counts.waiting,
        in_flight: queue.counts.in_flight,
        delayed: queue.counts.delayed,
        taken: queue.counts.accepted,
        oldest_age_ms: queue.counts.oldest_age_ms,
        dead_letters: queue.dead_letters.clone(),
        sources: Vec::new(),
        rates: None,
    }
}

impl Line {
    /// Everything that it holds.
    pub(crate) fn messages(&self) -> Option<u64> {
        Some(self.waiting? + self.in_flight? + self.delayed?)
    }

    pub(crate) fn growth(&self) -> f64 {
        self.rates.map_or(0.0, |rates| rates.growth)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue(waiting: u64, taken: u64) -> Vec<Line> {
        vec![Line {
            name: "orders".to_owned(),
            waiting: Some(waiting),
            in_flight: Some(0),
            delayed: Some(0),
            taken: Some(taken),
            ..Line::default()
        }]
    }

    #[test]
    fn rates_are_told_by_a_count_of_a_minute_ago() {
        let account = Account::default();
        let rates = |at_ms, waiting, taken| {
            let found = account.put(queue(waiting, taken), false, at_ms, 0);
            found.lines[0]
                .rates
                .map(|rates| (rates.taken, rates.growth))
        };
        assert_eq!(rates(100_000, 10, 100), None);
        assert_eq!(rates(110_000, 30, 130), Some((3.0, 2.0)));
        assert_eq!(rates(160_000, 40, 160), Some((1.0, 0.5)));
        // By the count of 160,000 it would be none, but that is too young.
        assert_eq!(rates(170_000, 40, 170), Some((1.0, 30.0 / 70.0)));
        assert_eq!(rates(220_000, 40, 160), Some((0.0, 0.0)));
    }
}
