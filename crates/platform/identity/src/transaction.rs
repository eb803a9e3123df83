//! Optimistic transactions over identity rows. The writes are applied atomically, and only if the rows that they
//! replace have not changed since they were read.

use std::cell::RefCell;
use std::collections::BTreeMap;

use bytes::Bytes;
use levada_broker::{RouteError, decode_row};
use levada_engine::proto::ValueWrite;
use levada_types::AccountId;

use crate::error::IdentityError;
use crate::limits::{PAGE_DEFAULT, PAGE_MAX};
use crate::rows::Row;

/// The source of values: the catalog, or a map in tests.
pub trait Values {
    /// A value and its version.
    fn get(&self, kind: &str, name: &str) -> Option<(Bytes, u64)>;
    /// Up to `max` values of a kind whose names start with `prefix` and follow `after`, ordered by name.
    fn page(
        &self,
        kind: &str,
        prefix: &str,
        after: Option<&str>,
        max: usize,
    ) -> Vec<(String, Bytes)>;
}

/// One IAM operation on one account.
pub struct Transaction<'a> {
    values: &'a dyn Values,
    /// The account that it applies to.
    pub(crate) account: AccountId,
    /// The start time, in milliseconds since the epoch.
    pub(crate) now_ms: u64,
    writes: Vec<ValueWrite>,
    /// The versions of the rows that were read, by kind and name.
    seen: RefCell<BTreeMap<(&'static str, String), u64>>,
}

/// One page of a list, with the marker of the next page.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page<T> {
    /// In order of name.
    pub items: Vec<T>,
    /// Set if more items follow.
    pub marker: Option<String>,
}

impl<T> Page<T> {
    /// A page of `items`, which are sorted by `key`. Without a limit it has all that follow the marker.
    pub fn from_sorted(
        items: impl IntoIterator<Item = T>,
        paging: Paging<'_>,
        key: impl Fn(&T) -> String,
    ) -> Self {
        let follows = |item: &T| paging.marker.is_none_or(|marker| *key(item) > *marker);
        let mut rest = items.into_iter().filter(follows);
        let limit = paging.max.unwrap_or(usize::MAX);
        let items: Vec<T> = rest.by_ref().take(limit).collect();
        let marker = rest.next().and(items.last()).map(&key);
        Self { items, marker }
    }

    /// Converts each item.
    pub fn map<U>(self, convert: impl FnMut(T) -> U) -> Page<U> {
        Page {
            items: self.items.into_iter().map(convert).collect(),
            marker: self.marker,
        }
    }

    /// A single page with all items.
    pub(crate) fn single(items: Vec<T>) -> Self {
        Self {
            items,
            marker: None,
        }
    }
}

/// Selects a page.
#[derive(Clone, Copy, Debug, Default)]
pub struct Paging<'a> {
    /// The marker from the previous page.
    pub marker: Option<&'a str>,
    /// The maximum number of items.
    pub max: Option<usize>,
}

impl Paging<'_> {
    pub(crate) fn max(&self) -> usize {
        self.max.unwrap_or(PAGE_DEFAULT).min(PAGE_MAX)
    }
}

impl<'a> Transaction<'a> {
    /// Starts a transaction.
    pub fn new(values: &'a dyn Values, account: AccountId, now_ms: u64) -> Self {
        Self {
            values,
            account,
            now_ms,
            writes: Vec::new(),
            seen: RefCell::default(),
        }
    }

    /// The account that it applies to.
    pub fn account(&self) -> AccountId {
        self.account
    }

    /// The start time, in milliseconds since the epoch.
    pub fn now_ms(&self) -> u64 {
        self.now_ms
    }

    /// The source of its reads.
    pub(crate) fn values(&self) -> &dyn Values {
        self.values
    }

    /// The writes to commit.
    pub fn into_writes(self) -> Vec<ValueWrite> {
        self.writes
    }

    /// The name of a row's catalog value. Names are case-insensitive.
    fn value_name<T: Row>(&self, name: &str) -> String {
        if T::IS_GLOBAL {
            name.to_owned()
        } else {
            format!("{}/{}", self.account, name.to_lowercase())
        }
    }

    /// Reads a row by name, including this transaction's own writes.
    pub fn find<T: Row>(&self, name: &str) -> Option<T> {
        self.try_find(name)?.ok()
    }

    /// Like [`Self::find`], but distinguishes an unreadable row from a missing one.
    pub(crate) fn try_find<T: Row>(&self, name: &str) -> Option<Result<T, RouteError>> {
        let name = self.value_name::<T>(name);
        let is_match = |write: &&ValueWrite| write.kind == T::KIND && write.name == name;
        let value = match self.writes.iter().find(is_match) {
            Some(written) => written.value.clone(),
            None => {
                let found = self.values.get(T::KIND, &name);
                let version = found.as_ref().map_or(0, |(_, version)| *version);
                let row_key = (T::KIND, name.clone());
                // A write can be derived from any read, so the first one determines its condition.
                self.seen.borrow_mut().entry(row_key).or_insert(version);
                found.map(|(value, _)| value)
            }
        };
        Some(decode_row(T::KIND, &name, &value?))
    }

