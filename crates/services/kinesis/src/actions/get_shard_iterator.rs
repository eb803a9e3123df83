//! `GetShardIterator`.

use levada_host::Failure;

use super::context::{Context, reference_of, stop_if_dry_run};
use super::opaque_tokens::ShardIterator;
use super::{errors, shards, start};
use crate::codec::{GetShardIteratorRequest, GetShardIteratorResponse};

pub(super) async fn call(
    cx: &Context<'_>,
    request: GetShardIteratorRequest,
) -> Result<GetShardIteratorResponse, Failure> {
    let text = request.shard_id.as_deref().unwrap_or_default();
    let reference = reference_of(&request)?;
    let Some(stream) = cx.find_usable(&reference).await? else {
        // AWS reports the shard as missing, not the stream.
        let owner = reference.arn.as_ref().map(|arn| arn.account);
        let owner = owner.unwrap_or(cx.caller.account);
        return Err(errors::no_shard_without_stream(text, reference.name, owner).into());
    };
    let shard = shards::find_for_iterator(&stream, text)?;
    let position = start::position_of(cx, &stream, shard, request.position()?).await?;
    stop_if_dry_run(cx, request.dry_run)?;
    let iterator = ShardIterator {
        account: stream.account,
        stream: stream.row.stream,
        name: reference.name.to_owned(),
        shard: shard.number,
        position,
        epoch: shard.epoch(),
        issued_ms: cx.host.now_ms(),
    };
    let signer = cx.token_signer();
    Ok(GetShardIteratorResponse {
        shard_iterator: iterator.encode(&signer),
    })
}
