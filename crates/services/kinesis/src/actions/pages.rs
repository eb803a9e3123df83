//! Paging for listings: page sizes, starting points and page tokens.

use levada_broker::Stream;
use levada_host::pagination;

use super::context::Context;
use super::opaque_tokens::{Fields, Kind, TOKEN_TTL_MS};
use crate::codec::{KinesisError, KinesisErrorKind, ShardId};

/// The size of a page. As on AWS, `max` is the default and the upper bound.
pub(super) fn size(requested: Option<i64>, max: usize) -> usize {
    let requested = requested.and_then(|n| usize::try_from(n).ok());
    requested.unwrap_or(max).min(max)
}

/// The first `max` rows, and whether there are more.
pub(super) fn take_page<T>(rows: impl Iterator<Item = T>, max: usize) -> (Vec<T>, bool) {
    let (page, next) = pagination::take(rows, max, |_| ());
    (page, next.is_some())
}

/// Parses the ID of the shard after which a page starts. That shard may have expired.
pub(super) fn shard_after(
    text: Option<&str>,
    stream: &Stream,
) -> Result<Option<u32>, KinesisError> {
    let Some(text) = text else { return Ok(None) };
    let ShardId(number) = text
        .parse()
        .map_err(|_| KinesisError::could_not_find_shard(text, &stream.row.name, stream.account))?;
    Ok(Some(u32::try_from(number).unwrap_or(u32::MAX)))
}

/// Builds a page token from the current time and the state that the next page needs.
pub(super) fn token(cx: &Context<'_>, kind: Kind, numbers: &[u64], text: &str) -> String {
    let mut fields = cx.host.now_ms().to_be_bytes().to_vec();
    numbers
        .iter()
        .for_each(|n| fields.extend_from_slice(&n.to_be_bytes()));
    fields.extend_from_slice(text.as_bytes());
    let signer = cx.token_signer();
    signer.sign(kind, &fields)
}

/// Decodes the `N` numbers and the text of a page token. Fails if the token is invalid, expired or from another
/// listing.
pub(super) fn open<const N: usize>(
    cx: &Context<'_>,
    kind: Kind,
    token: &str,
) -> Result<([u64; N], String), KinesisError> {
    let invalid = || KinesisError::invalid_argument("Invalid NextToken.");
    let fields = cx.token_signer().verify(kind, token).ok_or_else(invalid)?;
    let mut fields = Fields(&fields);
    let issued_ms = fields.u64().ok_or_else(invalid)?;
    if cx.host.now_ms().saturating_sub(issued_ms) > TOKEN_TTL_MS {
        return Err(KinesisError::new(
            KinesisErrorKind::ExpiredNextToken,
            "The NextToken has expired. Tokens are valid for 300 seconds.",
        ));
    }
    let mut numbers = [0; N];
    for number in &mut numbers {
        *number = fields.u64().ok_or_else(invalid)?;
    }
    Ok((numbers, fields.text().ok_or_else(invalid)?))
}
