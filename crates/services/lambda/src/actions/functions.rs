//! Creates, describes, updates and deletes functions.
//!
//! Changes take effect immediately. Their responses still report a change in progress under a transient revision, as
//! AWS's do.

use levada_broker::Document as _;
use levada_host::Failure;
use levada_shapes::Convert as _;
use levada_wire::lambda::LATEST;

use crate::actions::call::{Call, Page};
use crate::actions::code::Package;
use crate::actions::tags::check_tag_count;
use crate::actions::{settings, signing, versions};
use crate::api::EXTENSION_PREFIX;
use crate::error::{
    FUNCTION_REVISION_ACTIONS, check_revision, conflict, function_not_found, invalid,
};
use crate::format::new_id;
use crate::limits::FUNCTIONS_MAX;
use crate::model::function::Function;
use crate::model::name::{FunctionRef, ResourceKey, is_version_number};
use crate::shapes::{
    Concurrency, CreateFunctionRequest, DeleteFunctionRequest, DeleteFunctionResponse, ErrorKind,
    FunctionCode, FunctionCodeLocation, FunctionConfiguration, GetFunctionRequest,
    GetFunctionResponse, LastUpdateStatus, LastUpdateStatusReasonCode, ListFunctionsRequest,
    ListFunctionsResponse, PackageType, State, StateReasonCode, UpdateFunctionCodeRequest,
    UpdateFunctionConfigurationRequest,
};
use crate::workers::event_queue::EventQueue;

const IN_PROGRESS_REASON: &str = "The function is being created.";

fn set_code(function: &mut Function, code: &FunctionCode, package: &Package) {
    function.code_sha256.clone_from(&package.sha256);
    function.code_bytes = package.zip.len() as u64;
    let settings = &mut function.settings;
    settings.image_uri = code.image_uri.clone().or(settings.image_uri.take());
    settings.source_kms_key_arn = code
        .source_kms_key_arn
        .clone()
        .filter(|arn| !arn.is_empty());
}

pub(super) async fn create(
    call: &Call<'_>,
    input: CreateFunctionRequest,
) -> Result<FunctionConfiguration, Failure> {
    let key = call.authorize(&input.function_name, None)?.key;
    if input.package_type != Some(PackageType::Image)
        && (input.runtime.is_none() || input.handler.is_none())
    {
        return Err(invalid(
            "Runtime and Handler are mandatory parameters for functions created with deployment packages.",
        ));
    }
    call.auth.initial_tags(&key.arn())?;
    let mut function = Function::new(&key.name, call.host.now_ms());
    function.settings = settings::prepare(call, input.convert()).await?;
    let package = Package::read(call, &input.code).await?;
    set_code(&mut function, &input.code, &package);
    function.tags = input.tags.unwrap_or_default();
    check_tag_count(&function.tags)?;
    if let Some(arn) = input.code_signing_config_arn {
        signing::check_exists(call, &arn).await?;
        function.attachments.code_signing_config_arn = Some(arn);
    }
    signing::check_deployment(call, &function).await?;
    package.store(call).await?;
    insert(call, &key, &function).await?;
    let mut output = settings::describe(call.host, &FunctionRef::new(&key, None), &function, None);
    if input.publish == Some(true) {
        output.version = versions::publish_latest(call, &key, Default::default())
            .await?
            .version;
    }
    Ok(FunctionConfiguration {
        revision_id: Some(new_id()),
        state: Some(State::Pending),
        state_reason: Some(IN_PROGRESS_REASON.to_owned()),
        state_reason_code: Some(StateReasonCode::Creating),
        last_update_status: None,
        ..output
    })
}

/// Stores a new function, or completes one that a supervisor has registered.
async fn insert(call: &Call<'_>, key: &ResourceKey, function: &Function) -> Result<(), Failure> {
    let prefix = call.key("").to_string();
    let is_full =
        (call.broker)
            .catalog()
            .has_at_least_values(Function::KIND, &prefix, FUNCTIONS_MAX);
    call.write::<Function>(key.to_string(), &|row| {
        *row = Some(match row.take() {
            Some(registered) if registered.code_sha256.is_empty() => Function {
                created_ms: registered.created_ms,
                reserved_concurrency: registered.reserved_concurrency,
                last_version: registered.last_version,
                is_supervised: true,
                aliases: registered.aliases,
                ..function.clone()
            },
            Some(_) => return Err(conflict(format!("Function already exist: {}", key.name))),
            None if is_full => {
                let message =
                    format!("The limit is {FUNCTIONS_MAX} functions. Delete unused ones.");
                return Err(ErrorKind::CodeStorageExceeded.error(message).into());
            }
            None => function.clone(),
        });
        Ok(())
    })
    .await
    .map(drop)
}

pub(super) async fn delete(
    call: &Call<'_>,
    input: DeleteFunctionRequest,
) -> Result<DeleteFunctionResponse, Failure> {
    let target = call.authorize(&input.function_name, input.qualifier.as_deref())?;
    let key = &target.key;
    match target.qualifier.as_deref() {
        Some(LATEST) => {
            return Err(invalid(
                "$LATEST version cannot be deleted without deleting the function.",
            ));
        }
        Some(name) if !is_version_number(name) => {
            return Err(invalid("Deletion of aliases is not currently supported."));
        }
        Some(_) => versions::delete(call, &target).await?,
        None => {
            let deleted = call.replace::<Function>(key.to_string(), None).await?;
            deleted.ok_or_else(|| function_not_found(&key.arn()))?;
            versions::delete_all(call, key).await?;
            EventQueue::delete_all(call.broker, key).await?;
        }
    }
    Ok(DeleteFunctionResponse {
        status_code: Some(204),
    })
}

