//! Bounds the work of evaluating a policy. Matching costs up to the length of a pattern, with its variables filled in, times that of
//! the text, and a caller can choose both.

use super::pattern::Pattern;
use super::{Context, Listed, Policy, Request};

/// Character comparisons above which a request is denied without evaluation: more than the largest policy needs for the longest ARN.
pub const EVALUATION_COST_MAX: usize = 200_000_000;
/// Added to the length of each text, for filling a pattern in. It also bounds the memory of a filled pattern.
const FILL_COST: usize = 128;

impl Policy {
    /// An upper bound of the character comparisons that [`Self::evaluate`] makes.
    pub fn cost(&self, request: &Request<'_>) -> usize {
        let context = request.context;
        let of_list =
            |(Listed::These(patterns) | Listed::AllBut(patterns)): &Listed<Vec<Pattern>>,
             text: &str| {
                filled_len(patterns, context).saturating_mul(text.len() + FILL_COST)
            };
        let costs = self.statements.iter().flat_map(|statement| {
            let resources = statement
                .resources
                .iter()
                .flat_map(|list| request.resources().map(move |arn| of_list(list, arn)));
            let conditions = statement.conditions.iter().map(|condition| {
                let values = context.get(condition.key()).unwrap_or_default();
                let text_len = values.iter().map(|value| value.len() + FILL_COST).sum();
                filled_len(condition.patterns(), context).saturating_mul(text_len)
            });
            resources
                .chain(conditions)
                .chain([of_list(&statement.actions, request.action)])
        });
        costs.fold(0, usize::saturating_add)
    }
}

/// At least 1, because numbers, dates and addresses have no patterns but still read the text.
fn filled_len(patterns: &[Pattern], context: &Context) -> usize {
    let lengths = patterns.iter().map(|pattern| pattern.filled_len(context));
    lengths.fold(1, usize::saturating_add)
}
