//! List constraints for the generated request validators.

use std::ops::RangeInclusive;

use levada_wire::model::{Text, Violations};

/// The minimum and maximum number of characters or elements.
type Lengths = RangeInclusive<usize>;

/// The constraints that DynamoDB reports in its own wording.
pub(super) trait Constraints {
    /// Checks the length of a list of structures. `shape` is their name in the model.
    fn structures(&mut self, path: &str, shape: &str, len: usize, count_max: usize);
    /// Checks the lengths of a list's strings, and its minimum length. Handlers have their own error for the maximum.
    fn text_list(&mut self, path: &str, texts: &Option<Vec<String>>, count: Lengths, each: Lengths);
}

impl Constraints for Violations {
    fn structures(&mut self, path: &str, _: &str, len: usize, count_max: usize) {
        self.length(path, &format!("[{len} members]"), len, 1..=count_max);
    }

    fn text_list(
        &mut self,
        path: &str,
        texts: &Option<Vec<String>>,
        count: Lengths,
        each: Lengths,
    ) {
        let each = Text::new(None, *each.start(), *each.end());
        self.texts(path, texts, *count.start(), &each);
    }
}
