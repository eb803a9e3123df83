//! The retry policy of failed deliveries, and the delay before each attempt.
//!
//! Retries have four phases, each of which may be empty: no delay, minimum delay, backoff from the minimum to the
//! maximum, and maximum delay. AWS documents the phases and names the backoff functions, but gives no formulas. The
//! ones here start at the minimum delay, end at the maximum, and never decrease.

/// How the delay grows in the backoff phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum BackoffFunction {
    /// The increment is constant.
    #[default]
    Linear,
    /// The increment grows linearly: 1, 2, 3 units.
    Arithmetic,
    /// The increment doubles: 1, 2, 4 units.
    Geometric,
    /// The delay is multiplied by a constant factor.
    Exponential,
}

impl BackoffFunction {
    /// All backoff functions.
    pub const ALL: &[Self] = &[
        Self::Linear,
        Self::Arithmetic,
        Self::Geometric,
        Self::Exponential,
    ];

    /// The name in a policy.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Linear => "linear",
            Self::Arithmetic => "arithmetic",
            Self::Geometric => "geometric",
            Self::Exponential => "exponential",
        }
    }

    /// Parses the name that is used in a policy.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|f| f.as_str() == name)
    }

    /// Returns the delay in seconds for `step` in `0..=last`, growing from `min` to `max`.
    fn delay_secs(self, min: f64, max: f64, step: u32, last: u32) -> f64 {
        let (i, n) = (f64::from(step), f64::from(last));
        let between = |share: f64| min + (max - min) * share;
        match self {
            _ if step == 0 => min,
            _ if step >= last => max,
            Self::Linear => between(i / n),
            Self::Arithmetic => between(i * (i + 1.0) / (n * (n + 1.0))),
            // (2^i - 1) / (2^n - 1), written so that neither power overflows.
            Self::Geometric => between(((i - n).exp2() - (-n).exp2()) / (1.0 - (-n).exp2())),
            Self::Exponential => min * (max / min).powf(i / n),
        }
    }
}

/// How often and when a failed delivery is retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetryPolicy {
    /// The minimum delay in seconds, at least 1.
    pub min_delay_target_secs: u32,
    /// The maximum delay in seconds, not less than the minimum.
    pub max_delay_target_secs: u32,
    /// The total number of retries in all four phases.
    pub num_retries: u32,
    /// The number of retries with the maximum delay.
    pub num_max_delay_retries: u32,
    /// The number of immediate retries.
    pub num_no_delay_retries: u32,
    /// The number of retries with the minimum delay.
    pub num_min_delay_retries: u32,
    /// How the delay grows from the minimum to the maximum.
    pub backoff_function: BackoffFunction,
}

impl RetryPolicy {
    /// The default for HTTP endpoints.
    pub const HTTP_DEFAULT: Self = Self {
        min_delay_target_secs: 20,
        max_delay_target_secs: 20,
        num_retries: 3,
        num_max_delay_retries: 0,
        num_no_delay_retries: 0,
        num_min_delay_retries: 0,
        backoff_function: BackoffFunction::Linear,
    };

    /// The documented policy for AWS-managed endpoints (SQS, Lambda, Firehose): 100,015 retries over 23 days.
    pub const AWS_MANAGED: Self = Self {
        min_delay_target_secs: 1,
        max_delay_target_secs: 20,
        num_retries: 100_015,
        num_max_delay_retries: 100_000,
        num_no_delay_retries: 3,
        num_min_delay_retries: 2,
        backoff_function: BackoffFunction::Exponential,
    };

    /// The documented policy for customer-managed endpoints (email, SMS, mobile push): 50 attempts over 6 hours.
    pub const CUSTOMER_MANAGED: Self = Self {
        min_delay_target_secs: 10,
        max_delay_target_secs: 600,
        num_retries: 50,
        num_max_delay_retries: 38,
        num_no_delay_retries: 0,
        num_min_delay_retries: 2,
        backoff_function: BackoffFunction::Exponential,
    };

    /// Returns the delay between attempts `attempt - 1` and `attempt`, in milliseconds. Attempt 1 has no delay. Returns
    /// `None` after the last attempt.
    pub fn delay_before_attempt_ms(&self, attempt: u32) -> Option<u64> {
        let Some(retry) = attempt.checked_sub(2) else {
            return Some(0);
        };
        if retry >= self.num_retries {
            return None;
        }
        let (min, max) = (self.min_delay_target_secs, self.max_delay_target_secs);
        let after_none = self.num_no_delay_retries;
        let after_min = after_none.saturating_add(self.num_min_delay_retries);
        let before_max = self.num_retries.saturating_sub(self.num_max_delay_retries);
        let secs = if retry < after_none {
            0.0
        } else if retry < after_min {
            f64::from(min)
        } else if retry < before_max {
            let last = before_max - after_min - 1;
            let function = self.backoff_function;
            function.delay_secs(f64::from(min), f64::from(max), retry - after_min, last)
        } else {
            f64::from(max)
        };
        Some((secs * 1000.0).round() as u64)
    }

