//! Finds the stored prefixes or suffixes of a text, with one map lookup for each distinct stored length.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::postings::LOOKUP_COST;
use crate::work::Budget;

/// Prefixes or suffixes, each with a value.
#[derive(Debug)]
pub(super) struct ByLength<T> {
    affixes: HashMap<Arc<str>, T>,
    /// The number of affixes of each length in bytes.
    lengths: BTreeMap<usize, usize>,
}

impl<T> Default for ByLength<T> {
    fn default() -> Self {
        Self {
            affixes: HashMap::new(),
            lengths: BTreeMap::new(),
        }
    }
}

impl<T: Default> ByLength<T> {
    pub(super) fn entry(&mut self, affix: &Arc<str>) -> &mut T {
        if !self.affixes.contains_key(affix) {
            *self.lengths.entry(affix.len()).or_default() += 1;
        }
        self.affixes.entry(Arc::clone(affix)).or_default()
    }

    pub(super) fn get(&self, affix: &str) -> Option<&T> {
        self.affixes.get(affix)
    }

    /// Updates the value of an affix. `change` returns whether the affix can be removed.
    pub(super) fn change(&mut self, affix: &str, change: impl FnOnce(&mut T) -> bool) {
        let Some(known) = self.affixes.get_mut(affix) else {
            return;
        };
        if !change(known) {
            return;
        }
        self.affixes.remove(affix);
        if let Some(count) = self.lengths.get_mut(&affix.len()) {
            *count -= 1;
            if *count == 0 {
                self.lengths.remove(&affix.len());
            }
        }
    }

    /// The values of all stored prefixes of the text.
    pub(super) fn matching_prefixes<'s>(
        &'s self,
        text: &'s str,
        budget: &'s Budget,
    ) -> impl Iterator<Item = &'s T> {
        self.lengths
            .range(..=text.len())
            .take_while(|(length, _)| budget.spend(LOOKUP_COST + **length))
            .filter_map(|(length, _)| self.affixes.get(text.get(..*length)?))
    }

    /// The values of all stored suffixes of the text.
    pub(super) fn matching_suffixes<'s>(
        &'s self,
        text: &'s str,
        budget: &'s Budget,
    ) -> impl Iterator<Item = &'s T> {
        self.lengths
            .range(..=text.len())
            .take_while(|(length, _)| budget.spend(LOOKUP_COST + **length))
            .filter_map(|(length, _)| self.affixes.get(text.get(text.len() - length..)?))
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::disallowed_methods, reason = "tests run without a node")]

    use super::*;

    #[test]
    fn lookup_finds_all_prefixes_and_suffixes() {
        let mut affixes: ByLength<u32> = ByLength::default();
        for (number, affix) in ["", "a", "ab", "b", "é", "abc"].into_iter().enumerate() {
            *affixes.entry(&affix.into()) = number as u32;
        }
        let begins = |text| {
            affixes
                .matching_prefixes(text, &Budget::unlimited())
                .copied()
                .collect::<Vec<_>>()
        };
        let ends = |text| {
            affixes
                .matching_suffixes(text, &Budget::unlimited())
                .copied()
                .collect::<Vec<_>>()
        };
        assert_eq!(begins("abd"), [0, 1, 2]);
        assert_eq!(begins("éa"), [0, 4]);
        assert_eq!(begins(""), [0]);
        assert_eq!(ends("aab"), [0, 3, 2]);
        assert_eq!(ends("aé"), [0, 4]);
        affixes.change("ab", |_| true);
        affixes.change("a", |_| false);
        assert_eq!(
            affixes
                .matching_prefixes("abd", &Budget::unlimited())
                .copied()
                .collect::<Vec<_>>(),
            [0, 1]
        );
        assert!(!affixes.lengths.contains_key(&3) || affixes.get("abc").is_some());
    }
}
