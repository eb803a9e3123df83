//! Code signing configurations. Levada cannot verify a signature, so it treats all code as unsigned.

use levada_host::Failure;
use levada_identity::AuthMode;
use levada_shapes::Convert as _;

use crate::actions::call::{Call, Page};
use crate::actions::tags::check_tag_count;
use crate::error::{conflict, invalid, signing_config_not_found};
use crate::format::{new_id, offset_time};
use crate::model::function::Function;
use crate::model::signing::SigningConfig;
use crate::shapes::{
    CodeSigningConfig, CodeSigningPolicy, CreateCodeSigningConfigRequest,
    CreateCodeSigningConfigResponse, DeleteCodeSigningConfigRequest,
    DeleteCodeSigningConfigResponse, DeleteFunctionCodeSigningConfigRequest, ErrorKind,
    GetCodeSigningConfigRequest, GetCodeSigningConfigResponse, GetFunctionCodeSigningConfigRequest,
    GetFunctionCodeSigningConfigResponse, ListCodeSigningConfigsRequest,
    ListCodeSigningConfigsResponse, ListFunctionsByCodeSigningConfigRequest,
    ListFunctionsByCodeSigningConfigResponse, PutFunctionCodeSigningConfigRequest,
    PutFunctionCodeSigningConfigResponse, UpdateCodeSigningConfigRequest,
    UpdateCodeSigningConfigResponse,
};

const RESOURCE_TYPE: &str = "code-signing-config";
/// Maximum number of code signing configurations per account and region, as on AWS.
const CONFIGS_MAX: usize = 100;
/// The length of a configuration ID, excluding its `csc-` prefix.
const ID_CHARS: usize = 17;

/// The row that an ARN names, if it is in the caller's account and region.
fn row_name(call: &Call<'_>, arn: &str) -> Option<String> {
    let id = arn.strip_prefix(&call.key("").arn_of(RESOURCE_TYPE))?;
    Some(call.key(id).to_string())
}

async fn find(call: &Call<'_>, arn: &str) -> Result<Option<SigningConfig>, Failure> {
    call.broker.catch_up_catalog().await?;
    Ok(row_name(call, arn).and_then(|row| call.broker.catalog().document(&row)))
}

async fn authorized_config(call: &Call<'_>, arn: &str) -> Result<SigningConfig, Failure> {
    call.auth.resource(arn)?;
    find(call, arn)
        .await?
        .ok_or_else(|| signing_config_not_found(arn))
}

/// Checks that a code signing configuration exists before a function refers to it.
pub(super) async fn check_exists(call: &Call<'_>, arn: &str) -> Result<(), Failure> {
    if find(call, arn).await?.is_some() {
        return Ok(());
    }
    let message = format!(
        "The code signing configuration cannot be found. Check that the provided configuration is not deleted: {arn}."
    );
    Err(ErrorKind::CodeSigningConfigNotFound.error(message).into())
}

/// Rejects a deployment to a function whose configuration accepts only signed code, if authentication is enforced.
pub(super) async fn check_deployment(call: &Call<'_>, function: &Function) -> Result<(), Failure> {
    let arn = function.attachments.code_signing_config_arn.as_deref();
    let Some(arn) = arn.filter(|_| call.host.identity().mode() == AuthMode::Enforce) else {
        return Ok(());
    };
    let config = find(call, arn).await?;
    let policies = config.and_then(|config| config.settings.code_signing_policies);
    if policies.and_then(|policies| policies.untrusted_artifact_on_deployment)
        != Some(CodeSigningPolicy::Enforce)
    {
        return Ok(());
    }
    let message = format!(
        "Lambda cannot deploy the function. The code signing configuration {arn} requires a trusted signature, which Levada cannot verify. Set its UntrustedArtifactOnDeployment to Warn, or remove it from the function."
    );
    Err(ErrorKind::CodeVerificationFailed.error(message).into())
}

fn describe(call: &Call<'_>, config: &SigningConfig) -> CodeSigningConfig {
    CodeSigningConfig {
        code_signing_config_id: config.id.clone(),
        code_signing_config_arn: call.key(&config.id).arn_of(RESOURCE_TYPE),
        last_modified: offset_time(config.modified_ms),
        ..config.settings.convert()
    }
}

pub(super) async fn create(
    call: &Call<'_>,
    input: CreateCodeSigningConfigRequest,
) -> Result<CreateCodeSigningConfigResponse, Failure> {
    call.auth.resource("*")?;
    call.auth.initial_tags("*")?;
    if call.rows::<SigningConfig>().len() >= CONFIGS_MAX {
        return Err(invalid(format!(
            "The limit is {CONFIGS_MAX} code signing configurations. Delete unused ones."
        )));
    }
    let mut config = SigningConfig {
        id: format!("csc-{}", &new_id().replace('-', "")[..ID_CHARS]),
        modified_ms: call.host.now_ms(),
        settings: input.convert(),
        tags: input.tags.unwrap_or_default(),
    };
    check_tag_count(&config.tags)?;
    let policies = config
        .settings
        .code_signing_policies
        .get_or_insert_default();
    policies
        .untrusted_artifact_on_deployment
        .get_or_insert(CodeSigningPolicy::Warn);
    call.replace(call.key(&config.id).to_string(), Some(&config))
        .await?;
    Ok(CreateCodeSigningConfigResponse {
        code_signing_config: describe(call, &config),
    })
}

