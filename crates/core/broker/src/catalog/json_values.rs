//! Rows in JSON among the catalog's values: every node reads them without asking anybody. Each field that a later version adds
//! to a row has a default.

use levada_engine::proto::{CatalogRefusal, ValueWrite};
use levada_router::RouteError;
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::broker::Broker;

/// How often a change is made again when somebody else was faster.
const ATTEMPTS_MAX: usize = 16;
/// Rows that are read at once.
const PAGE: usize = 1_000;

/// A row that is kept as a value.
pub trait Document: Serialize + DeserializeOwned + PartialEq + Clone {
    /// The value's kind.
    const KIND: &'static str;
}

/// Why a row was not changed.
#[derive(Debug, Error)]
pub enum DocumentError<E> {
    /// What the change itself has against it.
    #[error("refused")]
    Refused(E),
    /// The catalog does not answer, or changes too often.
    #[error(transparent)]
    Route(#[from] RouteError),
    /// There is no more room for values.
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
        // The error's text can quote the row, which may hold a secret.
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

impl Broker {
    /// The row of that name, as this node knows it.
    pub fn document<T: Document>(&self, name: &str) -> Option<T> {
        self.try_document(name).ok()?
    }

    /// Like [`Self::document`], but distinguishes an unreadable row from a missing one.
    ///
    /// # Errors
    /// As [`decode_row`].
    pub fn try_document<T: Document>(&self, name: &str) -> Result<Option<T>, RouteError> {
        self.value(T::KIND, name)
            .map(|(value, _)| decode_row(T::KIND, name, &value))
            .transpose()
    }

    /// Every row whose name begins so, in order of name, as this node knows them.
    pub fn documents<T: Document>(&self, prefix: &str) -> Vec<(String, T)> {
        let mut found = Vec::new();
        let mut after: Option<String> = None;
        loop {
            let page = self.values(T::KIND, prefix, after.as_deref(), PAGE);
            let is_last = page.len() < PAGE;
            after = page.last().map(|(name, _)| name.clone());
            let read = |(name, value): (String, bytes::Bytes)| {
                let row = decode_row(T::KIND, &name, &value).ok()?;
                Some((name, row))
            };
            found.extend(page.into_iter().filter_map(read));
            if is_last {
                return found;
            }
        }
    }

    /// Changes the row of a name. `edit` gets what is there and gives what is to be; it runs again when somebody else was faster.
    ///
    /// # Errors
    /// As `edit` does; or the catalog takes no change.
    pub async fn change_document<T: Document, A, E>(
        &self,
        name: impl AsRef<str>,
        edit: impl Fn(Option<T>) -> Result<(Option<T>, A), E>,
    ) -> Result<A, DocumentError<E>> {
        let name = name.as_ref();
        for _ in 0..ATTEMPTS_MAX {
            self.catch_up_catalog().await?;
            let kept = self.value(T::KIND, name);
            let version = kept.as_ref().map_or(0, |(_, version)| *version);
            let before = kept
                .map(|(value, _)| decode_row::<T>(T::KIND, name, &value))
                .transpose()?;
            let (after, answer) = edit(before.clone()).map_err(DocumentError::Refused)?;
            if after == before {
                return Ok(answer);
            }
            let write = ValueWrite {
                kind: T::KIND.to_owned(),
                name: name.to_owned(),
                value: after.map(|row| serde_json::to_vec(&row).unwrap_or_default().into()),
                if_version: Some(version),
            };
            match self.set_values(vec![write]).await? {
                Ok(()) => return Ok(answer),
                Err(CatalogRefusal::Changed) => {}
                Err(_) => return Err(DocumentError::Full),
            }
        }
        Err(RouteError::Overloaded.into())
    }
}
