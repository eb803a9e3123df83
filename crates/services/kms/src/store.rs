//! Reads and writes that involve several rows.

use levada_identity::{IdentityError, Page, Paging, Row, Transaction};

use crate::model::{Alias, Grant, Key};

/// Grants per key. AWS allows 50,000, but here each authorization reads them all.
pub(crate) const GRANTS_MAX: usize = 1_000;

pub(crate) fn list_keys(tx: &Transaction<'_>, region: &str, paging: Paging<'_>) -> Page<Key> {
    let is_listed = |key: &Key| key.region == region && !key.is_deleted(tx.now_ms());
    tx.list(paging, |key: &Key| &key.row_name, is_listed)
}

/// A key's grants, ordered by id. An unreadable grant is an error.
pub(crate) fn grants(tx: &Transaction<'_>, key: &Key) -> Vec<Result<Grant, IdentityError>> {
    match key.grant_count {
        0 => Vec::new(),
        _ => tx.list_by_prefix(&Grant::row_name(key, ""), GRANTS_MAX),
    }
}

/// The replicas or primary of a multi-Region key in its other regions.
pub(crate) fn related_keys(tx: &Transaction<'_>, key: &Key) -> Vec<Key> {
    let regions = key.primary.iter().chain(&key.replicas);
    regions
        .filter(|region| **region != key.region)
        .filter_map(|region| tx.find(&Key::row_name(region, &key.id)))
        .collect()
}

/// Writes a key, and copies its shared properties to the related keys.
pub(crate) fn put_key(tx: &mut Transaction<'_>, key: &Key) {
    tx.put(&key.row_name, key);
    for related in related_keys(tx, key) {
        let updated = Key {
            materials: key.materials.clone(),
            rotation: key.rotation,
            replicas: key.replicas.clone(),
            ..related.clone()
        };
        if updated != related {
            tx.put(&updated.row_name, &updated);
        }
    }
}

/// Removes the account's keys whose deletion date has passed, with their grants and aliases.
pub(crate) fn purge_deleted_keys(tx: &mut Transaction<'_>) {
    let is_deleted = |key: &Key| key.is_deleted(tx.now_ms());
    let deleted = tx.all(|key: &Key| &key.row_name, is_deleted, |key| key);
    if deleted.is_empty() {
        return;
    }
    for key in &deleted {
        for grant in grants(tx, key).into_iter().flatten() {
            remove::<Grant>(tx, &grant.row_name);
        }
        for mut related in related_keys(tx, key) {
            if related.replicas.remove(&key.region) {
                tx.put(&related.row_name, &related);
            }
        }
        remove::<Key>(tx, &key.row_name);
    }
    let is_dangling = |alias: &Alias| {
        let is_target = |key: &Key| key.id == alias.key_id && key.region == alias.region;
        deleted.iter().any(is_target)
    };
    for alias in tx.all(|alias: &Alias| &alias.row_name, is_dangling, |alias| alias) {
        remove::<Alias>(tx, &alias.row_name);
    }
}

/// Deletes a row. It is read first, because a write is conditional on the version that was read, and listing records no
/// versions.
fn remove<T: Row>(tx: &mut Transaction<'_>, name: &str) {
    if tx.find::<T>(name).is_some() {
        tx.remove::<T>(name);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use levada_identity::Values;

    use super::*;

    const VERSION: u64 = 3;

    /// A catalog with one key, to be deleted at time 7, and its alias.
    struct Catalog;

    impl Values for Catalog {
        fn get(&self, kind: &str, name: &str) -> Option<(Bytes, u64)> {
            let (_, value) = self.page(kind, name, None, 1).pop()?;
            Some((value, VERSION))
        }

        fn page(
            &self,
            kind: &str,
            prefix: &str,
            after: Option<&str>,
            _: usize,
        ) -> Vec<(String, Bytes)> {
            let key = r#"{"place": "r/k", "region": "r", "id": "k", "deleted_ms": 7}"#;
            let alias = r#"{"place": "000000000000/r/alias/a", "region": "r", "target": "k"}"#;
            let (name, value) = match kind {
                Key::KIND => ("000000000000/r/k", key),
                _ => ("000000000000/r/alias/a", alias),
            };
            let is_listed = name.starts_with(prefix) && after < Some(name);
            Vec::from_iter(is_listed.then(|| (name.into(), value.into())))
        }
    }

    #[test]
    fn purge_on_the_deletion_date_removes_the_key_with_its_alias() {
        let purge = |now_ms| {
            let mut tx = Transaction::new(&Catalog, levada_types::AccountId::DEFAULT, now_ms);
            purge_deleted_keys(&mut tx);
            let writes = tx.into_writes().into_iter();
            Vec::from_iter(writes.map(|write| (write.value, write.if_version)))
        };
        assert!(purge(6).is_empty());
        assert_eq!(purge(7), [(None, Some(VERSION)), (None, Some(VERSION))]);
    }
}
