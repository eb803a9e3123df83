//! Aliases. Changing one requires permission on the alias and on its key.

use levada_identity::Transaction;
use levada_types::Timestamp;

use crate::call::{Call, Result, invalid, paging};
use crate::model::{Alias, Key};
use crate::shapes::{self, ErrorKind};

pub(super) async fn create(call: Call<'_>, input: shapes::CreateAliasRequest) -> Result<()> {
    let name = &input.alias_name;
    call.transact(&|tx| {
        let key = target(&call, tx, name, &input.target_key_id)?;
        if call.find_alias(tx, name).is_ok() {
            let message = format!("An alias with the name {} already exists", call.arn(name));
            return Err(ErrorKind::AlreadyExists.error(message).into());
        }
        insert(&call, tx, name, &key);
        Ok(())
    })
    .await
}

pub(super) async fn update(call: Call<'_>, input: shapes::UpdateAliasRequest) -> Result<()> {
    call.transact(&|tx| {
        let key = target(&call, tx, &input.alias_name, &input.target_key_id)?;
        let mut alias = call.find_alias(tx, &input.alias_name)?;
        // Authorize the alias's current key too. Otherwise the owner of any key could redirect other users' encryption
        // to it.
        if let Some(previous) = tx.find(&Key::row_name(call.region, &alias.key_id)) {
            call.authorize(tx, &previous)?;
        }
        (alias.key_id, alias.updated_ms) = (key.id, tx.now_ms());
        tx.put(&alias.row_name, &alias);
        Ok(())
    })
    .await
}

pub(super) async fn delete(call: Call<'_>, input: shapes::DeleteAliasRequest) -> Result<()> {
    check_name(&input.alias_name)?;
    call.transact(&|tx| {
        let alias = call.find_alias(tx, &input.alias_name)?;
        match tx.find(&Key::row_name(call.region, &alias.key_id)) {
            Some(key) => call.authorize(tx, &key)?,
            None => call.authorize_account()?,
        }
        call.authorize_dependent(call.operation, &call.arn(&alias.name))?;
        tx.remove::<Alias>(&alias.row_name);
        Ok(())
    })
    .await
}

pub(super) async fn list(
    call: Call<'_>,
    input: shapes::ListAliasesRequest,
) -> Result<shapes::ListAliasesResponse> {
    let call = call.for_key(input.key_id.as_deref().unwrap_or_default());
    let key_id = match input.key_id {
        Some(_) => Some(call.read_key().await?.id),
        None => call.authorize_account().map(|()| None)?,
    };
    let matches = |alias: &Alias| {
        alias.region == call.region && key_id.as_ref().is_none_or(|id| *id == alias.key_id)
    };
    let paging = paging(&input.marker, input.limit);
    let page = call
        .transact(&|tx| Ok(tx.list(paging, |alias: &Alias| &alias.row_name, matches)))
        .await?;
    let page = page.map(|alias| shapes::AliasListEntry {
        alias_arn: Some(call.arn(&alias.name)),
        alias_name: Some(alias.name),
        target_key_id: Some(alias.key_id),
        creation_date: Some(Timestamp::from_millis(alias.created_ms)),
        last_updated_date: Some(Timestamp::from_millis(alias.updated_ms)),
    });
    Ok(shapes::ListAliasesResponse {
        aliases: Some(page.items),
        truncated: Some(page.marker.is_some()),
        next_marker: page.marker,
    })
}

pub(super) fn insert(call: &Call<'_>, tx: &mut Transaction<'_>, name: &str, key: &Key) {
    let alias = Alias {
        row_name: call.alias_row_name(name),
        region: key.region.clone(),
        name: name.to_owned(),
        key_id: key.id.clone(),
        created_ms: tx.now_ms(),
        updated_ms: tx.now_ms(),
    };
    tx.put(&alias.row_name, &alias);
}

/// The key that an alias will point to, if the caller may change both.
fn target(call: &Call<'_>, tx: &Transaction<'_>, alias: &str, key_id: &str) -> Result<Key> {
    check_name(alias)?;
    let key = call.find_key(tx, key_id)?;
    call.authorize(tx, &key)?;
    call.authorize_dependent(call.operation, &call.arn(alias))?;
    Ok(key)
}

fn check_name(name: &str) -> Result<()> {
    if !name.starts_with("alias/") {
        let message = "Alias must start with the prefix \"alias/\". Please see https://docs.aws.amazon.com/kms/latest/developerguide/kms-alias.html";
        return Err(invalid(message));
    }
    if name.starts_with("alias/aws/") {
        return Err(ErrorKind::NotAuthorized.error("").into());
    }
    Ok(())
}
