//! Updates one resource in place. A rollback is an update to the previous definition.

use levada_host::Failure;
use levada_host::stacks::{Physical, invalid};
use levada_types::boxed;
use serde_json::Value;

use super::step::{Step, new_token};
use crate::errors::retry;
use crate::model::{Definition, Instance};
use crate::registry::is_custom;
use crate::shapes::ResourceStatus as Status;

/// Applies a definition to the step's instance, whose status records the outcome. The caller saves the instance.
#[boxed]
pub(super) async fn run(step: &mut Step<'_>, definition: Definition) {
    let instance = &step.instance;
    let is_settled = matches!(
        instance.status,
        Status::CreateComplete | Status::UpdateComplete
    ) && instance.attempted.is_none();
    // A nested stack's template can change while its URL does not.
    if is_settled && instance.definition == definition && !step.is_nested_stack() {
        return;
    }
    step.set_status(Status::UpdateInProgress, None);
    match attempt(step, &definition).await {
        Ok(()) => {
            (step.instance.definition, step.instance.attempted) = (definition, None);
            step.set_status(Status::UpdateComplete, None);
        }
        Err(failure) => step.fail(Status::UpdateFailed, failure),
    }
}

async fn attempt(step: &mut Step<'_>, definition: &Definition) -> Result<(), Failure> {
    let (old, new) = (
        step.instance.definition.properties.clone(),
        &definition.properties,
    );
    if step.is_nested_stack() {
        step.save_instance().await?;
        step.instance.physical = Some(configure(step, &old, new).await?);
        return Ok(());
    }
    let is_custom = is_custom(&step.instance.type_name);
    if is_custom && old.get("ServiceToken") != new.get("ServiceToken") {
        return Err(invalid("Modifying service token is not allowed."));
    }
    if let Some(partial) = step
        .instance
        .attempted
        .clone()
        .filter(|attempted| attempted != new)
    {
        step.instance.physical = Some(revert(step, &partial, &old).await?);
        step.instance.attempted = None;
    }
    if old == *new {
        return Ok(());
    }
    // Invalid properties must not be stored, because a rollback has to parse them.
    step.handler(new)?;
    if step.phase.is_deploying() && step.instance.attempted.is_none() {
        step.record_retention().await?;
    }
    let is_resumed = step.instance.attempted.replace(new.clone()).is_some();
    step.save_instance().await?;
    let result = if step.phase.is_deploying() {
        configure(step, &old, new).await
    } else {
        revert(step, &old, new).await
    };
    if !is_resumed && !step.session.has_written() {
        step.instance.attempted = None;
    }
    let physical = result?;
    if is_custom
        && step.phase.is_deploying()
        && step.instance.physical_id().as_ref() != Some(&physical.id)
    {
        // The provider has replaced the resource. Cleanup deletes the old one; a rollback deletes the new one.
        let mut replaced = Instance {
            is_replaced: true,
            attempted: None,
            status: Status::UpdateComplete,
            ..step.instance.clone()
        };
        replaced.definition.replace_policy = definition.replace_policy;
        step.writes
            .push(step.rows().put(&replaced.token, &replaced));
        (step.instance.token, step.instance.operation) =
            (new_token(), step.phase.stack.operation.number);
    }
    step.instance.physical = Some(physical);
    Ok(())
}

/// Restores a resource's earlier properties, with the data retention period that it actually had.
async fn revert(step: &Step<'_>, current: &Value, earlier: &Value) -> Result<Physical, Failure> {
    let mut earlier = earlier.clone();
    if let Some((name, value)) = &step.instance.retention
        && current.get(name) != earlier.get(name)
        && let Some(properties) = earlier.as_object_mut()
    {
        match value {
            Value::Null => properties.remove(name),
            _ => properties.insert(name.clone(), value.clone()),
        };
    }
    configure(step, current, &earlier).await
}

async fn configure(step: &Step<'_>, old: &Value, new: &Value) -> Result<Physical, Failure> {
    let (handler, cx) = (step.handler(new)?, step.context());
    let physical = step.instance.physical.clone().unwrap_or_default();
    retry(&|| handler.configure(&cx, physical.clone(), Some(old))).await
}
