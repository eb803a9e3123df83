//! Pagination tokens: a stream name or an index position, in base64.

use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use levada_host::Failure;

use crate::errors::invalid_argument;

pub(super) const PAGE_ITEMS_DEFAULT: usize = 100;

pub(super) fn encode_token(cursor: impl ToString) -> String {
    STANDARD.encode(cursor.to_string())
}

/// Returns the default cursor if there is no token.
pub(super) fn decode_token<T: FromStr + Default>(token: Option<String>) -> Result<T, Failure> {
    let decode = |token| {
        String::from_utf8(STANDARD.decode(token).ok()?)
            .ok()?
            .parse()
            .ok()
    };
    token
        .map_or(Some(T::default()), decode)
        .ok_or_else(|| invalid_argument("Invalid NextToken"))
}
