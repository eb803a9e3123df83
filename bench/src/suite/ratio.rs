//! Compares two servers over interleaved rounds, so that changes in the machine's speed cancel out.

use crate::load::Report;

/// The geometric mean of some ratios, and its standard error.
pub(super) struct Ratio {
    pub(super) mean: f64,
    pub(super) error: f64,
}

impl Ratio {
    /// The ratio of message rates, paired by round.
    pub(super) fn of_rates(rounds: &[Report], base: &[Report]) -> Self {
        Self::of_pairs(rounds, base, |report| report.messages_per_s)
    }

    /// The ratio of CPU time per message, paired by round. NaN if the system does not report CPU time.
    pub(super) fn of_cpu(rounds: &[Report], base: &[Report]) -> Self {
        Self::of_pairs(rounds, base, |report| {
            report.cpu_s_per_100k.unwrap_or(f64::NAN)
        })
    }

    fn of_pairs(rounds: &[Report], base: &[Report], value: fn(&Report) -> f64) -> Self {
        let ratios = rounds.iter().zip(base).map(|(a, b)| value(a) / value(b));
        Self::from_ratios(&ratios.collect::<Vec<_>>())
    }

    fn from_ratios(ratios: &[f64]) -> Self {
        let count = ratios.len() as f64;
        let logarithms = || ratios.iter().map(|ratio| ratio.ln());
        let middle = logarithms().sum::<f64>() / count;
        let squares: f64 = logarithms().map(|ln| (ln - middle).powi(2)).sum();
        let mean = middle.exp();
        Self {
            mean,
            error: mean * (squares / (count - 1.0) / count).sqrt(),
        }
    }
}

impl std::fmt::Display for Ratio {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:.0} ± {:.0} %", 100.0 * self.mean, 100.0 * self.error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratio_is_the_geometric_mean_with_its_standard_error() {
        assert_eq!(Ratio::from_ratios(&[2.0, 0.5]).to_string(), "100 ± 69 %");
        assert_eq!(
            Ratio::from_ratios(&[2.0, 0.5, 2.0, 0.5]).to_string(),
            "100 ± 40 %"
        );
        assert_eq!(Ratio::from_ratios(&[1.2; 8]).to_string(), "120 ± 0 %");
    }
}
