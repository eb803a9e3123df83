//! The function versions that hosts have used recently. A host's last log lines can arrive after their function was
//! deleted, and still need its role and log group.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::model::name::ResourceKey;
use crate::model::version::Resolved;

const VERSIONS_MAX: usize = 256;

#[derive(Clone)]
pub(crate) struct RecentVersion {
    pub(crate) resolved: Resolved,
    pub(crate) has_logged: bool,
}

impl RecentVersion {
    fn matches(&self, key: &ResourceKey, version: &str) -> bool {
        self.resolved.target.key == *key && self.resolved.version_name() == version
    }
}

/// The recently used versions, most recent first.
#[derive(Default)]
pub(crate) struct RecentVersions(Mutex<VecDeque<RecentVersion>>);

impl RecentVersions {
    fn lock(&self) -> MutexGuard<'_, VecDeque<RecentVersion>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn record(&self, resolved: &Resolved, has_logged: bool) {
        let (mut versions, name) = (self.lock(), resolved.version_name());
        let index = versions
            .iter()
            .position(|version| version.matches(&resolved.target.key, &name));
        let earlier = index
            .and_then(|index| versions.remove(index))
            .filter(|earlier| earlier.resolved.function.created_ms == resolved.function.created_ms);
        versions.push_front(RecentVersion {
            resolved: resolved.clone(),
            has_logged: has_logged || earlier.is_some_and(|earlier| earlier.has_logged),
        });
        versions.truncate(VERSIONS_MAX);
    }

    pub(crate) fn get(&self, key: &ResourceKey, name: &str) -> Option<RecentVersion> {
        self.lock()
            .iter()
            .find(|version| version.matches(key, name))
            .cloned()
    }
}
