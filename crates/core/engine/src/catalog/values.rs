//! A key-value store for small values that every node needs locally, such as users, access keys and policies. Values
//! are keyed by kind and name, and are opaque to the catalog.
//!
//! Invariants: a write of several values is atomic; a version is never reused, even if a value is deleted and
//! recreated.

use std::ops::Bound;

use bytes::Bytes;
use prost::Message as _;

use super::Catalog;
use super::footprint::{CLUSTER_VALUE_KINDS, Footprint};
use crate::effects::Effects;
use crate::format::Format;
use crate::proto::{self, CatalogError, ValueRow};
use crate::size::StateSize;
use crate::snapshot::{Rows, TrackedMap};

/// Maximum size of one value.
const VALUE_BYTES_MAX: usize = 256 * 1024;
/// Maximum size of all values, including their names. Quotas normally keep the total far below this limit.
const TOTAL_BYTES_MAX: usize = 768 * 1024 * 1024;
/// Capacity beyond `TOTAL_BYTES_MAX` that only IAM values and cluster settings may use.
const PRIVILEGED_RESERVE_BYTES: usize = 64 * 1024 * 1024;
/// Maximum size of all values before data format 6. Those formats reserve no capacity for IAM, and count both the old
/// and the new bytes of a replaced value.
const LEGACY_TOTAL_BYTES_MAX: usize = 512 * 1024 * 1024;
/// The prefix of the kinds that hold users, roles, policies and access keys.
pub const IAM_KIND_PREFIX: &str = "iam/";
/// Maximum number of writes in one command.
const WRITES_PER_COMMAND_MAX: usize = 256;

/// The key of a catalog value: its kind (a namespace, such as `iam/key`) and its name.
type Key = (Box<str>, Box<str>);

/// The catalog's key-value store.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Values {
    rows: TrackedMap<Key, Value>,
    bytes: usize,
    /// The version that was assigned to the most recent write of any value.
    pub(super) version: u64,
}

/// A stored value and its version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Value {
    /// The value's contents.
    pub bytes: Bytes,
    /// The value's version, which increases with each write.
    pub version: u64,
    /// The encoded row, of which `bytes` is a slice. Snapshots share it instead of copying all values.
    row: Bytes,
}

impl Values {
    pub(super) fn rows_size(&self) -> StateSize {
        self.rows.size_with_contents(self.bytes as u64)
    }

    pub(super) fn encode(&self, rows: &mut Rows) {
        rows.put_map((), &self.rows, |rows, _, value| rows.put((), &value.row));
    }
}

impl proto::ValueWrite {
    /// Whether the value belongs to the cluster. The name of any other value must start with the ID of its account.
    pub fn is_cluster_value(&self) -> bool {
        CLUSTER_VALUE_KINDS.contains(&self.kind.as_str())
    }

    /// The account whose ID starts the value's name; `None` for a cluster-wide value.
    pub fn owner(&self) -> Option<levada_types::AccountId> {
        Footprint::for_value(&self.kind, &self.name, &[]).owner
    }
}

fn size_of(kind: &str, name: &str, value: &Bytes) -> usize {
    kind.len() + name.len() + value.len()
}

impl Catalog {
    /// The value with this kind and name.
    pub fn value(&self, kind: &str, name: &str) -> Option<&Value> {
        self.values.rows.get(&(kind.into(), name.into()))
    }

    /// Up to `max` values of a kind whose names start with `prefix`, in name order, starting after `after`.
    pub fn values(
        &self,
        kind: &str,
        prefix: &str,
        after: Option<&str>,
        max: usize,
    ) -> Vec<(&str, &Value)> {
        let from = match after.filter(|after| *after >= prefix) {
            Some(after) => Bound::Excluded((kind.into(), after.into())),
            None => Bound::Included((kind.into(), prefix.into())),
        };
        self.values
            .rows
            .range::<Key, _>((from, Bound::Unbounded))
            .take_while(|((of, name), _)| **of == *kind && name.starts_with(prefix))
            .take(max)
            .map(|((_, name), value)| (&**name, value))
            .collect()
    }

