//! Splits lists into pages. Each service keeps its own token format and error, which clients depend on.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;

/// Takes up to `limit` items. If more follow, also returns the cursor of the page's last item.
pub fn take<T, C>(
    items: impl IntoIterator<Item = T>,
    limit: usize,
    cursor: impl FnOnce(&T) -> C,
) -> (Vec<T>, Option<C>) {
    let mut page = items.into_iter().take(limit.saturating_add(1)).collect();
    let next = truncate(&mut page, limit, cursor);
    (page, next)
}

/// Like [`take`], in place.
pub fn truncate<T, C>(items: &mut Vec<T>, limit: usize, cursor: impl FnOnce(&T) -> C) -> Option<C> {
    items.get(limit)?;
    items.truncate(limit);
    items.last().map(cursor)
}

/// A cursor as an opaque token.
pub fn encode_token(cursor: &str) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(cursor)
}

/// The cursor in a token, or `None` if the token is invalid.
pub fn decode_token(token: &str) -> Option<String> {
    String::from_utf8(BASE64_URL_SAFE_NO_PAD.decode(token).ok()?).ok()
}
