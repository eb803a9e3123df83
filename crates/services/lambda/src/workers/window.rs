//! Tumbling windows: state that a function carries from batch to batch within a shard.
//!
//! Records are assigned by arrival time. The state is part of the checkpoint, so no record is counted twice.

use levada_worker::{ConfigSource as _, Settled, Stop};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::bounded_json;
use crate::dispatch::outcome::Outcome;
use crate::format::iso_time;
use crate::limits::WINDOW_STATE_BYTES_MAX;
use crate::workers::batch_result::BatchResult;
use crate::workers::context::MappingConfig;
use crate::workers::shard::Shard;
use crate::workers::shard_batch::{AGE_EXCEEDED, Batch, RETRIES_EXHAUSTED};
use crate::workers::stream_event::{WindowBounds, WindowContext};

/// A window stays open this much longer, for records whose timestamps come from a slower clock.
const CLOCK_SKEW_MS: u64 = 500;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Window {
    start_ms: u64,
    end_ms: u64,
    /// The state from the function's last response.
    state: Map<String, Value>,
}

impl Window {
    /// The window that contains `at_ms`. Returns `None` if `secs` is 0.
    pub(crate) fn containing(at_ms: u64, secs: u32) -> Option<Self> {
        let length_ms = u64::from(secs) * 1_000;
        let start_ms = at_ms - at_ms.checked_rem(length_ms)?;
        Some(Self {
            start_ms,
            end_ms: start_ms + length_ms,
            state: Map::new(),
        })
    }

    pub(crate) const fn has_bounds_of(&self, other: &Self) -> bool {
        self.start_ms == other.start_ms && self.end_ms == other.end_ms
    }

    /// The time at which the window can be closed.
    pub(crate) const fn closes_at_ms(&self) -> u64 {
        self.end_ms + CLOCK_SKEW_MS
    }

    /// Formats the window's start and end times. As on AWS, they have no fractional seconds.
    fn bounds(&self) -> WindowBounds {
        let format = |ms| iso_time(ms).replace(".000Z", "Z");
        WindowBounds {
            start: format(self.start_ms),
            end: format(self.end_ms),
        }
    }
}

/// The state in a function's response.
fn state_in_response(outcome: &Outcome) -> Option<Map<String, Value>> {
    let mut response = bounded_json::parse(&outcome.payload)?;
    match response.get_mut("state")?.take() {
        Value::Object(state) => Some(state),
        _ => None,
    }
}