    /// Increases with each write of any value.
    pub fn values_version(&self) -> u64 {
        self.values.version
    }

    /// Inserts or replaces a value.
    pub(super) fn insert_value(&mut self, row: ValueRow) {
        self.remove_value(&row.kind, &row.name);
        self.values.bytes += size_of(&row.kind, &row.name, &row.value);
        self.usage.replace(
            None,
            Some(Footprint::for_value(&row.kind, &row.name, &row.value)),
        );
        let encoded = Bytes::from(row.encode_to_vec());
        let value = Value {
            bytes: ValueRow::decode(encoded.clone()).map_or(row.value, |shared| shared.value),
            row: encoded,
            version: row.version,
        };
        self.values
            .rows
            .insert((row.kind.into(), row.name.into()), value);
    }

    fn remove_value(&mut self, kind: &str, name: &str) {
        if let Some(old) = self.values.rows.remove(&(kind.into(), name.into())) {
            self.values.bytes -= size_of(kind, name, &old.bytes);
            self.usage
                .replace(Some(Footprint::for_value(kind, name, &old.bytes)), None);
        }
    }

    /// Whether the catalog has capacity for writes whose new values total `added` bytes.
    fn has_capacity(&self, format: Format, writes: &[proto::ValueWrite], added: usize) -> bool {
        if !format.has_catalog_reserve() {
            return added == 0 || self.values.bytes + added <= LEGACY_TOTAL_BYTES_MAX;
        }
        let replaced = writes.iter().filter_map(|write| {
            let old = self.value(&write.kind, &write.name)?;
            Some(size_of(&write.kind, &write.name, &old.bytes))
        });
        let growth = added.saturating_sub(replaced.sum());
        let uses_reserve = writes
            .iter()
            .all(|write| write.kind.starts_with(IAM_KIND_PREFIX) || write.is_cluster_value());
        growth == 0
            || self.values.bytes + growth
                <= TOTAL_BYTES_MAX
                    + if uses_reserve {
                        PRIVILEGED_RESERVE_BYTES
                    } else {
                        0
                    }
    }

