//! Adapts the number of messages in flight to the endpoint's health.

use levada_worker::RetryPolicy;
use tokio::time::Instant;

use crate::limits::{
    FAILING_DELAY_MAX, FAILING_DELAY_MIN, FAILURE_THRESHOLD, IN_FLIGHT_FAILING_MAX, IN_FLIGHT_MAX,
};
use levada_outbound::EndpointHealth;
use levada_outbound::Verdict;

/// An AIMD window: it is halved on each failure, and grows by one on each response. After several consecutive failures,
/// the endpoint gets one message at a time, with backoff.
#[derive(Debug)]
pub(super) struct FlowControl {
    window: usize,
    window_max: usize,
    failures_in_a_row: u32,
    not_before: Instant,
}

impl FlowControl {
    pub(super) fn new(window_max: usize, now: Instant) -> Self {
        let window_max = window_max.clamp(1, IN_FLIGHT_MAX);
        Self {
            window: window_max,
            window_max,
            failures_in_a_row: 0,
            not_before: now,
        }
    }

    pub(super) fn health(&self) -> EndpointHealth {
        if self.failures_in_a_row >= FAILURE_THRESHOLD {
            EndpointHealth::Failing
        } else {
            EndpointHealth::Healthy
        }
    }

    pub(super) fn window(&self) -> usize {
        match self.health() {
            EndpointHealth::Healthy => self.window,
            EndpointHealth::Failing => IN_FLIGHT_FAILING_MAX.min(self.window_max),
        }
    }

    /// When the current pause ends; None if there is none.
    pub(super) fn paused_until(&self, now: Instant) -> Option<Instant> {
        (self.not_before > now).then_some(self.not_before)
    }

    /// Pauses claiming until the given time.
    pub(super) fn pause(&mut self, until: Instant) {
        self.not_before = self.not_before.max(until);
    }

    pub(super) fn record(&mut self, verdict: Verdict, now: Instant) {
        match verdict {
            // A rejection of one message also shows that the endpoint is alive.
            Verdict::Delivered | Verdict::PermanentFailure => {
                self.failures_in_a_row = 0;
                self.window = (self.window + 1).min(self.window_max);
                self.not_before = now;
            }
            Verdict::Retry | Verdict::InDoubt => {
                self.failures_in_a_row = self.failures_in_a_row.saturating_add(1);
                self.window = (self.window / 2).max(1);
                if let Some(beyond) = self.failures_in_a_row.checked_sub(FAILURE_THRESHOLD) {
                    let backoff =
                        RetryPolicy::new(FAILING_DELAY_MIN, FAILING_DELAY_MAX).without_jitter();
                    self.pause(now + backoff.delay(beyond + 1));
                }
            }
            // This node is overloaded, which does not affect the endpoint's health.
            Verdict::NotTried => self.pause(now + FAILING_DELAY_MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failing_endpoint_is_limited_to_one_message_until_it_recovers() {
        let now = Instant::now();
        let mut flow_control = FlowControl::new(IN_FLIGHT_MAX, now);
        assert_eq!(flow_control.window(), IN_FLIGHT_MAX);
        flow_control.record(Verdict::Retry, now);
        assert_eq!(flow_control.window(), IN_FLIGHT_MAX / 2);
        assert_eq!(flow_control.paused_until(now), None);
        for _ in 1..FAILURE_THRESHOLD {
            flow_control.record(Verdict::Retry, now);
        }
        assert_eq!(flow_control.health(), EndpointHealth::Failing);
        assert_eq!(flow_control.window(), IN_FLIGHT_FAILING_MAX);
        assert_eq!(
            flow_control.paused_until(now),
            Some(now + FAILING_DELAY_MIN)
        );
        for _ in 0..100 {
            flow_control.record(Verdict::Retry, now);
        }
        assert_eq!(
            flow_control.paused_until(now),
            Some(now + FAILING_DELAY_MAX)
        );
        flow_control.record(Verdict::Delivered, now);
        assert_eq!(flow_control.health(), EndpointHealth::Healthy);
        assert_eq!(
            (flow_control.window(), flow_control.paused_until(now)),
            (2, None)
        );
        for _ in 0..100 {
            flow_control.record(Verdict::Delivered, now);
        }
        assert_eq!(flow_control.window(), IN_FLIGHT_MAX);
    }

    #[test]
    fn rejections_and_skipped_attempts_leave_endpoint_healthy() {
        let now = Instant::now();
        let mut flow_control = FlowControl::new(4, now);
        for _ in 0..10 {
            flow_control.record(Verdict::PermanentFailure, now);
            flow_control.record(Verdict::NotTried, now);
        }
        assert_eq!(
            (flow_control.health(), flow_control.window()),
            (EndpointHealth::Healthy, 4)
        );
        assert_eq!(
            flow_control.paused_until(now),
            Some(now + FAILING_DELAY_MAX)
        );
    }
}