impl Shard<'_> {
    /// Opens the batch's window, after ending the previous one.
    pub(crate) async fn enter_window(
        &self,
        config: &MappingConfig,
        batch: &Batch,
    ) -> Result<(), Stop> {
        let batch_window = batch
            .arrival_ms()
            .and_then(|ms| Window::containing(ms, config.mapping.tumbling_secs));
        let open = self.checkpoint.lock().await.progress.window.clone();
        let is_open = match (&open, &batch_window) {
            (Some(open), Some(batch_window)) => open.has_bounds_of(batch_window),
            (None, None) => true,
            _ => false,
        };
        if is_open {
            return Ok(());
        }
        if open.is_some() {
            self.end_window(false).await?;
        }
        self.checkpoint.lock().await.progress.window = batch_window;
        Ok(())
    }

    /// Returns the event members that describe the open window, if there is one.
    pub(crate) async fn window_context(&self, config: &MappingConfig) -> Option<WindowContext> {
        let window = self.checkpoint.lock().await.progress.window.clone()?;
        Some(WindowContext {
            window: window.bounds(),
            state: window.state,
            shard_id: self.id.clone(),
            event_source_arn: config.mapping.source_arn.clone(),
            is_final_invoke_for_window: false,
            is_window_terminated_early: false,
        })
    }

    /// Stores the state from a response, if a window is open.
    pub(crate) async fn update_window_state(&self, outcome: &Outcome) -> Result<(), String> {
        let mut checkpoint = self.checkpoint.lock().await;
        let Some(window) = &mut checkpoint.progress.window else {
            return Ok(());
        };
        let state = state_in_response(outcome);
        window.state =
            state.ok_or("the response has no state object, which a tumbling window requires")?;
        Ok(())
    }

    pub(crate) async fn is_window_full(&self) -> bool {
        let checkpoint = self.checkpoint.lock().await;
        checkpoint.progress.window.as_ref().is_some_and(|window| {
            serde_json::to_vec(&window.state)
                .is_ok_and(|state| state.len() > WINDOW_STATE_BYTES_MAX)
        })
    }

    /// Makes the open window's last invocation, within the mapping's retry and age limits. A window that ends early
    /// continues with an empty state.
    pub(crate) async fn end_window(&self, is_early: bool) -> Result<(), Stop> {
        let mut batch = Batch::default();
        let end_ms = self
            .checkpoint
            .lock()
            .await
            .progress
            .window
            .as_ref()
            .map_or(0, |window| window.end_ms);
        let _: Settled = loop {
            let config = self.current()?;
            let Some(worker) = self.worker(&config).await else {
                continue;
            };
            let window = self
                .window_context(&config)
                .await
                .map(|context| WindowContext {
                    is_final_invoke_for_window: !is_early,
                    is_window_terminated_early: is_early,
                    ..context
                });
            let Ok((outcome, _)) = self.invoke(&config, worker, &mut batch, window).await else {
                continue;
            };
            let reason = match BatchResult::new(outcome.as_ref(), false, []) {
                BatchResult::Failed(reason) => reason,
                _ => break Settled::confirmed(),
            };
            let mapping = &self.current()?.mapping;
            let age_secs = self.cx.broker.now_ms().saturating_sub(end_ms) / 1_000;
            let is_exhausted = batch.is_exhausted(mapping.retries_max);
            if is_exhausted
                || mapping
                    .age_max_secs
                    .is_some_and(|max| age_secs >= max.into())
            {
                self.record_failure(&config, &batch, &reason, None);
                let condition = if is_exhausted {
                    RETRIES_EXHAUSTED
                } else {
                    AGE_EXCEEDED
                };
                break self.abandon(&config, &batch, condition).await?;
            }
            self.record_failure(&config, &batch, &reason, Some(batch.pause()));
            self.watch.pause(&config, batch.pause()).await;
        };
        let mut checkpoint = self.checkpoint.lock().await;
        match &mut checkpoint.progress.window {
            Some(window) if is_early => window.state = Map::new(),
            window => *window = None,
        }
        checkpoint.store(&self.cx.broker).await
    }

    /// Ends the open window early if its state is too large.
    pub(crate) async fn end_full_window(&self) -> Result<(), Stop> {
        if self.is_window_full().await {
            self.end_window(true).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn windows_start_at_multiples_of_their_length() {
        let window = Window::containing(1_607_497_475_123, 120).unwrap();
        assert_eq!(window.bounds().start, "2020-12-09T07:04:00Z");
        assert_eq!(window.bounds().end, "2020-12-09T07:06:00Z");
        assert!(window.has_bounds_of(&Window::containing(1_607_497_440_000, 120).unwrap()));
        assert!(!window.has_bounds_of(&Window::containing(1_607_497_560_000, 120).unwrap()));
        assert_eq!(Window::containing(5, 0), None);
    }

    #[test]
    fn state_is_ignored_unless_it_is_a_json_object() {
        let state = |text: &'static str| {
            state_in_response(&Outcome {
                payload: text.as_bytes().into(),
                ..Outcome::default()
            })
        };
        assert_eq!(state(r#"{"state":{"1":2}}"#).unwrap()["1"], 2);
        for text in ["", "null", "{}", r#"{"state":null}"#, r#"{"state":[]}"#] {
            assert_eq!(state(text), None, "{text}");
        }
    }
}