    /// Applies all writes, or none.
    pub(super) fn set_values(
        &mut self,
        format: Format,
        command: proto::SetValues,
        effects: &mut Effects,
    ) -> Result<(), CatalogError> {
        if command.writes.len() > WRITES_PER_COMMAND_MAX {
            return Err(CatalogError::ValuesFull);
        }
        let mut added = 0;
        for write in &command.writes {
            let version = self
                .value(&write.kind, &write.name)
                .map_or(0, |v| v.version);
            if write.if_version.is_some_and(|expected| expected != version) {
                return Err(CatalogError::Changed);
            }
            if let Some(value) = &write.value {
                if value.len() > VALUE_BYTES_MAX {
                    return Err(CatalogError::ValuesFull);
                }
                added += size_of(&write.kind, &write.name, value);
            }
        }
        if !self.has_capacity(format, &command.writes, added) {
            return Err(CatalogError::ValuesFull);
        }
        self.values.version += 1;
        for write in command.writes {
            effects
                .catalog_values
                .push((write.kind.clone(), write.name.clone()));
            match write.value {
                None => self.remove_value(&write.kind, &write.name),
                Some(value) => self.insert_value(ValueRow {
                    kind: write.kind,
                    name: write.name,
                    value,
                    version: self.values.version,
                }),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(
        name: &str,
        value: Option<&'static str>,
        if_version: Option<u64>,
    ) -> proto::ValueWrite {
        proto::ValueWrite {
            kind: "user".to_owned(),
            name: name.to_owned(),
            value: value.map(|text| Bytes::from_static(text.as_bytes())),
            if_version,
        }
    }

    fn set(catalog: &mut Catalog, writes: Vec<proto::ValueWrite>) -> Result<(), CatalogError> {
        catalog.set_values(
            crate::testing::current_format(),
            proto::SetValues { writes },
            &mut Effects::default(),
        )
    }

    #[test]
    fn multi_value_write_is_atomic() {
        let mut catalog = Catalog::default();
        let both = vec![
            write("a", Some("1"), Some(0)),
            write("b", Some("2"), Some(0)),
        ];
        assert_eq!(set(&mut catalog, both.clone()), Ok(()));
        assert_eq!(set(&mut catalog, both), Err(CatalogError::Changed));
        let half = vec![write("a", None, None), write("b", Some("3"), Some(7))];
        assert_eq!(set(&mut catalog, half), Err(CatalogError::Changed));
        assert_eq!(catalog.value("user", "a").map(|v| v.version), Some(1));
        assert_eq!(catalog.values_version(), 1);
    }

    #[test]
    fn recreated_value_gets_a_new_version() {
        let mut catalog = Catalog::default();
        set(&mut catalog, vec![write("a", Some("1"), None)]).unwrap();
        set(&mut catalog, vec![write("a", None, Some(1))]).unwrap();
        assert_eq!(catalog.value("user", "a"), None);
        assert_eq!(catalog.values.bytes, 0);
        set(&mut catalog, vec![write("a", Some("1"), Some(0))]).unwrap();
        assert_eq!(catalog.value("user", "a").map(|v| v.version), Some(3));
    }

    #[test]
    fn listing_filters_by_kind_and_prefix() {
        let mut catalog = Catalog::default();
        for name in ["1/a", "1/b", "1/c", "2/a"] {
            set(&mut catalog, vec![write(name, Some("x"), None)]).unwrap();
        }
        let names = |prefix, after, max| {
            let page = catalog.values("user", prefix, after, max);
            page.into_iter().map(|(name, _)| name).collect::<Vec<_>>()
        };
        assert_eq!(names("1/", None, 2), ["1/a", "1/b"]);
        assert_eq!(names("1/", Some("1/b"), 9), ["1/c"]);
        assert_eq!(names("", None, 9).len(), 4);
        assert!(catalog.values("group", "", None, 9).is_empty());
    }

    #[test]
    fn full_catalog_accepts_shrinking_and_iam_writes_from_format_6() {
        let mut catalog = Catalog::default();
        set(&mut catalog, vec![write("a", Some("long"), None)]).unwrap();
        catalog.values.bytes = TOTAL_BYTES_MAX;
        let key = proto::ValueWrite {
            kind: "iam/user".to_owned(),
            ..write("b", Some("inactive"), None)
        };
        for writes in [vec![key], vec![write("a", Some("1"), None)]] {
            for (format, expected) in [(5, Err(CatalogError::ValuesFull)), (6, Ok(()))] {
                let format = Format::from_number(format).unwrap();
                let writes = writes.clone();
                let command = proto::SetValues { writes };
                let result = catalog.set_values(format, command, &mut Effects::default());
                assert_eq!(result, expected);
            }
        }
        assert_eq!(
            set(&mut catalog, vec![write("a", Some("12"), None)]),
            Err(CatalogError::ValuesFull)
        );
    }

    #[test]
    fn writes_beyond_size_or_count_limits_are_rejected() {
        let mut catalog = Catalog::default();
        let mut large = write("a", None, None);
        large.value = Some(Bytes::from(vec![0; VALUE_BYTES_MAX + 1]));
        assert_eq!(
            set(&mut catalog, vec![large]),
            Err(CatalogError::ValuesFull)
        );
        let many = vec![write("a", Some(""), None); WRITES_PER_COMMAND_MAX + 1];
        assert_eq!(set(&mut catalog, many), Err(CatalogError::ValuesFull));
        catalog.values.bytes = TOTAL_BYTES_MAX;
        let one = vec![write("a", Some("1"), None)];
        assert_eq!(set(&mut catalog, one), Err(CatalogError::ValuesFull));
    }
}
