//! Orders items by their dependencies.

use std::collections::{BTreeMap, BTreeSet};

/// The items that each item depends on.
pub(crate) type Dependencies = BTreeMap<String, BTreeSet<String>>;

/// Releases each item once its dependencies have finished. Dependencies that are not items are ignored.
pub(crate) struct Schedule<'a> {
    ready: BTreeSet<&'a str>,
    /// The number of unfinished dependencies of each item that is not ready yet.
    blocked: BTreeMap<&'a str, usize>,
    dependents: BTreeMap<&'a str, Vec<&'a str>>,
}

impl<'a> Schedule<'a> {
    pub(crate) fn new(graph: &'a Dependencies) -> Self {
        let mut schedule = Self {
            ready: BTreeSet::new(),
            blocked: BTreeMap::new(),
            dependents: BTreeMap::new(),
        };
        for (item, dependencies) in graph {
            for dependency in dependencies.iter().filter(|name| graph.contains_key(*name)) {
                schedule
                    .dependents
                    .entry(dependency)
                    .or_default()
                    .push(item);
                *schedule.blocked.entry(item).or_default() += 1;
            }
            if !schedule.blocked.contains_key(item.as_str()) {
                schedule.ready.insert(item);
            }
        }
        schedule
    }

    pub(crate) fn pop_ready(&mut self) -> Option<&'a str> {
        self.ready.pop_first()
    }

    /// Removes an item that still has unfinished dependencies, to break a cycle.
    pub(crate) fn pop_blocked(&mut self) -> Option<&'a str> {
        self.blocked.pop_first().map(|(item, _)| item)
    }

    pub(crate) fn finish(&mut self, item: &str) {
        for dependent in self.dependents.remove(item).unwrap_or_default() {
            match self.blocked.get_mut(dependent) {
                Some(1) => {
                    self.blocked.remove(dependent);
                    self.ready.insert(dependent);
                }
                Some(count) => *count -= 1,
                None => {}
            }
        }
    }
}

/// Sorts items so that each follows its dependencies. The error lists the items that a cycle blocks.
pub(crate) fn sort(graph: &Dependencies) -> Result<Vec<&str>, Vec<&str>> {
    let mut schedule = Schedule::new(graph);
    let mut order = Vec::new();
    while let Some(item) = schedule.pop_ready() {
        schedule.finish(item);
        order.push(item);
    }
    if schedule.blocked.is_empty() {
        Ok(order)
    } else {
        Err(schedule.blocked.into_keys().collect())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn sort_puts_dependencies_first_or_reports_a_cycle(
            graph in prop::collection::btree_map("[a-j]", prop::collection::btree_set("[a-p]", 0..3), 0..10),
        ) {
            match sort(&graph) {
                Ok(order) => {
                    prop_assert_eq!(order.len(), graph.len());
                    for (index, item) in order.iter().enumerate() {
                        prop_assert!(order[index..].iter().all(|later| !graph[*item].contains(*later)));
                    }
                }
                Err(blocked) => {
                    for item in &blocked {
                        prop_assert!(blocked.iter().any(|other| graph[*item].contains(*other)));
                    }
                }
            }
        }
    }
}
