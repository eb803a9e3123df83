//! The resource-based policies of functions, versions and aliases.

use levada_host::Failure;
use levada_wire::lambda::LATEST;

use crate::actions::call::{Call, Edit};
use crate::error::{
    FUNCTION_REVISION_ACTIONS, check_revision, function_not_found, invalid, not_found,
    resource_not_found,
};
use crate::format::to_json;
use crate::model::function::Function;
use crate::model::name::FunctionRef;
use crate::model::policy::{Policy, Statement, URL_AUTH_TYPE_KEY};
use crate::shapes::{
    Action, AddPermissionRequest, AddPermissionResponse, GetPolicyRequest, GetPolicyResponse,
    RemovePermissionRequest,
};

pub(super) async fn get(
    call: &Call<'_>,
    input: GetPolicyRequest,
) -> Result<GetPolicyResponse, Failure> {
    let target = call.authorize(&input.function_name, input.qualifier.as_deref())?;
    call.broker.catch_up_catalog().await?;
    let function = Function::find(call.broker, &target.key)
        .ok_or_else(|| function_not_found(&target.arn()))?;
    let policy = function.policy(target.scope()).document();
    Ok(GetPolicyResponse {
        policy: Some(policy.ok_or_else(resource_not_found)?),
        revision_id: function.revision(target.scope()).map(str::to_owned),
    })
}

pub(super) async fn add(
    call: &Call<'_>,
    input: AddPermissionRequest,
) -> Result<AddPermissionResponse, Failure> {
    let target = call.authorize(&input.function_name, input.qualifier.as_deref())?;
    if target.qualifier.as_deref() == Some(LATEST) {
        return Err(invalid(
            "We currently do not support adding policies for $LATEST.",
        ));
    }
    let statement = Statement::allow(
        input.statement_id,
        &input.principal,
        input.action,
        target.arn(),
    )?
    .when("StringEquals", "AWS:SourceAccount", input.source_account)
    .when("ArnLike", "AWS:SourceArn", input.source_arn)
    .when(
        "StringEquals",
        "lambda:EventSourceToken",
        input.event_source_token,
    )
    .when("StringEquals", "aws:PrincipalOrgID", input.principal_org_id)
    .when(
        "StringEquals",
        URL_AUTH_TYPE_KEY,
        input.function_url_auth_type,
    )
    .when(
        "Bool",
        "lambda:InvokedViaFunctionUrl",
        input.invoked_via_function_url,
    );
    update(call, &target, input.revision_id, &|policy| {
        policy.add(&statement)
    })
    .await?;
    Ok(AddPermissionResponse {
        statement: Some(to_json(&statement)),
    })
}

pub(super) async fn remove(call: &Call<'_>, input: RemovePermissionRequest) -> Result<(), Failure> {
    let target = call.authorize(&input.function_name, input.qualifier.as_deref())?;
    call.find_function(&target.key)
        .await?
        .ok_or_else(|| not_found(format!("No policy found for: {}", target.key.arn())))?;
    update(call, &target, input.revision_id, &|policy| {
        policy.remove(&input.statement_id)
    })
    .await
}

async fn update(
    call: &Call<'_>,
    target: &FunctionRef,
    revision: Option<String>,
    edit: Edit<'_, Policy>,
) -> Result<(), Failure> {
    let (resolved, scope) = (call.resolve_scope(target).await?, target.scope());
    let getter = match call.action {
        Action::AddPermission => "GetPolicy",
        _ => FUNCTION_REVISION_ACTIONS,
    };
    call.update_function(&target.key, &|function| {
        let current = function
            .revision(scope)
            .unwrap_or(&resolved.snapshot().revision);
        check_revision(revision.as_deref(), current, getter)?;
        function.bump_revision(scope);
        edit(function.policy_mut(scope))
    })
    .await
    .map(drop)
}
