//! Creates one resource exactly once.
//!
//! The intent is stored after the resource was found to be absent, and before the request is sent. A resource that is found
//! after a crash therefore belongs to the stack, and one that existed earlier is never adopted.

use levada_host::Failure;
use levada_host::stacks::{Handler, Physical, invalid};
use levada_types::boxed;

use super::step::Step;
use crate::errors::retry;
use crate::plan::protections;
use crate::shapes::ResourceStatus as Status;

const REPLACEMENT: &str =
    "Requested update requires the creation of a new physical resource; hence creating one.";

/// Creates the step's instance, or resumes its creation. The instance's status records the outcome.
#[boxed]
pub(super) async fn run(step: &mut Step<'_>, replaces: Option<&Physical>) -> Result<(), Failure> {
    let is_resumed = step.instance.may_exist;
    if !is_resumed {
        step.set_status(Status::CreateInProgress, replaces.map(|_| REPLACEMENT));
    }
    match attempt(step, replaces, is_resumed).await {
        Ok(()) => step.set_status(Status::CreateComplete, None),
        Err(failure) => {
            // If no write was sent, the resource cannot exist. Nested stacks are an exception: their requests bypass
            // the session.
            if !is_resumed && !step.session.has_written() && !step.is_nested_stack() {
                (step.instance.physical, step.instance.may_exist) = (None, false);
            }
            step.fail(Status::CreateFailed, failure);
        }
    }
    step.release_name();
    step.save_instance().await
}

async fn attempt(
    step: &mut Step<'_>,
    replaces: Option<&Physical>,
    is_resumed: bool,
) -> Result<(), Failure> {
    let (type_name, properties) = (
        &step.instance.type_name,
        &step.instance.definition.properties,
    );
    let handler = step.handler(properties)?;
    // Validation accepts a protection that the resource already has, but a replacement does not inherit that exception.
    if !step.session.is_exempt
        && let Some(rule) = protections::unaccepted(step.phase.host, type_name, properties)
    {
        return Err(invalid(rule.rejection()));
    }
    let physical = match step.instance.physical.clone() {
        Some(physical) => physical,
        None => {
            step.unlock = retry(&|| step.lock_name()).await?;
            if !is_resumed {
                store_intent(step, &*handler, replaces).await?;
            }
            let physical = retry(&|| find_or_create(step, &*handler, is_resumed)).await?;
            step.instance.physical = Some(physical.clone());
            step.set_status(
                Status::CreateInProgress,
                Some("Resource creation Initiated"),
            );
            step.release_name();
            step.save_instance().await?;
            physical
        }
    };
    let cx = step.context();
    let physical = retry(&|| handler.configure(&cx, physical.clone(), None)).await?;
    step.instance.physical = Some(physical);
    Ok(())
}

async fn store_intent(
    step: &mut Step<'_>,
    handler: &dyn Handler,
    replaces: Option<&Physical>,
) -> Result<(), Failure> {
    let existing = retry(&|| step.find(handler)).await?;
    match existing {
        Some(latest)
            if step
                .phase
                .registry
                .schema(&step.instance.type_name)
                .is_versioned =>
        {
            step.instance.baseline = Some(latest.id)
        }
        Some(existing) if replaces.is_some_and(|old| old.id == existing.id) => {
            return Err(invalid(format!(
                "CloudFormation cannot update a stack when a custom-named resource requires replacing. Rename {} and update the stack again.",
                existing.id
            )));
        }
        Some(existing) => return Err(already_exists(step, &existing)),
        None => {}
    }
    step.instance.may_exist = true;
    step.save_instance().await
}

#[boxed]
async fn find_or_create(
    step: &Step<'_>,
    handler: &dyn Handler,
    is_resumed: bool,
) -> Result<Physical, Failure> {
    if (is_resumed || step.session.has_written())
        && let Some(created) = step.find(handler).await?
    {
        return Ok(created);
    }
    let physical = handler.create(&step.context()).await?;
    if step.instance.baseline.as_ref() == Some(&physical.id) {
        return Err(already_exists(step, &physical));
    }
    Ok(physical)
}

fn already_exists(step: &Step<'_>, existing: &Physical) -> Failure {
    invalid(format!(
        "Resource of type '{}' with identifier '{}' already exists.",
        step.instance.type_name, existing.id
    ))
}
