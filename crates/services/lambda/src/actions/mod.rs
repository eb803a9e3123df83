//! The handlers of Lambda's actions. Each authorizes its caller through [`Call`].

mod aliases;
mod authorization;
pub(crate) mod call;
mod code;
mod concurrency;
mod event_config;
pub(crate) mod exchange;
mod execution_role;
mod function_logs;
mod functions;
mod hosting;
mod invoke;
mod layers;
mod mapping_settings;
mod mappings;
mod policies;
mod process_config;
mod runtime;
mod settings;
mod signing;
mod supervisor;
pub(crate) mod tags;
mod urls;
mod versions;

use levada_host::Failure;
use levada_wire::{Encoded, Protocol};

use crate::actions::call::Call;
use crate::shapes::{Action, Request, Response};

pub(crate) async fn execute(call: &Call<'_>, request: Request) -> Result<Encoded, Failure> {
    // Handlers are boxed, so that an invocation does not allocate the future of the largest one.
    macro_rules! dispatch {
        ($($action:ident => $handler:path,)*) => {
            match request {
                $(Request::$action(input) => boxed(|| $handler(call, input), Response::$action),)*
            }
        };
    }
    let response = dispatch! {
        AddLayerVersionPermission => layers::add_permission,
        AddPermission => policies::add,
        CreateAlias => aliases::create,
        CreateCodeSigningConfig => signing::create,
        CreateEventSourceMapping => mappings::create,
        CreateFunction => functions::create,
        CreateFunctionUrlConfig => urls::create,
        DeleteAlias => aliases::delete,
        DeleteCodeSigningConfig => signing::delete,
        DeleteEventSourceMapping => mappings::delete,
        DeleteFunction => functions::delete,
        DeleteFunctionCodeSigningConfig => signing::detach,
        DeleteFunctionConcurrency => concurrency::delete_reserved,
        DeleteFunctionEventInvokeConfig => event_config::delete,
        DeleteFunctionUrlConfig => urls::delete,
        DeleteLayerVersion => layers::delete,
        DeleteProvisionedConcurrencyConfig => concurrency::delete_provisioned,
        GetAccountSettings => concurrency::account_settings,
        GetAlias => aliases::get,
        GetCodeSigningConfig => signing::get,
        GetEventSourceMapping => mappings::get,
        GetFunction => functions::get,
        GetFunctionCode => code::get,
        GetFunctionCodeSigningConfig => signing::get_attached,
        GetFunctionConcurrency => concurrency::get_reserved,
        GetFunctionConfiguration => functions::get_configuration,
        GetFunctionEventInvokeConfig => event_config::get,
        GetFunctionRecursionConfig => runtime::get_recursion,
        GetFunctionUrlConfig => urls::get,
        GetHostedFunction => hosting::get,
        GetHostedPackage => hosting::get_package,
        GetLayerCode => layers::get_code,
        GetLayerVersion => layers::get,
        GetLayerVersionByArn => layers::get_by_arn,
        GetLayerVersionPolicy => layers::get_policy,
        GetPolicy => policies::get,
        GetProvisionedConcurrencyConfig => concurrency::get_provisioned,
        GetRuntimeManagementConfig => runtime::get_runtime_management,
        Invoke => invoke::invoke,
        InvokeAsync => invoke::invoke_async,
        ListAliases => aliases::list,
        ListCodeSigningConfigs => signing::list,
        ListEventSourceMappings => mappings::list,
        ListFunctionEventInvokeConfigs => event_config::list,
        ListFunctionUrlConfigs => urls::list,
        ListFunctions => functions::list,
        ListFunctionsByCodeSigningConfig => signing::list_functions,
        ListHostedFunctions => hosting::list,
        ListLayerVersions => layers::list_versions,
        ListLayers => layers::list,
        ListProvisionedConcurrencyConfigs => concurrency::list_provisioned,
        ListTags => tags::list,
        ListVersionsByFunction => versions::list,
        PublishLayerVersion => layers::publish,
        PublishVersion => versions::publish,
        PutFunctionCodeSigningConfig => signing::attach,
        PutFunctionConcurrency => concurrency::put_reserved,
        PutFunctionEventInvokeConfig => event_config::put,
        PutFunctionLogs => function_logs::put,
        PutFunctionRecursionConfig => runtime::put_recursion,
        PutProvisionedConcurrencyConfig => concurrency::put_provisioned,
        PutRuntimeManagementConfig => runtime::put_runtime_management,
        RegisterFunction => supervisor::register,
        RemoveLayerVersionPermission => layers::remove_permission,
        RemovePermission => policies::remove,
        ServeFunction => supervisor::poll,
        TagResource => tags::add,
        UntagResource => tags::remove,
        UpdateAlias => aliases::update,
        UpdateCodeSigningConfig => signing::update,
        UpdateEventSourceMapping => mappings::update,
        UpdateFunctionCode => functions::update_code,
        UpdateFunctionConfiguration => functions::update_configuration,
        UpdateFunctionEventInvokeConfig => event_config::put,
        UpdateFunctionUrlConfig => urls::update,
    };
    let mut encoded = response.await?.encode(Protocol::RestJson, call.request_id);
    if matches!(
        call.action,
        Action::GetFunctionCode | Action::GetHostedPackage | Action::GetLayerCode
    ) {
        encoded.content_type = "application/zip";
    }
    Ok(encoded)
}

/// Creates a handler's future in its own stack frame.
fn boxed<'a, T: 'a, F>(
    handler: impl FnOnce() -> F,
    respond: fn(T) -> Response,
) -> levada_host::Pending<'a, Response>
where
    F: Future<Output = Result<T, Failure>> + Send + 'a,
{
    Box::pin(futures::TryFutureExt::map_ok(handler(), respond))
}
