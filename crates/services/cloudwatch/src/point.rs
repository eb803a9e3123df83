//! Aggregated samples, and the statistics computed from them.

use std::str::FromStr;

use prost::Message;
use thiserror::Error;

/// The ratio between the bounds of adjacent buckets. It makes percentiles accurate to 1%.
const GAMMA: f64 = 1.02;
/// Maximum histogram buckets per point. Above it, the lowest buckets are merged.
const BUCKETS_MAX: usize = 256;
const ZERO_BUCKET: i32 = 0;
/// The smallest magnitude that the histogram distinguishes from 0.
const MAGNITUDE_MIN: f64 = 1e-9;

/// The aggregate of the samples in one interval.
#[derive(Clone, PartialEq, Message)]
pub struct Point {
    /// The number of samples.
    #[prost(double, tag = "1")]
    pub count: f64,
    /// The sum of the samples.
    #[prost(double, tag = "2")]
    pub sum: f64,
    /// The lowest sample.
    #[prost(double, tag = "3")]
    pub minimum: f64,
    /// The highest sample.
    #[prost(double, tag = "4")]
    pub maximum: f64,
    /// A logarithmic histogram. Empty for equal samples and for a statistic set.
    #[prost(message, repeated, tag = "5")]
    pub buckets: Vec<Bucket>,
}

/// A histogram bucket.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Bucket {
    #[prost(sint32, tag = "1")]
    size: i32,
    #[prost(float, tag = "2")]
    count: f32,
}

fn bucket_for_value(value: f64) -> i32 {
    let size = value.abs();
    if size < MAGNITUDE_MIN {
        return ZERO_BUCKET;
    }
    #[expect(clippy::cast_possible_truncation, reason = "sizes are within 2^360")]
    let index = ((size / MAGNITUDE_MIN).ln() / GAMMA.ln()).ceil() as i32 + 1;
    if value < 0.0 { -index } else { index }
}

fn bucket_value(bucket: i32) -> f64 {
    if bucket == ZERO_BUCKET {
        return 0.0;
    }
    let size = MAGNITUDE_MIN * GAMMA.powi(bucket.abs() - 1) * 2.0 / (1.0 + GAMMA);
    if bucket < 0 { -size } else { size }
}

/// Like `f64::clamp`, but does not panic on reversed bounds, which a client's statistic set or trimmed range can have.
fn clamp_to_bounds(value: f64, low: f64, high: f64) -> f64 {
    value.max(low).min(high)
}

impl Point {
    /// The point's memory usage, including its timestamp.
    pub(crate) fn memory_bytes(&self) -> usize {
        size_of::<(u64, Self)>() + self.buckets.capacity() * size_of::<Bucket>()
    }

    /// `count` samples of one value.
    pub fn from_samples(value: f64, count: f64) -> Self {
        Self {
            count,
            sum: value * count,
            minimum: value,
            maximum: value,
            buckets: Vec::new(),
        }
    }

    /// Aggregates pairs of value and count. Returns `None` if there are none.
    pub fn from_weighted_values(values: impl IntoIterator<Item = (f64, f64)>) -> Option<Self> {
        let mut values = values
            .into_iter()
            .map(|(value, count)| Self::from_samples(value, count));
        let first = values.next()?;
        Some(values.fold(first, |mut all, one| {
            all.merge(&one);
            all
        }))
    }

    fn is_one_value(&self) -> bool {
        self.buckets.is_empty()
    }

    fn histogram(&self) -> Vec<Bucket> {
        if !self.is_one_value() || self.count <= 0.0 {
            return self.buckets.clone();
        }
        #[expect(clippy::cast_possible_truncation, reason = "a share, not an amount")]
        let count = self.count as f32;
        // A statistic set has no distribution, so use its mean.
        let size = bucket_for_value(self.sum / self.count);
        vec![Bucket { size, count }]
    }

