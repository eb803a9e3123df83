//! Finds the mappings of an event source without decoding all others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use levada_broker::{Broker, CatalogChangeFeed, CatalogChanges, Document as _};

use crate::model::mapping::Mapping;

/// An index of the local catalog, which each lookup brings up to date.
#[derive(Default)]
pub(crate) struct MappingIndex(Mutex<Option<State>>);

struct State {
    feed: CatalogChangeFeed,
    /// The source ARN of each row. It never changes, so a row is decoded once.
    sources: BTreeMap<String, String>,
    /// Source ARN and row name.
    by_source: BTreeSet<(String, String)>,
}

impl MappingIndex {
    /// The mappings of all accounts that read from the source with this ARN.
    pub(crate) fn for_source(&self, broker: &Broker, arn: &str) -> Vec<Mapping> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let state = state.get_or_insert_with(|| State {
            feed: broker.catalog().change_feed(),
            sources: BTreeMap::new(),
            by_source: BTreeSet::new(),
        });
        state.update(broker);
        let rows = state.by_source.range((arn.to_owned(), String::new())..);
        rows.take_while(|(source, _)| source == arn)
            .filter_map(|(_, name)| broker.catalog().document(name))
            .collect()
    }
}

impl State {
    fn update(&mut self, broker: &Broker) {
        let changes = self.feed.take();
        let mut names =
            BTreeSet::from_iter(broker.catalog().changed_values(&changes, Mapping::KIND));
        if changes == CatalogChanges::All {
            names.extend(self.sources.keys().cloned());
        }
        for name in names {
            if broker.catalog().value(Mapping::KIND, &name).is_none() {
                if let Some(source) = self.sources.remove(&name) {
                    self.by_source.remove(&(source, name));
                }
            } else if !self.sources.contains_key(&name)
                && let Some(Mapping { source_arn, .. }) = broker.catalog().document(&name)
            {
                self.by_source.insert((source_arn.clone(), name.clone()));
                self.sources.insert(name, source_arn);
            }
        }
    }
}