    /// Creates or replaces a row. A row that is replaced must have been read first.
    pub fn put<T: Row>(&mut self, name: &str, row: &T) {
        let value = serde_json::to_vec(row).unwrap_or_default();
        self.write::<T>(name, Some(value.into()));
    }

    /// Removes a row, which must have been read first.
    pub fn remove<T: Row>(&mut self, name: &str) {
        self.write::<T>(name, None);
    }

    fn write<T: Row>(&mut self, name: &str, value: Option<Bytes>) {
        let name = self.value_name::<T>(name);
        let seen = self.seen.get_mut().get(&(T::KIND, name.clone())).copied();
        self.writes
            .retain(|write| write.kind != T::KIND || write.name != name);
        self.writes.push(ValueWrite {
            kind: T::KIND.to_owned(),
            name,
            value,
            // A row that was not read must not exist yet.
            if_version: Some(seen.unwrap_or(0)),
        });
    }

    /// A page of the account's rows that satisfy `predicate`.
    pub fn list<T: Row>(
        &self,
        paging: Paging<'_>,
        name_of: impl Fn(&T) -> &str,
        predicate: impl Fn(&T) -> bool,
    ) -> Page<T> {
        let prefix = format!("{}/", self.account);
        let mut after = paging.marker.map(|marker| self.value_name::<T>(marker));
        let mut items: Vec<T> = Vec::new();
        loop {
            let page = self
                .values
                .page(T::KIND, &prefix, after.as_deref(), PAGE_MAX);
            let Some((last, _)) = page.last() else {
                return Page::single(items);
            };
            after = Some(last.clone());
            for (name, value) in page {
                let Ok(row) = decode_row::<T>(T::KIND, &name, &value) else {
                    continue;
                };
                if !predicate(&row) {
                    continue;
                }
                if items.len() == paging.max() {
                    let marker = items.last().map(|last| name_of(last).to_owned());
                    return Page { items, marker };
                }
                items.push(row);
            }
        }
    }
}

impl Transaction<'_> {
    /// Up to `max` of the account's rows whose names start with `prefix`, ordered by name, without this transaction's
    /// writes. An unreadable row is logged, and returned as an error.
    pub fn list_by_prefix<T: Row>(
        &self,
        prefix: &str,
        max: usize,
    ) -> Vec<Result<T, IdentityError>> {
        let prefix = self.value_name::<T>(prefix);
        let values = self.values.page(T::KIND, &prefix, None, max);
        let read = |(name, value): (String, Bytes)| Ok(decode_row(T::KIND, &name, &value)?);
        values.into_iter().map(read).collect()
    }

    /// All of the account's rows that satisfy `predicate`, each mapped by `convert`.
    pub fn all<T: Row, S>(
        &self,
        name_of: impl Fn(&T) -> &str,
        predicate: impl Fn(&T) -> bool,
        convert: impl Fn(T) -> S,
    ) -> Vec<S> {
        let mut all = Vec::new();
        let mut last_name = None;
        loop {
            let paging = Paging {
                marker: last_name.as_deref(),
                max: Some(PAGE_MAX),
            };
            let page = self.list(paging, &name_of, &predicate);
            all.extend(page.items.into_iter().map(&convert));
            last_name = page.marker;
            if last_name.is_none() {
                return all;
            }
        }
    }
}

/// A page of names that are already in memory.
pub(crate) fn page_of<'n>(
    names: impl Iterator<Item = &'n String>,
    paging: Paging<'_>,
) -> Page<String> {
    let max = Some(paging.max());
    Page::from_sorted(names.cloned(), Paging { max, ..paging }, String::clone)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::rows::Role;

    /// Another writer changes the row after every read.
    struct Contended(Cell<u64>);

    impl Values for Contended {
        fn get(&self, _: &str, _: &str) -> Option<(Bytes, u64)> {
            Some((Bytes::from_static(b"{}"), self.0.replace(self.0.get() + 1)))
        }

        fn page(&self, _: &str, _: &str, _: Option<&str>, _: usize) -> Vec<(String, Bytes)> {
            vec![("damaged".to_owned(), Bytes::from_static(b"{"))]
        }
    }

    #[test]
    fn unreadable_row_is_reported() {
        let values = Contended(Cell::new(1));
        let rows = Transaction::new(&values, AccountId::DEFAULT, 0).list_by_prefix::<Role>("", 1);
        assert!(matches!(
            rows[..],
            [Err(IdentityError::Route(RouteError::Unreadable(_)))]
        ));
    }

    #[test]
    fn second_read_does_not_hide_a_concurrent_change() {
        let values = Contended(Cell::new(1));
        let mut transaction = Transaction::new(&values, AccountId::DEFAULT, 0);
        transaction.find::<Role>("role");
        transaction.find::<Role>("role");
        transaction.remove::<Role>("role");
        assert_eq!(transaction.into_writes()[0].if_version, Some(1));
    }
}
