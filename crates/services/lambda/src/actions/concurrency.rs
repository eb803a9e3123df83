//! Reserved concurrency, provisioned concurrency and account limits.

use levada_host::Failure;
use levada_shapes::Convert as _;
use levada_wire::lambda::LATEST;

use crate::actions::call::{Call, Page};
use crate::error::{conflict, invalid, invalid_untyped};
use crate::format::offset_time;
use crate::model::function::Function;
use crate::model::name::FunctionRef;
use crate::model::version::Resolved;
use crate::shapes::{
    AccountLimit, AccountUsage, Action, Concurrency, DeleteFunctionConcurrencyRequest,
    DeleteProvisionedConcurrencyConfigRequest, ErrorKind, GetAccountSettingsRequest,
    GetAccountSettingsResponse, GetFunctionConcurrencyRequest,
    GetProvisionedConcurrencyConfigRequest, GetProvisionedConcurrencyConfigResponse,
    ListProvisionedConcurrencyConfigsRequest, ListProvisionedConcurrencyConfigsResponse,
    ProvisionedConcurrency, ProvisionedConcurrencyConfigListItem, ProvisionedConcurrencyStatusEnum,
    PutFunctionConcurrencyRequest, PutProvisionedConcurrencyConfigRequest,
    PutProvisionedConcurrencyConfigResponse,
};

/// AWS's default concurrency quota per account. It limits only reserved concurrency; actual concurrency depends on the
/// number of workers.
const ACCOUNT_CONCURRENCY: u32 = 1_000;
const UNRESERVED_CONCURRENCY_MIN: u32 = 100;

pub(super) async fn account_settings(
    call: &Call<'_>,
    _: GetAccountSettingsRequest,
) -> Result<GetAccountSettingsResponse, Failure> {
    call.auth.resource("*")?;
    let functions = call.rows::<Function>();
    let reserved = functions
        .iter()
        .filter_map(|function| function.reserved_concurrency)
        .sum();
    Ok(GetAccountSettingsResponse {
        account_limit: Some(AccountLimit {
            total_code_size: Some(75 << 30),
            code_size_unzipped: Some(250 << 20),
            code_size_zipped: Some(50 << 20),
            concurrent_executions: Some(ACCOUNT_CONCURRENCY.into()),
            unreserved_concurrent_executions: Some(ACCOUNT_CONCURRENCY.saturating_sub(reserved)),
        }),
        account_usage: Some(AccountUsage {
            total_code_size: Some(functions.iter().map(|function| function.code_bytes).sum()),
            function_count: Some(functions.len() as u64),
        }),
    })
}

pub(super) async fn get_reserved(
    call: &Call<'_>,
    input: GetFunctionConcurrencyRequest,
) -> Result<Concurrency, Failure> {
    let (_, function) = call.authorized_function(&input.function_name).await?;
    Ok(Concurrency {
        reserved_concurrent_executions: function.reserved_concurrency,
    })
}

pub(super) async fn put_reserved(
    call: &Call<'_>,
    input: PutFunctionConcurrencyRequest,
) -> Result<Concurrency, Failure> {
    let FunctionRef { key, qualifier } = call.authorize(&input.function_name, None)?;
    if qualifier.is_some() {
        return Err(invalid(
            "This operation is permitted on Lambda functions only. Aliases and versions do not support this operation. Please specify either a function name or an unqualified function ARN.",
        ));
    }
    call.resolve(&FunctionRef::new(&key, Some(LATEST))).await?;
    let reserved = input.reserved_concurrent_executions;
    if reserved > ACCOUNT_CONCURRENCY - UNRESERVED_CONCURRENCY_MIN {
        return Err(invalid_untyped(format!(
            "Specified ReservedConcurrentExecutions for function decreases account's UnreservedConcurrentExecution below its minimum value of [{UNRESERVED_CONCURRENCY_MIN}]."
        )));
    }
    call.update_function(&key, &|function| {
        function.reserved_concurrency = Some(reserved);
        Ok(())
    })
    .await?;
    Ok(Concurrency {
        reserved_concurrent_executions: Some(reserved),
    })
}

pub(super) async fn delete_reserved(
    call: &Call<'_>,
    input: DeleteFunctionConcurrencyRequest,
) -> Result<(), Failure> {
    let (key, _) = call.authorized_function(&input.function_name).await?;
    call.update_function(&key, &|function| {
        function.reserved_concurrency = None;
        Ok(())
    })
    .await
    .map(drop)
}

/// Describes a provisioned concurrency configuration. It has no effect in Levada, so its status is always ready.
fn describe_provisioned(
    function: &Function,
    qualifier: &str,
) -> Option<GetProvisionedConcurrencyConfigResponse> {
    let stored = function
        .attachments(Some(qualifier))?
        .provisioned_concurrency
        .clone()?;
    Some(GetProvisionedConcurrencyConfigResponse {
        requested_provisioned_concurrent_executions: stored.count,
        available_provisioned_concurrent_executions: stored.count,
        allocated_provisioned_concurrent_executions: stored.count,
        status: Some(ProvisionedConcurrencyStatusEnum::Ready),
        last_modified: stored.modified,
    })
}

