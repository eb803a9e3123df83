//! Rows in JSON among the catalog's values: every node reads them without asking anybody. Each field that a later version adds
//! to a row has a default.

use levada_engine::proto::{CatalogRefusal, ValueWrite};
use levada_router::RouteError;
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::Broker;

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

fn parsed<T: Document>(name: &str, value: &[u8]) -> Option<T> {
    let row = serde_json::from_slice(value);
    row.inspect_err(|error| tracing::error!(kind = T::KIND, name, %error, "failed to decode a stored metadata record"))
        .ok()
}

impl Broker {
    /// The row of that name, as this node knows it.
    pub fn document<T: Document>(&self, name: &str) -> Option<T> {
        let (value, _) = self.value(T::KIND, name)?;
        parsed(name, &value)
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
                let row = parsed(&name, &value)?;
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
            let before = kept.and_then(|(value, _)| parsed::<T>(name, &value));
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