pub(super) async fn update(
    call: &Call<'_>,
    input: UpdateCodeSigningConfigRequest,
) -> Result<UpdateCodeSigningConfigResponse, Failure> {
    let arn = &input.code_signing_config_arn;
    let key = call.key(&authorized_config(call, arn).await?.id);
    let updated = call
        .update::<SigningConfig>(key.to_string(), &|config| {
            let previous = config.settings.clone();
            input.merge_into(&mut config.settings);
            if config.settings != previous {
                config.modified_ms = call.host.now_ms();
            }
            Ok(())
        })
        .await?;
    Ok(UpdateCodeSigningConfigResponse {
        code_signing_config: describe(call, &updated.ok_or_else(|| signing_config_not_found(arn))?),
    })
}

pub(super) async fn get(
    call: &Call<'_>,
    input: GetCodeSigningConfigRequest,
) -> Result<GetCodeSigningConfigResponse, Failure> {
    let config = authorized_config(call, &input.code_signing_config_arn).await?;
    Ok(GetCodeSigningConfigResponse {
        code_signing_config: describe(call, &config),
    })
}

pub(super) async fn list(
    call: &Call<'_>,
    input: ListCodeSigningConfigsRequest,
) -> Result<ListCodeSigningConfigsResponse, Failure> {
    call.auth.resource("*")?;
    call.broker.catch_up_catalog().await?;
    let configs = call.rows::<SigningConfig>().into_iter();
    let items = configs.map(|config| (config.id.clone(), describe(call, &config)));
    let (page, next_marker) = Page::new(input.marker, input.max_items).select(items);
    Ok(ListCodeSigningConfigsResponse {
        code_signing_configs: Some(page),
        next_marker,
    })
}

/// The names and ARNs of the functions that use a configuration.
fn functions_using(call: &Call<'_>, arn: &str) -> impl Iterator<Item = (String, String)> {
    call.rows::<Function>()
        .into_iter()
        .filter(move |function| {
            function.attachments.code_signing_config_arn.as_deref() == Some(arn)
        })
        .map(|function| (function.name.clone(), call.key(&function.name).arn()))
}

pub(super) async fn list_functions(
    call: &Call<'_>,
    input: ListFunctionsByCodeSigningConfigRequest,
) -> Result<ListFunctionsByCodeSigningConfigResponse, Failure> {
    let arn = &input.code_signing_config_arn;
    authorized_config(call, arn).await?;
    let (page, next_marker) =
        Page::new(input.marker, input.max_items).select(functions_using(call, arn));
    Ok(ListFunctionsByCodeSigningConfigResponse {
        function_arns: Some(page),
        next_marker,
    })
}

pub(super) async fn delete(
    call: &Call<'_>,
    input: DeleteCodeSigningConfigRequest,
) -> Result<DeleteCodeSigningConfigResponse, Failure> {
    let arn = &input.code_signing_config_arn;
    let key = call.key(&authorized_config(call, arn).await?.id);
    if functions_using(call, arn).next().is_some() {
        return Err(conflict(
            "CodeSigningConfig cannot be deleted since it is associated with Functions. Please remove the CodeSigningConfig from all Functions before deleting it.",
        ));
    }
    call.replace::<SigningConfig>(key.to_string(), None).await?;
    Ok(DeleteCodeSigningConfigResponse {})
}

pub(super) async fn get_attached(
    call: &Call<'_>,
    input: GetFunctionCodeSigningConfigRequest,
) -> Result<GetFunctionCodeSigningConfigResponse, Failure> {
    let (key, function) = call.authorized_function(&input.function_name).await?;
    let arn = function.attachments.code_signing_config_arn;
    Ok(GetFunctionCodeSigningConfigResponse {
        function_name: arn.is_some().then_some(key.name),
        code_signing_config_arn: arn,
    })
}

pub(super) async fn attach(
    call: &Call<'_>,
    input: PutFunctionCodeSigningConfigRequest,
) -> Result<PutFunctionCodeSigningConfigResponse, Failure> {
    let key = call.authorize(&input.function_name, None)?.key;
    let arn = input.code_signing_config_arn;
    check_exists(call, &arn).await?;
    call.update_function(&key, &|function| {
        function.attachments.code_signing_config_arn = Some(arn.clone());
        Ok(())
    })
    .await?;
    Ok(PutFunctionCodeSigningConfigResponse {
        code_signing_config_arn: arn,
        function_name: key.name,
    })
}

pub(super) async fn detach(
    call: &Call<'_>,
    input: DeleteFunctionCodeSigningConfigRequest,
) -> Result<(), Failure> {
    let (key, _) = call.authorized_function(&input.function_name).await?;
    call.update_function(&key, &|function| {
        function.attachments.code_signing_config_arn = None;
        Ok(())
    })
    .await
    .map(drop)
}
