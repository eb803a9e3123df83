//! Publishes, lists and deletes versions.

use levada_host::{Failure, Host};
use levada_wire::lambda::LATEST;

use crate::actions::call::{Call, Page};
use crate::actions::settings;
use crate::error::{
    FUNCTION_REVISION_ACTIONS, check_revision, conflict, function_not_found, invalid, write_failure,
};
use crate::model::function::Function;
use crate::model::name::{FunctionRef, ResourceKey};
use crate::model::rows_under;
use crate::model::version::Version;
use crate::shapes::{
    FunctionConfiguration, ListVersionsByFunctionRequest, ListVersionsByFunctionResponse,
    PublishVersionRequest,
};

pub(super) async fn publish(
    call: &Call<'_>,
    input: PublishVersionRequest,
) -> Result<FunctionConfiguration, Failure> {
    let (key, _) = call.authorized_function(&input.function_name).await?;
    publish_latest(call, &key, input).await
}

/// Publishes `$LATEST`, or returns the last version if nothing has changed since.
pub(super) async fn publish_latest(
    call: &Call<'_>,
    key: &ResourceKey,
    options: PublishVersionRequest,
) -> Result<FunctionConfiguration, Failure> {
    let allocate = |row: Option<Function>| {
        let mut function = row.ok_or_else(|| function_not_found(&key.arn()))?;
        check_revision(
            options.revision_id.as_deref(),
            &function.revision,
            FUNCTION_REVISION_ACTIONS,
        )?;
        let current = &function.code_sha256;
        if let Some(expected) = options.code_sha256.as_ref().filter(|hash| *hash != current) {
            return Err(invalid(format!(
                "CodeSHA256 ({expected}) is different from current CodeSHA256 in $LATEST ({current}). Please try again with the CodeSHA256 in $LATEST."
            )));
        }
        let version = match Version::find(call.broker, key, &function.last_version.to_string()) {
            Some(last) if last.is_current(&function) => last,
            _ => {
                function.bump_revision(None);
                Version::next(&function, options.description.clone())
            }
        };
        function.last_version = version.number;
        Ok((Some(function.clone()), (function, version)))
    };
    let allocated = call
        .broker
        .catalog()
        .change_document(key.to_string(), allocate)
        .await;
    let (function, version) = allocated.map_err(write_failure)?;
    call.replace(key.version_row(version.number), Some(&version))
        .await?;
    let target = FunctionRef::new(key, Some(&version.number.to_string()));
    Ok(settings::describe(
        call.host,
        &target,
        &function,
        Some(&version),
    ))
}

/// `$LATEST` and all published versions, with their pagination markers.
pub(super) fn summaries(
    host: &Host,
    key: &ResourceKey,
    function: &Function,
) -> impl Iterator<Item = (String, FunctionConfiguration)> {
    let latest = settings::summarize(host, &FunctionRef::new(key, Some(LATEST)), function, None);
    let published = rows_under(host.broker(), key)
        .into_iter()
        .map(|version: Version| {
            let target = FunctionRef::new(key, Some(&version.number.to_string()));
            (
                format!("{:012}", version.number),
                settings::summarize(host, &target, function, Some(&version)),
            )
        });
    std::iter::once((LATEST.to_owned(), latest)).chain(published)
}

pub(super) async fn list(
    call: &Call<'_>,
    input: ListVersionsByFunctionRequest,
) -> Result<ListVersionsByFunctionResponse, Failure> {
    let (key, function) = call.authorized_function(&input.function_name).await?;
    call.broker.catch_up_catalog().await?;
    let (page, next_marker) =
        Page::new(input.marker, input.max_items).select(summaries(call.host, &key, &function));
    Ok(ListVersionsByFunctionResponse {
        versions: Some(page),
        next_marker,
    })
}

/// Deletes a version that no alias refers to.
pub(super) async fn delete(call: &Call<'_>, target: &FunctionRef) -> Result<(), Failure> {
    let key = &target.key;
    let version = call
        .try_resolve(target)
        .await?
        .and_then(|resolved| resolved.version);
    let version = version.ok_or_else(|| function_not_found(&key.arn()))?;
    let number = version.number.to_string();
    call.update_function(key, &|function| {
        let aliases = function
            .aliases
            .iter()
            .filter(|(_, alias)| alias.versions().any(|version| version == number));
        let names = aliases
            .map(|(name, _)| name.as_str())
            .collect::<Vec<_>>()
            .join(", ");
        if !names.is_empty() {
            return Err(conflict(format!(
                "Unable to delete version because the following aliases reference it: [{names}]"
            )));
        }
        function.scopes.remove(&number);
        Ok(())
    })
    .await?;
    call.replace::<Version>(key.version_row(version.number), None)
        .await?;
    Ok(())
}

/// Deletes the versions of a deleted function.
pub(super) async fn delete_all(call: &Call<'_>, key: &ResourceKey) -> Result<(), Failure> {
    let versions: Vec<Version> = rows_under(call.broker, key);
    for version in versions {
        call.replace::<Version>(key.version_row(version.number), None)
            .await?;
    }
    Ok(())
}
