//! Deploys the template of `levada serve --template`. Several nodes may do so at the same time.

use levada_broker::RouteError;
use levada_host::Failure;
use levada_host::stacks::invalid;
use levada_types::boxed;

use crate::actions::call::Call;
use crate::actions::operations::{self, NO_UPDATES};
use crate::model::{Stack, new_uuid};
use crate::shapes::{
    Capability, CreateStackInput, DeleteStackInput, StackStatus, UpdateStackInput,
};

#[boxed]
pub(crate) async fn deploy(
    call: &Call<'_>,
    name: &str,
    template: &str,
) -> Result<Option<String>, Failure> {
    let before = call.wait_until_idle(name).await?;
    let (stack_name, template_body) = (name.to_owned(), Some(template.to_owned()));
    let (capabilities, client_request_token) = (Some(Capability::ALL.to_vec()), Some(new_uuid()));
    let started = match &before {
        Some(stack) if stack.status == StackStatus::RollbackComplete => {
            operations::delete(
                call,
                &DeleteStackInput {
                    stack_name: stack.id.arn(),
                    ..Default::default()
                },
            )
            .await?;
            return deploy(call, name, template).await;
        }
        Some(_) => {
            let input = UpdateStackInput {
                stack_name,
                template_body,
                capabilities,
                client_request_token,
                ..Default::default()
            };
            operations::update(call, &input).await.map(drop)
        }
        None => {
            let input = CreateStackInput {
                stack_name,
                template_body,
                capabilities,
                client_request_token,
                retain_except_on_create: Some(true),
                ..Default::default()
            };
            operations::create(call, &input).await.map(drop)
        }
    };
    let after = call.wait_until_idle(name).await?;
    match (started, after) {
        (Err(failure), Some(stack)) if failure == invalid(NO_UPDATES) => {
            Ok(stack.deployment.warning)
        }
        (Err(failure), after) if after == before => Err(failure),
        (Ok(()), Some(stack)) if stack.committed == stack.operation.number => {
            Ok(stack.deployment.warning)
        }
        (Ok(()), Some(stack)) => Err(invalid(describe_failure(call, &stack).await?)),
        // Another node has changed the stack, so retry.
        _ => Err(RouteError::Overloaded.into()),
    }
}

async fn describe_failure(call: &Call<'_>, stack: &Stack) -> Result<String, Failure> {
    let mut lines = vec![format!("The stack is in state {}.", stack.status)];
    lines.extend(call.store.failure_reasons(stack).await?);
    Ok(lines.join("\n"))
}
