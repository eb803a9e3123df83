//! Recursion settings, and runtime management settings, which are stored without effect.

use levada_host::Failure;

use crate::actions::call::Call;
use crate::error::invalid;
use crate::shapes::{
    GetFunctionRecursionConfigRequest, GetFunctionRecursionConfigResponse,
    GetRuntimeManagementConfigRequest, GetRuntimeManagementConfigResponse,
    PutFunctionRecursionConfigRequest, PutFunctionRecursionConfigResponse,
    PutRuntimeManagementConfigRequest, PutRuntimeManagementConfigResponse, RecursiveLoop,
    RuntimeManagement, UpdateRuntimeOn,
};

pub(super) async fn get_recursion(
    call: &Call<'_>,
    input: GetFunctionRecursionConfigRequest,
) -> Result<GetFunctionRecursionConfigResponse, Failure> {
    let (_, function) = call.authorized_function(&input.function_name).await?;
    let stored = function.attachments.recursive_loop;
    Ok(GetFunctionRecursionConfigResponse {
        recursive_loop: stored.or(Some(RecursiveLoop::Terminate)),
    })
}

pub(super) async fn put_recursion(
    call: &Call<'_>,
    input: PutFunctionRecursionConfigRequest,
) -> Result<PutFunctionRecursionConfigResponse, Failure> {
    let (key, _) = call.authorized_function(&input.function_name).await?;
    let recursive_loop = Some(input.recursive_loop);
    call.update_function(&key, &|function| {
        function.attachments.recursive_loop = recursive_loop;
        Ok(())
    })
    .await?;
    Ok(PutFunctionRecursionConfigResponse { recursive_loop })
}

pub(super) async fn get_runtime_management(
    call: &Call<'_>,
    input: GetRuntimeManagementConfigRequest,
) -> Result<GetRuntimeManagementConfigResponse, Failure> {
    let target = call.authorize(&input.function_name, input.qualifier.as_deref())?;
    let function = call.resolve_scope(&target).await?.function;
    let stored = function
        .attachments(target.scope())
        .and_then(|attachments| attachments.runtime_management.clone())
        .unwrap_or_default();
    Ok(GetRuntimeManagementConfigResponse {
        function_arn: Some(target.explicit_arn()),
        update_runtime_on: Some(stored.update_runtime_on),
        runtime_version_arn: stored.runtime_version_arn,
    })
}

pub(super) async fn put_runtime_management(
    call: &Call<'_>,
    input: PutRuntimeManagementConfigRequest,
) -> Result<PutRuntimeManagementConfigResponse, Failure> {
    let is_manual = input.update_runtime_on == UpdateRuntimeOn::Manual;
    if is_manual && input.runtime_version_arn.is_none() {
        return Err(invalid(
            "RuntimeVersionArn is required when UpdateRuntimeOn is Manual.",
        ));
    }
    let target = call.authorize(&input.function_name, input.qualifier.as_deref())?;
    call.resolve_scope(&target).await?;
    let stored = RuntimeManagement {
        update_runtime_on: input.update_runtime_on,
        runtime_version_arn: input.runtime_version_arn.filter(|_| is_manual),
    };
    call.update_function(&target.key, &|function| {
        function.attachments_mut(target.scope()).runtime_management = Some(stored.clone());
        Ok(())
    })
    .await?;
    Ok(PutRuntimeManagementConfigResponse {
        function_arn: target.explicit_arn(),
        update_runtime_on: stored.update_runtime_on,
        runtime_version_arn: stored.runtime_version_arn,
    })
}
