//! Decides a metric alarm's state from its periods, by AWS's rules for missing data.

use crate::model::MissingData;
use crate::shapes::StateValue;

/// The number of older periods that are also read, to substitute for missing ones.
pub(super) const EXTRA_PERIODS: usize = 2;

/// The alarm fires if `required` out of `periods` data points breach the threshold.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    pub(super) periods: usize,
    pub(super) required: usize,
    pub(super) missing: MissingData,
}

impl Window {
    /// `points` indicates for each period, oldest first, whether it breaches. Returns `None` if the state does not
    /// change.
    pub(super) fn state(self, points: &[Option<bool>]) -> Option<StateValue> {
        let newest = points.iter().rev().flatten().take(self.periods);
        let present = newest.clone().count();
        let breaching = newest.filter(|breaches| **breaches).count();
        let count = match self.missing {
            MissingData::Breaching => breaching + self.periods - present,
            MissingData::NotBreaching => breaching,
            _ if present == self.periods || breaching < present => breaching,
            MissingData::Ignore => return None,
            MissingData::Missing if present == 0 => return Some(StateValue::InsufficientData),
            // Every known point breaches. As on AWS, the alarm fires once the oldest of them is `required` periods old.
            MissingData::Missing => points.iter().skip_while(|point| point.is_none()).count(),
        };
        Some(if count >= self.required {
            StateValue::Alarm
        } else {
            StateValue::Ok
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `X` breaches and `-` is missing. The expected states are initials, or `-` for no change.
    #[test]
    fn missing_data_follows_the_tables_in_the_user_guide() {
        use MissingData::{Breaching, Ignore, Missing, NotBreaching};
        for (text, required, periods, expected) in [
            ("0-X-X", 3, 3, "OOOO"),
            ("0----", 3, 3, "OOOO"),
            ("-----", 3, 3, "I-AO"),
            ("0XX-X", 3, 3, "AAAA"),
            ("--X--", 3, 3, "A-AO"),
            ("0-X-X", 2, 3, "AAAA"),
            ("00X0X", 2, 3, "AAAA"),
            ("0-X--", 2, 3, "OOAO"),
            ("----0", 2, 3, "OOAO"),
            ("---X-", 2, 3, "A-AO"),
            ("--X", 1, 1, "AAAA"),
            ("X-0", 1, 1, "OOOO"),
        ] {
            let points = Vec::from_iter(text.chars().map(|c| (c != '-').then_some(c == 'X')));
            let states = [Missing, Ignore, Breaching, NotBreaching].map(|missing| {
                let window = Window {
                    periods,
                    required,
                    missing,
                };
                &window.state(&points).map_or("-", StateValue::name)[..1]
            });
            assert_eq!(states.concat(), expected, "{text}, {required} of {periods}");
        }
    }
}
