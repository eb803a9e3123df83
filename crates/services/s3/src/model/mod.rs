//! The stored data of a bucket.

pub(crate) mod event;
pub(crate) mod keys;
pub(crate) mod lifecycle;
pub(crate) mod notification;
pub(crate) mod object;
pub(crate) mod public_access;

use levada_broker::RouteError;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::Result;

pub(crate) fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

pub(crate) fn from_json<T: DeserializeOwned>(json: &[u8]) -> Result<T> {
    serde_json::from_slice(json).map_err(|error| RouteError::Unreadable(error.to_string()).into())
}
