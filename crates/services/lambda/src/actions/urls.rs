//! The configuration of function URLs. As on AWS, Create and Update return `InvokeMode` only if the request has it.

use levada_host::Failure;
use levada_shapes::Convert as _;
use levada_wire::lambda::LATEST;

use crate::actions::call::{Call, Edit, Page};
use crate::error::{conflict, not_found, resource_not_found};
use crate::format::iso_time;
use crate::function_urls::URL_PREFIX;
use crate::model::function::Function;
use crate::model::lookup;
use crate::model::name::FunctionRef;
use crate::shapes::{
    CreateFunctionUrlConfigRequest, CreateFunctionUrlConfigResponse,
    DeleteFunctionUrlConfigRequest, FunctionUrlConfig, GetFunctionUrlConfigRequest, InvokeMode,
    ListFunctionUrlConfigsRequest, ListFunctionUrlConfigsResponse, UpdateFunctionUrlConfigRequest,
    UrlSettings,
};

const FUNCTION_NOT_FOUND_MESSAGE: &str = "Function does not exist";

fn describe(
    call: &Call<'_>,
    target: &FunctionRef,
    function: &Function,
) -> Option<FunctionUrlConfig> {
    let alias = target
        .scope()
        .map(|name| format!(":{name}"))
        .unwrap_or_default();
    Some(FunctionUrlConfig {
        function_arn: target.arn(),
        function_url: call.link(&format!("{URL_PREFIX}{}{alias}/", target.key)),
        ..function.url(target.scope())?.convert()
    })
}

async fn write(
    call: &Call<'_>,
    target: &FunctionRef,
    edit: Edit<'_, Option<UrlSettings>>,
) -> Result<FunctionUrlConfig, Failure> {
    call.try_resolve(target)
        .await?
        .ok_or_else(|| not_found(FUNCTION_NOT_FOUND_MESSAGE))?;
    let function = call
        .update_function(&target.key, &|function| {
            edit(&mut function.attachments_mut(target.scope()).function_url_config)
        })
        .await?;
    describe(call, target, &function).ok_or_else(resource_not_found)
}

pub(super) async fn create(
    call: &Call<'_>,
    input: CreateFunctionUrlConfigRequest,
) -> Result<CreateFunctionUrlConfigResponse, Failure> {
    let target = call.authorize(&input.function_name, input.qualifier.as_deref())?;
    let now = iso_time(call.host.now_ms());
    let url = UrlSettings {
        auth_type: input.auth_type,
        cors: input.cors,
        invoke_mode: input.invoke_mode.or(Some(InvokeMode::Buffered)),
        creation_time: now.clone(),
        last_modified_time: now,
    };
    let duplicate = conflict(format!(
        "Failed to create function url config for [functionArn = {}]. Error message:  FunctionUrlConfig exists for this Lambda function",
        target.arn()
    ));
    let config = write(call, &target, &|stored| match stored.replace(url.clone()) {
        Some(_) => Err(duplicate.clone()),
        None => Ok(()),
    })
    .await?;
    Ok(CreateFunctionUrlConfigResponse {
        invoke_mode: input.invoke_mode,
        ..config.convert()
    })
}

pub(super) async fn update(
    call: &Call<'_>,
    input: UpdateFunctionUrlConfigRequest,
) -> Result<FunctionUrlConfig, Failure> {
    let target = call.authorize(&input.function_name, input.qualifier.as_deref())?;
    let config = write(call, &target, &|stored| {
        let url = stored.as_mut().ok_or_else(resource_not_found)?;
        url.auth_type = input.auth_type.unwrap_or(url.auth_type);
        url.cors = input.cors.clone().or(url.cors.take());
        url.invoke_mode = input.invoke_mode.or(url.invoke_mode);
        url.last_modified_time = iso_time(call.host.now_ms());
        Ok(())
    })
    .await?;
    Ok(FunctionUrlConfig {
        invoke_mode: input.invoke_mode,
        ..config
    })
}

pub(super) async fn get(
    call: &Call<'_>,
    input: GetFunctionUrlConfigRequest,
) -> Result<FunctionUrlConfig, Failure> {
    let target = call.authorize(&input.function_name, input.qualifier.as_deref())?;
    let find = || describe(call, &target, &Function::find(call.broker, &target.key)?);
    lookup(call.broker, find)
        .await?
        .ok_or_else(resource_not_found)
}

pub(super) async fn delete(
    call: &Call<'_>,
    input: DeleteFunctionUrlConfigRequest,
) -> Result<(), Failure> {
    let target = call.authorize(&input.function_name, input.qualifier.as_deref())?;
    call.find_function(&target.key)
        .await?
        .ok_or_else(resource_not_found)?;
    call.update_function(&target.key, &|function| {
        let url = &mut function.attachments_mut(target.scope()).function_url_config;
        url.take().map(drop).ok_or_else(resource_not_found)
    })
    .await
    .map(drop)
}

pub(super) async fn list(
    call: &Call<'_>,
    input: ListFunctionUrlConfigsRequest,
) -> Result<ListFunctionUrlConfigsResponse, Failure> {
    let key = call.authorize(&input.function_name, None)?.key;
    let function = call
        .find_function(&key)
        .await?
        .ok_or_else(|| not_found(FUNCTION_NOT_FOUND_MESSAGE))?;
    let items = function.all_scopes().filter_map(|scope| {
        let config = describe(call, &FunctionRef::new(&key, scope), &function)?;
        Some((scope.unwrap_or(LATEST).to_owned(), config))
    });
    let (function_url_configs, next_marker) =
        Page::new(input.marker, input.max_items).select(items);
    Ok(ListFunctionUrlConfigsResponse {
        function_url_configs,
        next_marker,
    })
}