pub(super) async fn get(
    call: &Call<'_>,
    input: GetFunctionRequest,
) -> Result<GetFunctionResponse, Failure> {
    let target = call.authorize(&input.function_name, input.qualifier.as_deref())?;
    let resolved = call.resolve(&target).await?;
    let snapshot = resolved.snapshot();
    let image_uri = &snapshot.settings.image_uri;
    let location = if snapshot.code_bytes > 0 {
        let query = target
            .scope()
            .map(|name| format!("?Qualifier={name}"))
            .unwrap_or_default();
        Some(call.link(&format!(
            "{EXTENSION_PREFIX}{}/code{query}",
            target.key.name
        )))
    } else {
        image_uri.is_none().then(String::new)
    };
    Ok(GetFunctionResponse {
        configuration: Some(settings::describe(
            call.host,
            &target,
            &resolved.function,
            resolved.version.as_ref(),
        )),
        code: Some(FunctionCodeLocation {
            repository_type: Some(if image_uri.is_some() { "ECR" } else { "S3" }.to_owned()),
            location,
            image_uri: image_uri.clone(),
            resolved_image_uri: image_uri.clone(),
            source_kms_key_arn: call
                .host
                .report_unapplied(snapshot.settings.source_kms_key_arn.clone()),
        }),
        tags: Some(snapshot.tags.clone()).filter(|tags| !tags.is_empty()),
        concurrency: snapshot.reserved_concurrency.map(|reserved| Concurrency {
            reserved_concurrent_executions: Some(reserved),
        }),
    })
}

pub(super) async fn get_configuration(
    call: &Call<'_>,
    input: GetFunctionRequest,
) -> Result<FunctionConfiguration, Failure> {
    Ok(get(call, input).await?.configuration.unwrap_or_default())
}

pub(super) async fn list(
    call: &Call<'_>,
    input: ListFunctionsRequest,
) -> Result<ListFunctionsResponse, Failure> {
    call.auth.resource("*")?;
    call.broker.catch_up_catalog().await?;
    // A version's marker is `FUNCTION!VERSION`; `!` sorts before every character of a name.
    let first = input
        .marker
        .as_deref()
        .and_then(|marker| marker.split('!').next());
    // Start just before the marker's function, which may have further versions.
    let before = first.and_then(|name| name.get(..name.len().checked_sub(1)?));
    let functions = call.rows_after::<Function>(before);
    let items = functions.flat_map(|function| {
        let function = &function;
        let key = call.key(&function.name);
        if input.function_version.is_none() {
            let summary =
                settings::summarize(call.host, &FunctionRef::new(&key, None), function, None);
            return vec![(key.name, summary)];
        }
        versions::summaries(call.host, &key, function)
            .map(|(marker, summary)| (format!("{}!{marker}", key.name), summary))
            .collect()
    });
    let (page, next_marker) = Page::new(input.marker, input.max_items).select(items);
    Ok(ListFunctionsResponse {
        functions: Some(page),
        next_marker,
    })
}

async fn update(
    call: &Call<'_>,
    key: &ResourceKey,
    revision: Option<&str>,
    edit: &(dyn Fn(&mut Function) + Sync),
) -> Result<FunctionConfiguration, Failure> {
    let function = call
        .update_function(key, &|function| {
            check_revision(revision, &function.revision, FUNCTION_REVISION_ACTIONS)?;
            edit(function);
            function.bump_revision(None);
            function.updated_ms = call.host.now_ms();
            Ok(())
        })
        .await?;
    Ok(FunctionConfiguration {
        revision_id: Some(new_id()),
        last_update_status: Some(LastUpdateStatus::InProgress),
        last_update_status_reason: Some(IN_PROGRESS_REASON.to_owned()),
        last_update_status_reason_code: Some(LastUpdateStatusReasonCode::Creating),
        ..settings::describe(call.host, &FunctionRef::new(key, None), &function, None)
    })
}

pub(super) async fn update_configuration(
    call: &Call<'_>,
    input: UpdateFunctionConfigurationRequest,
) -> Result<FunctionConfiguration, Failure> {
    let (key, current) = call.authorized_function(&input.function_name).await?;
    let changes = settings::prepare(call, input.convert()).await?;
    if changes
        .layers
        .as_ref()
        .is_some_and(|layers| !layers.is_empty())
        && changes.layers != current.settings.layers
    {
        signing::check_deployment(call, &current).await?;
    }
    update(call, &key, input.revision_id.as_deref(), &|function| {
        settings::apply(&mut function.settings, &changes)
    })
    .await
}

pub(super) async fn update_code(
    call: &Call<'_>,
    input: UpdateFunctionCodeRequest,
) -> Result<FunctionConfiguration, Failure> {
    let (code, revision) = (input.convert(), input.revision_id.as_deref());
    let (key, current) = call.authorized_function(&input.function_name).await?;
    if code.image_uri.is_some() && current.settings.package_type != Some(PackageType::Image) {
        return Err(invalid(
            "Please don't provide ImageUri when updating a function with packageType Zip.",
        ));
    }
    signing::check_deployment(call, &current).await?;
    let package = Package::read(call, &code).await?;
    if input.dry_run == Some(true) {
        check_revision(revision, &current.revision, FUNCTION_REVISION_ACTIONS)?;
        return Ok(settings::describe(
            call.host,
            &FunctionRef::new(&key, None),
            &current,
            None,
        ));
    }
    package.store(call).await?;
    let output = update(call, &key, revision, &|function| {
        set_code(function, &code, &package);
        if input.architectures.is_some() {
            function
                .settings
                .architectures
                .clone_from(&input.architectures);
        }
    })
    .await?;
    if input.publish == Some(true) {
        return versions::publish_latest(call, &key, Default::default()).await;
    }
    Ok(output)
}