    /// The sum of all delays, in milliseconds.
    pub fn total_delay_ms(&self) -> u64 {
        (2..)
            .map_while(|attempt| self.delay_before_attempt_ms(attempt))
            .sum()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn delays(policy: &RetryPolicy) -> Vec<u64> {
        (2..)
            .map_while(|n| policy.delay_before_attempt_ms(n))
            .collect()
    }

    fn policy_with(backoff_function: BackoffFunction) -> RetryPolicy {
        RetryPolicy {
            min_delay_target_secs: 1,
            max_delay_target_secs: 16,
            num_retries: 10,
            num_max_delay_retries: 2,
            num_no_delay_retries: 1,
            num_min_delay_retries: 2,
            backoff_function,
        }
    }

    #[test]
    fn default_policy_retries_three_times_after_twenty_seconds() {
        assert_eq!(delays(&RetryPolicy::HTTP_DEFAULT), [20_000; 3]);
        assert_eq!(
            RetryPolicy::HTTP_DEFAULT.delay_before_attempt_ms(1),
            Some(0)
        );
        assert_eq!(
            RetryPolicy::HTTP_DEFAULT.delay_before_attempt_ms(0),
            Some(0)
        );
        assert_eq!(RetryPolicy::HTTP_DEFAULT.delay_before_attempt_ms(5), None);
    }

    #[test]
    fn backoff_functions_grow_from_minimum_to_maximum_delay() {
        for (function, backoff_retries) in [
            (BackoffFunction::Linear, [1000, 4750, 8500, 12_250, 16_000]),
            (
                BackoffFunction::Arithmetic,
                [1000, 2500, 5500, 10_000, 16_000],
            ),
            (BackoffFunction::Geometric, [1000, 2000, 4000, 8000, 16_000]),
            (
                BackoffFunction::Exponential,
                [1000, 2000, 4000, 8000, 16_000],
            ),
        ] {
            let mut expected = vec![0, 1000, 1000];
            expected.extend(backoff_retries);
            expected.extend([16_000, 16_000]);
            assert_eq!(delays(&policy_with(function)), expected, "{function:?}");
        }
        // Geometric increments double; exponential delays have a constant ratio.
        let wide = |function| RetryPolicy {
            min_delay_target_secs: 4,
            ..policy_with(function)
        };
        assert_eq!(
            delays(&wide(BackoffFunction::Geometric))[3..8],
            [4000, 4800, 6400, 9600, 16_000]
        );
        assert_eq!(
            delays(&wide(BackoffFunction::Exponential))[3..8],
            [4000, 5657, 8000, 11_314, 16_000]
        );
    }

    #[test]
    fn fixed_policies_have_documented_durations() {
        let day_ms = 86_400_000;
        assert_eq!(RetryPolicy::AWS_MANAGED.total_delay_ms() / day_ms, 23);
        let customer = RetryPolicy::CUSTOMER_MANAGED.total_delay_ms();
        assert!(
            (6 * 3_600_000..8 * 3_600_000).contains(&customer),
            "{customer}"
        );
    }

    #[test]
    fn backoff_function_names_round_trip() {
        for function in BackoffFunction::ALL {
            assert_eq!(
                BackoffFunction::from_name(function.as_str()),
                Some(*function)
            );
        }
        assert_eq!(BackoffFunction::from_name("Linear"), None);
    }

    proptest! {
        #[test]
        fn delays_are_non_decreasing_and_within_bounds(
            min in 1u32..100, more in 0u32..3500, no in 0u32..20, min_delay_retries in 0u32..20, backoff_retries in 0u32..100,
            max_delay_retries in 0u32..20, function in 0usize..4,
        ) {
            let policy = RetryPolicy {
                min_delay_target_secs: min,
                max_delay_target_secs: min + more,
                num_retries: no + min_delay_retries + backoff_retries + max_delay_retries,
                num_max_delay_retries: max_delay_retries,
                num_no_delay_retries: no,
                num_min_delay_retries: min_delay_retries,
                backoff_function: BackoffFunction::ALL[function],
            };
            let all = delays(&policy);
            prop_assert_eq!(all.len() as u32, policy.num_retries);
            prop_assert!(all.is_sorted(), "{:?}", all);
            for (at, delay) in all.iter().enumerate() {
                if (at as u32) < no {
                    prop_assert_eq!(*delay, 0);
                } else {
                    let bounds = u64::from(min) * 1000..=u64::from(min + more) * 1000;
                    prop_assert!(bounds.contains(delay));
                }
            }
        }

        #[test]
        fn arbitrary_policy_values_do_not_panic(
            min in any::<u32>(), max in any::<u32>(), retries in any::<u32>(), max_delay_retries in any::<u32>(),
            no in any::<u32>(), min_delay_retries in any::<u32>(), attempt in any::<u32>(),
        ) {
            for function in BackoffFunction::ALL {
                let policy = RetryPolicy {
                    min_delay_target_secs: min,
                    max_delay_target_secs: max,
                    num_retries: retries,
                    num_max_delay_retries: max_delay_retries,
                    num_no_delay_retries: no,
                    num_min_delay_retries: min_delay_retries,
                    backoff_function: *function,
                };
                let _ = policy.delay_before_attempt_ms(attempt);
            }
        }
    }
}