    /// Adds the samples of another point.
    pub fn merge(&mut self, other: &Self) {
        if other.count <= 0.0 {
            return;
        }
        if self.count <= 0.0 {
            *self = other.clone();
            return;
        }
        let is_same = self.is_one_value()
            && other.is_one_value()
            && (self.minimum, self.maximum) == (other.minimum, other.maximum)
            && self.minimum == self.maximum;
        if !is_same {
            let mut buckets = self.histogram();
            for more in other.histogram() {
                match buckets.binary_search_by_key(&more.size, |bucket| bucket.size) {
                    Ok(index) => buckets[index].count += more.count,
                    Err(index) => buckets.insert(index, more),
                }
            }
            while buckets.len() > BUCKETS_MAX {
                let least = buckets.remove(0);
                buckets[0].count += least.count;
            }
            self.buckets = buckets;
        }
        self.count += other.count;
        self.sum += other.sum;
        self.minimum = self.minimum.min(other.minimum);
        self.maximum = self.maximum.max(other.maximum);
    }

    fn percentile(&self, percent: f64) -> f64 {
        let rank = self.count * percent / 100.0;
        let mut seen = 0.0;
        for bucket in self.histogram() {
            seen += f64::from(bucket.count);
            if seen >= rank * (1.0 - 1e-6) {
                return clamp_to_bounds(bucket_value(bucket.size), self.minimum, self.maximum);
            }
        }
        self.maximum
    }

    /// The count and sum of the samples between two percentiles or two values.
    fn count_and_sum_between(&self, low: f64, high: f64, is_percent: bool) -> (f64, f64) {
        let (mut seen, mut count, mut sum) = (0.0, 0.0, 0.0);
        for bucket in self.histogram() {
            let (value, weight) = (
                clamp_to_bounds(bucket_value(bucket.size), self.minimum, self.maximum),
                f64::from(bucket.count),
            );
            let share = if is_percent {
                let (from, to) = (self.count * low / 100.0, self.count * high / 100.0);
                (seen + weight).min(to) - f64::max(seen, from)
            } else if value > low && value <= high {
                weight
            } else {
                0.0
            };
            seen += weight;
            count += share.max(0.0);
            sum += share.max(0.0) * value;
        }
        (count, sum)
    }

