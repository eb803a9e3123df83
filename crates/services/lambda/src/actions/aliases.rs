//! Aliases.

use levada_host::Failure;
use levada_wire::lambda::LATEST;

use crate::actions::call::{Call, Page};
use crate::error::{
    FUNCTION_REVISION_ACTIONS, check_revision, conflict, invalid, invalid_untyped, not_found,
    resource_not_found,
};
use crate::format::new_id;
use crate::model::function::{Alias, Function};
use crate::model::name::{FunctionRef, ResourceKey};
use crate::shapes::{
    AliasConfiguration, AliasRoutingConfiguration, CreateAliasRequest, DeleteAliasRequest,
    GetAliasRequest, ListAliasesRequest, ListAliasesResponse, UpdateAliasRequest,
};

fn describe(key: &ResourceKey, name: &str, alias: Alias) -> AliasConfiguration {
    AliasConfiguration {
        alias_arn: Some(key.qualified_arn(Some(name))),
        name: Some(name.to_owned()),
        function_version: Some(alias.version),
        description: Some(alias.description),
        revision_id: Some(alias.revision),
        routing_config: alias.canary.map(|canary| AliasRoutingConfiguration {
            additional_version_weights: Some([canary].into()),
        }),
    }
}

fn canary(routing: AliasRoutingConfiguration) -> Result<Option<(String, f64)>, Failure> {
    let mut weights = routing.additional_version_weights.unwrap_or_default();
    if weights.len() > 1 {
        return Err(invalid(
            "Number of items in AdditionalVersionWeights cannot be greater than 1",
        ));
    }
    Ok(weights.pop_first())
}

async fn check_versions(call: &Call<'_>, key: &ResourceKey, alias: &Alias) -> Result<(), Failure> {
    call.resolve(&FunctionRef::new(key, Some(&alias.version)))
        .await?;
    let Some((canary, _)) = &alias.canary else {
        return Ok(());
    };
    if alias.version == LATEST {
        return Err(invalid_untyped(
            "$LATEST is not supported for an alias pointing to more than 1 version",
        ));
    }
    if *canary == alias.version {
        return Err(invalid(format!(
            "Invalid function version {canary}. Function version {canary} is already included in routing configuration."
        )));
    }
    call.resolve(&FunctionRef::new(key, Some(canary)))
        .await
        .map(drop)
}

pub(super) async fn create(
    call: &Call<'_>,
    input: CreateAliasRequest,
) -> Result<AliasConfiguration, Failure> {
    let (key, name) = (call.authorize(&input.function_name, None)?.key, input.name);
    let alias = Alias {
        version: input.function_version,
        description: input.description.unwrap_or_default(),
        revision: new_id(),
        canary: canary(input.routing_config.unwrap_or_default())?,
    };
    check_versions(call, &key, &alias).await?;
    call.update_function(&key, &|function| match function
        .aliases
        .insert(name.clone(), alias.clone())
    {
        Some(_) => Err(conflict(format!(
            "Alias already exists: {}:{name}",
            key.arn()
        ))),
        None => Ok(()),
    })
    .await?;
    Ok(describe(&key, &name, alias))
}

pub(super) async fn update(
    call: &Call<'_>,
    input: UpdateAliasRequest,
) -> Result<AliasConfiguration, Failure> {
    let (key, name) = (call.authorize(&input.function_name, None)?.key, input.name);
    let missing = || not_found(format!("Alias not found: {}:{name}", key.arn()));
    let routing = input.routing_config.map(canary).transpose()?;
    call.broker.catch_up_catalog().await?;
    let mut function = Function::find(call.broker, &key).ok_or_else(missing)?;
    let previous = function.aliases.remove(&name).ok_or_else(missing)?;
    let alias = Alias {
        version: input.function_version.unwrap_or(previous.version),
        description: input.description.unwrap_or(previous.description),
        revision: new_id(),
        canary: routing.unwrap_or(previous.canary),
    };
    check_versions(call, &key, &alias).await?;
    let expected = input.revision_id.unwrap_or(previous.revision);
    call.update_function(&key, &|function| {
        let replaced = function.aliases.insert(name.clone(), alias.clone());
        check_revision(
            Some(&expected),
            &replaced.ok_or_else(missing)?.revision,
            FUNCTION_REVISION_ACTIONS,
        )
    })
    .await?;
    Ok(describe(&key, &name, alias))
}

pub(super) async fn delete(call: &Call<'_>, input: DeleteAliasRequest) -> Result<(), Failure> {
    let key = call.authorize(&input.function_name, None)?.key;
    call.update_function(&key, &|function| {
        function.aliases.remove(&input.name);
        function.scopes.remove(&input.name);
        Ok(())
    })
    .await
    .map(drop)
}

pub(super) async fn get(
    call: &Call<'_>,
    input: GetAliasRequest,
) -> Result<AliasConfiguration, Failure> {
    let (key, _) = call.authorized_function(&input.function_name).await?;
    let mut resolved = call
        .resolve_scope(&FunctionRef::new(&key, Some(&input.name)))
        .await?;
    let alias = resolved.function.aliases.remove(&input.name);
    Ok(describe(
        &key,
        &input.name,
        alias.ok_or_else(resource_not_found)?,
    ))
}

pub(super) async fn list(
    call: &Call<'_>,
    input: ListAliasesRequest,
) -> Result<ListAliasesResponse, Failure> {
    let (key, function) = call.authorized_function(&input.function_name).await?;
    let version = input.function_version.as_ref();
    let aliases = function
        .aliases
        .into_iter()
        .filter(|(_, alias)| version.is_none_or(|version| alias.version == *version))
        .map(|(name, alias)| (name.clone(), describe(&key, &name, alias)));
    let (page, next_marker) = Page::new(input.marker, input.max_items).select(aliases);
    Ok(ListAliasesResponse {
        aliases: Some(page),
        next_marker,
    })
}
