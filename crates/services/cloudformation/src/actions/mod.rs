//! Request handlers.

pub(crate) mod call;
mod change_sets;
mod describe;
mod location;
pub(crate) mod operations;
mod submission;
mod templates;

use levada_host::Failure;
use levada_host::limits::CHANGE_ATTEMPTS_MAX;

use self::call::{CONFLICT, Call};
use crate::shapes::{Action, Request, Response};

pub(crate) async fn execute(call: &Call<'_>, request: &Request) -> Result<Response, Failure> {
    let _permit = match request.action() {
        Action::CreateChangeSet
        | Action::CreateStack
        | Action::GetTemplateSummary
        | Action::UpdateStack
        | Action::ValidateTemplate => Some(
            call.state
                .template_permits
                .admit(call.caller.account)
                .await?,
        ),
        _ => None,
    };
    for _ in 0..CHANGE_ATTEMPTS_MAX {
        match dispatch(call, request).await {
            Err(failure) if failure == CONFLICT => {}
            result => return result,
        }
    }
    Err(CONFLICT)
}

async fn dispatch(call: &Call<'_>, request: &Request) -> Result<Response, Failure> {
    macro_rules! handlers {
        ($($action:ident => $handler:path,)*) => {
            match request {
                $(Request::$action(input) => $handler(call, input).await.map(Response::$action),)*
            }
        };
    }
    handlers! {
        CancelUpdateStack => operations::cancel_update,
        ContinueUpdateRollback => operations::continue_rollback,
        CreateChangeSet => change_sets::create,
        CreateStack => operations::create,
        DeleteChangeSet => change_sets::delete,
        DeleteStack => operations::delete,
        DescribeChangeSet => change_sets::describe,
        DescribeStackEvents => describe::events,
        DescribeStackResource => describe::resource,
        DescribeStackResources => describe::resources,
        DescribeStacks => describe::stacks,
        ExecuteChangeSet => change_sets::execute,
        GetStackPolicy => describe::policy,
        GetTemplate => templates::get,
        GetTemplateSummary => templates::summary,
        ListChangeSets => change_sets::list,
        ListExports => describe::exports,
        ListImports => describe::imports,
        ListStackResources => describe::resource_summaries,
        ListStacks => describe::stack_summaries,
        RollbackStack => operations::roll_back,
        UpdateStack => operations::update,
        UpdateTerminationProtection => operations::set_protection,
        ValidateTemplate => templates::validate,
    }
}