    pub(crate) fn statistic(&self, statistic: &Statistic) -> f64 {
        let average = |(count, sum): (f64, f64)| if count > 0.0 { sum / count } else { 0.0 };
        match statistic {
            Statistic::SampleCount => self.count,
            Statistic::Average => average((self.count, self.sum)),
            Statistic::Sum => self.sum,
            Statistic::Minimum => self.minimum,
            Statistic::Maximum => self.maximum,
            Statistic::Percentile(percent) => self.percentile(*percent),
            Statistic::Trimmed(kind, low, high, is_percent) => {
                let (count, sum) = self.count_and_sum_between(*low, *high, *is_percent);
                match kind {
                    Trimmed::Mean => average((count, sum)),
                    Trimmed::Count => count,
                    Trimmed::Sum => sum,
                    Trimmed::Rank => count * 100.0 / self.count.max(1.0),
                    Trimmed::Winsorized => {
                        let (low, high) = (self.percentile(*low), self.percentile(*high));
                        let clamped = self.histogram().into_iter().map(|bucket| {
                            (
                                f64::from(bucket.count),
                                clamp_to_bounds(bucket_value(bucket.size), low, high)
                                    * f64::from(bucket.count),
                            )
                        });
                        average(clamped.fold((0.0, 0.0), |all, one| (all.0 + one.0, all.1 + one.1)))
                    }
                }
            }
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Statistic {
    SampleCount,
    Average,
    Sum,
    Minimum,
    Maximum,
    Percentile(f64),
    /// `tm90`, `TM(10%:90%)`, `PR(:300)` and so on: the bounds, and whether they are percentiles.
    Trimmed(Trimmed, f64, f64, bool),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trimmed {
    Mean,
    /// The mean after clamping samples to the bounds.
    Winsorized,
    Count,
    Sum,
    /// The percentage of samples within the bounds.
    Rank,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("invalid statistic")]
pub(crate) struct InvalidStatistic;

impl FromStr for Statistic {
    type Err = InvalidStatistic;

    fn from_str(text: &str) -> Result<Self, InvalidStatistic> {
        match text {
            "SampleCount" => return Ok(Self::SampleCount),
            "Average" => return Ok(Self::Average),
            "Sum" => return Ok(Self::Sum),
            "Minimum" => return Ok(Self::Minimum),
            "Maximum" => return Ok(Self::Maximum),
            "IQM" => return Ok(Self::Trimmed(Trimmed::Mean, 25.0, 75.0, true)),
            _ => {}
        }
        let lower = text.to_ascii_lowercase();
        let kinds = [
            ("tm", Trimmed::Mean),
            ("wm", Trimmed::Winsorized),
            ("tc", Trimmed::Count),
            ("ts", Trimmed::Sum),
            ("pr", Trimmed::Rank),
        ];
        let percent = |text: &str| {
            let number: f64 = text.parse().map_err(|_| InvalidStatistic)?;
            (0.0..=100.0)
                .contains(&number)
                .then_some(number)
                .ok_or(InvalidStatistic)
        };
        for (prefix, kind) in kinds {
            let Some(rest) = lower.strip_prefix(prefix) else {
                continue;
            };
            let Some(range) = rest
                .strip_prefix('(')
                .and_then(|rest| rest.strip_suffix(')'))
            else {
                return Ok(Self::Trimmed(kind, 0.0, percent(rest)?, true));
            };
            let (low, high) = range.split_once(':').ok_or(InvalidStatistic)?;
            let is_percent = range.contains('%');
            let bound = |text: &str, open: f64| match text.trim().trim_end_matches('%') {
                "" => Ok(open),
                text if is_percent => percent(text),
                text => text.parse().map_err(|_| InvalidStatistic),
            };
            let (least, most) = if is_percent {
                (0.0, 100.0)
            } else {
                (f64::MIN, f64::MAX)
            };
            return Ok(Self::Trimmed(
                kind,
                bound(low, least)?,
                bound(high, most)?,
                is_percent,
            ));
        }
        let percentile = lower.strip_prefix('p').ok_or(InvalidStatistic)?;
        percent(percentile).map(Self::Percentile)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_close(actual: f64, expected: f64) {
        assert!(
            (actual - expected).abs() <= expected.abs() * 0.011 + 1e-9,
            "{actual} is not {expected}"
        );
    }

    #[test]
    fn statistics_of_the_values_1_to_100_approximate_the_exact_results() {
        let point =
            Point::from_weighted_values((1..=100).map(|value| (f64::from(value), 1.0))).unwrap();
        for (text, expected) in [
            ("SampleCount", 100.0),
            ("Average", 50.5),
            ("Sum", 5_050.0),
            ("Minimum", 1.0),
            ("Maximum", 100.0),
            ("p50", 50.0),
            ("p99", 99.0),
            ("p100", 100.0),
            ("tm90", 45.5),
            ("TM(10%:90%)", 50.5),
            ("tc90", 90.0),
            ("TS(80%:)", 1_810.0),
            ("PR(:50.5)", 50.0),
            ("IQM", 50.5),
        ] {
            assert_close(point.statistic(&text.parse().unwrap()), expected);
        }
        for text in ["", "p101", "median", "p", "tm(1)", "average"] {
            assert_eq!(text.parse::<Statistic>(), Err(InvalidStatistic), "{text}");
        }
    }

    #[test]
    fn merging_equal_values_is_exact_without_histogram_buckets() {
        let mut point = Point::from_samples(7.25, 3.0);
        point.merge(&Point::from_samples(7.25, 2.0));
        assert!(point.buckets.is_empty());
        assert_eq!(point.statistic(&Statistic::Percentile(90.0)), 7.25);
        point.merge(&Point::from_samples(-3.0, 1.0));
        assert_eq!(
            (point.count, point.minimum, point.maximum),
            (6.0, -3.0, 7.25)
        );
        assert_close(point.statistic(&Statistic::Percentile(10.0)), -3.0);
        let weight =
            Point::from_weighted_values((0..5_000).map(|n| (1.1_f64.powi(n % 700), 1.0))).unwrap();
        assert!(weight.buckets.len() <= BUCKETS_MAX);
    }
}
