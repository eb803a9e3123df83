//! Typed JSON rows that are stored as catalog values, so every node reads them locally. A field that a later version
//! adds to a row must have a default.

use levada_engine::proto::{CatalogError, ValueWrite};
use levada_router::RouteError;
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::broker::CatalogValues;

/// Maximum number of attempts at an update that conflicts with concurrent updates.
const UPDATE_ATTEMPTS_MAX: usize = 16;
/// Number of rows that a listing reads each time it locks the catalog.
const ROWS_PER_PAGE: usize = 128;

/// A row that is stored as JSON in a catalog value.
pub trait Document: Serialize + DeserializeOwned + PartialEq + Clone {
    /// The kind under which the catalog stores rows of this type.
    const KIND: &'static str;
}

/// Why a row was not changed.
#[derive(Debug, Error)]
pub enum DocumentError<E> {
    /// The edit function returned this error.
    #[error("refused")]
    Rejected(E),
    /// The catalog is unavailable, or every attempt conflicted with another update.
    #[error(transparent)]
    Route(#[from] RouteError),
    /// The catalog has no space for more values.
    #[error("the cluster's metadata store is full; delete unused resources")]
    Full,
}

/// Decodes a stored JSON row.
///
/// # Errors
/// The row is damaged, or was written by a newer version. Callers must not treat it as absent.
pub fn decode_row<T: DeserializeOwned>(
    kind: &str,
    name: &str,
    value: &[u8],
) -> Result<T, RouteError> {
    serde_json::from_slice(value).map_err(|error| {
        // The error's text is not logged, because it can quote the row, which may contain a secret.
        let (category, column) = (error.classify(), error.column());
        tracing::error!(
            kind,
            name,
            ?category,
            column,
            "failed to decode a stored metadata record"
        );
        RouteError::Unreadable(format!(
            "the stored {kind} {name} is damaged, or was written by a newer version of Levada"
        ))
    })
}

impl CatalogValues {
    /// Reads a row from the local catalog. Returns `None` if it is missing or unreadable.
    pub fn document<T: Document>(&self, name: &str) -> Option<T> {
        self.try_document(name).ok()?
    }

    /// Like [`Self::document`], but distinguishes an unreadable row from a missing one.
    ///
    /// # Errors
    /// See [`decode_row`].
    pub fn try_document<T: Document>(&self, name: &str) -> Result<Option<T>, RouteError> {
        self.value(T::KIND, name)
            .map(|(value, _)| decode_row(T::KIND, name, &value))
            .transpose()
    }

    /// Lists the readable rows in the local catalog whose name starts with `prefix`, ordered by name.
    pub fn documents<T: Document>(&self, prefix: &str) -> Vec<(String, T)> {
        self.documents_after(prefix, None).collect()
    }

    /// Like [`Self::documents`], from after the row whose name is `prefix` followed by `after`. Rows are read as the
    /// iterator advances, so a page of a list costs only its own rows.
    pub fn documents_after<T: Document>(
        &self,
        prefix: &str,
        after: Option<&str>,
    ) -> impl Iterator<Item = (String, T)> + use<T> {
        let after = after.map(|name| format!("{prefix}{name}"));
        self.scan_values(T::KIND, prefix, after)
            .filter_map(|(name, value)| {
                let row = decode_row(T::KIND, &name, &value).ok()?;
                Some((name, row))
            })
    }

    /// The values of a kind whose names start with `prefix` and follow `after`, read as the iterator advances.
    pub fn scan_values(
        &self,
        kind: &'static str,
        prefix: &str,
        mut after: Option<String>,
    ) -> impl Iterator<Item = (String, bytes::Bytes)> + use<> {
        let (broker, prefix) = (crate::Broker::clone(self), prefix.to_owned());
        let pages = std::iter::from_fn(move || {
            let page = broker
                .catalog()
                .values(kind, &prefix, after.as_deref(), ROWS_PER_PAGE);
            after = Some(page.last()?.0.clone());
            Some(page)
        });
        pages.flatten()
    }

    /// Updates a row with optimistic concurrency. `edit` maps the current row to the new row and a result, and is
    /// called again after a conflict.
    ///
    /// # Errors
    /// `edit` fails, or the catalog is unavailable or full.
    pub async fn change_document<T: Document, A, E>(
        &self,
        name: impl AsRef<str>,
        edit: impl Fn(Option<T>) -> Result<(Option<T>, A), E>,
    ) -> Result<A, DocumentError<E>> {
        let name = name.as_ref();
        for _ in 0..UPDATE_ATTEMPTS_MAX {
            self.catch_up_catalog().await?;
            let stored = self.value(T::KIND, name);
            let version = stored.as_ref().map_or(0, |(_, version)| *version);
            let before = stored
                .map(|(value, _)| decode_row::<T>(T::KIND, name, &value))
                .transpose()?;
            let (after, result) = edit(before.clone()).map_err(DocumentError::Rejected)?;
            if after == before {
                return Ok(result);
            }
            let write = ValueWrite {
                kind: T::KIND.to_owned(),
                name: name.to_owned(),
                value: after.map(|row| serde_json::to_vec(&row).unwrap_or_default().into()),
                if_version: Some(version),
            };
            match self.set_values(vec![write]).await? {
                Ok(()) => return Ok(result),
                Err(CatalogError::Changed) => {}
                Err(_) => return Err(DocumentError::Full),
            }
        }
        Err(RouteError::Overloaded.into())
    }
}