/// Authorizes the action on an alias or published version, and resolves it.
async fn authorize_provisioning(
    call: &Call<'_>,
    name: &str,
    qualifier: &str,
) -> Result<Resolved, Failure> {
    let target = call.authorize(name, Some(qualifier))?;
    match (qualifier, call.action) {
        (LATEST, Action::PutProvisionedConcurrencyConfig) => Err(invalid(
            "Provisioned Concurrency Configs cannot be applied to unpublished function versions.",
        )),
        (LATEST, _) => Err(invalid(
            "The function resource provided must be an alias or a published version.",
        )),
        _ => call.resolve_scope(&target).await,
    }
}

fn check_provisioned(function: &Function, qualifier: &str, count: u32) -> Result<(), Failure> {
    let is_provisioned = |name: &str| describe_provisioned(function, name).is_some();
    let aliases = &function.aliases;
    if aliases
        .get(qualifier)
        .is_some_and(|alias| is_provisioned(&alias.version))
    {
        return Err(conflict(
            "Alias can't be used for Provisioned Concurrency configuration on an already Provisioned version",
        ));
    }
    if aliases
        .iter()
        .any(|(name, alias)| alias.version == qualifier && is_provisioned(name))
    {
        return Err(conflict(
            "Version is pointed by a Provisioned Concurrency alias",
        ));
    }
    if function
        .reserved_concurrency
        .is_some_and(|reserved| count > reserved)
    {
        return Err(invalid(
            "Requested Provisioned Concurrency should not be greater than the reservedConcurrentExecution for function",
        ));
    }
    Ok(())
}

pub(super) async fn put_provisioned(
    call: &Call<'_>,
    input: PutProvisionedConcurrencyConfigRequest,
) -> Result<PutProvisionedConcurrencyConfigResponse, Failure> {
    let target = authorize_provisioning(call, &input.function_name, &input.qualifier)
        .await?
        .target;
    let count = input.provisioned_concurrent_executions;
    let stored = ProvisionedConcurrency {
        count: Some(count),
        modified: Some(offset_time(call.host.now_ms())),
    };
    call.update_function(&target.key, &|function| {
        check_provisioned(function, &input.qualifier, count)?;
        function
            .attachments_mut(target.scope())
            .provisioned_concurrency = Some(stored.clone());
        Ok(())
    })
    .await?;
    Ok(PutProvisionedConcurrencyConfigResponse {
        requested_provisioned_concurrent_executions: stored.count,
        available_provisioned_concurrent_executions: Some(0),
        allocated_provisioned_concurrent_executions: Some(0),
        status: Some(ProvisionedConcurrencyStatusEnum::InProgress),
        last_modified: stored.modified,
    })
}

pub(super) async fn get_provisioned(
    call: &Call<'_>,
    input: GetProvisionedConcurrencyConfigRequest,
) -> Result<GetProvisionedConcurrencyConfigResponse, Failure> {
    let resolved = authorize_provisioning(call, &input.function_name, &input.qualifier).await?;
    describe_provisioned(&resolved.function, &input.qualifier).ok_or_else(|| {
        ErrorKind::ProvisionedConcurrencyConfigNotFound
            .error("No Provisioned Concurrency Config found for this function")
            .into()
    })
}

pub(super) async fn delete_provisioned(
    call: &Call<'_>,
    input: DeleteProvisionedConcurrencyConfigRequest,
) -> Result<(), Failure> {
    let target = authorize_provisioning(call, &input.function_name, &input.qualifier)
        .await?
        .target;
    call.update_function(&target.key, &|function| {
        function
            .attachments_mut(target.scope())
            .provisioned_concurrency = None;
        Ok(())
    })
    .await
    .map(drop)
}

pub(super) async fn list_provisioned(
    call: &Call<'_>,
    input: ListProvisionedConcurrencyConfigsRequest,
) -> Result<ListProvisionedConcurrencyConfigsResponse, Failure> {
    let (key, function) = call.authorized_function(&input.function_name).await?;
    let items = function.scopes.keys().filter_map(|name| {
        let item = ProvisionedConcurrencyConfigListItem {
            function_arn: Some(key.qualified_arn(Some(name))),
            ..describe_provisioned(&function, name)?.convert()
        };
        Some((name.clone(), item))
    });
    let (page, next_marker) = Page::new(input.marker, input.max_items).select(items);
    Ok(ListProvisionedConcurrencyConfigsResponse {
        provisioned_concurrency_configs: Some(page),
        next_marker,
    })
}
