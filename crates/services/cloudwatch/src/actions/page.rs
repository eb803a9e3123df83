//! Pagination tokens: a cursor as base64-encoded JSON.

use levada_host::pagination;
use levada_wire::AwsError;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::shapes::ErrorKind;

pub(super) fn encode(cursor: &impl Serialize) -> String {
    pagination::encode_token(&serde_json::to_string(cursor).unwrap_or_default())
}

/// Decodes a pagination token. An empty token counts as absent.
pub(super) fn decode<T: DeserializeOwned>(token: Option<&str>) -> Result<Option<T>, AwsError> {
    let Some(token) = token.filter(|token| !token.is_empty()) else {
        return Ok(None);
    };
    let json = pagination::decode_token(token).unwrap_or_default();
    let invalid = |_| ErrorKind::InvalidNextToken.error("The next token specified is invalid.");
    serde_json::from_str(&json).map(Some).map_err(invalid)
}

/// Takes a page. If more items follow, also returns the token of the page's last item.
pub(super) fn take<T, C: Serialize>(
    items: impl Iterator<Item = T>,
    limit: usize,
    cursor: impl Fn(&T) -> &C,
) -> (Vec<T>, Option<String>) {
    pagination::take(items, limit, |last| encode(cursor(last)))
}
