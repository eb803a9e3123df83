//! Selects the data key of the next backup in a set.

use levada_storage::master::DataKey;
use levada_storage::{MasterKeys, WrappedKey};

use super::client::invalid_response;
use super::manifest::Manifest;
use super::protocol::StartResponse;
use crate::backup::BackupError;
use crate::backup::new_cluster::failed;

/// The data key under the operator's key if there is one, or else under the node's master key. The operator's key
/// continues to use a data key that it wrapped for one of `previous`, so that the stored data can be reused.
pub(super) fn data_key(
    operator_key: Option<&MasterKeys>,
    started: &StartResponse,
    previous: [&Manifest; 2],
) -> Result<Option<(DataKey, WrappedKey)>, BackupError> {
    let Some(keys) = operator_key else {
        let decode = |(hex, wrapped): (String, WrappedKey)| {
            let key = MasterKeys::data_key(&hex);
            Ok((
                key.ok_or_else(|| invalid_response("malformed encryption key"))?,
                wrapped,
            ))
        };
        return started.encryption.clone().map(decode).transpose();
    };
    let mut stored = previous.into_iter().filter_map(Manifest::key);
    let key = match stored.find(|wrapped| wrapped.master == keys.current.name()) {
        Some(wrapped) => MasterKeys::unwrap(Some(keys), &wrapped).map(|key| (key, wrapped)),
        None => keys.generate(),
    };
    key.map(Some).map_err(failed)
}
