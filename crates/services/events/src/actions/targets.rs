//! The actions on targets. A request changes all its targets or none.

use levada_host::auth::cross_account::requester;
use levada_host::{Failure, random};

use super::call::{Call, limit_exceeded, paginate};
use crate::delivery::retry_queue;
use crate::limits::TARGETS_MAX;
use crate::model::{BusKey, RuleKey, RuleRow, TargetRow};
use crate::rules::target::{CompiledTarget, invalid_arn};
use crate::shapes::{self, ErrorKind};

/// An update replaces a target, except that a bus in another account keeps its role. Source: the API reference of `PutTargets`.
fn with_retained_role(key: &RuleKey, rule: &RuleRow, mut new: shapes::Target) -> shapes::Target {
    if let Some(old) = rule.targets.get(&new.id)
        && old.settings.arn == new.arn
        && BusKey::from_arn(&new.arn).is_some_and(|bus| bus.account != key.bus.account)
    {
        new.role_arn = new.role_arn.or_else(|| old.settings.role_arn.clone());
    }
    new
}

pub(super) async fn put(
    call: Call<'_>,
    input: &shapes::PutTargetsRequest,
) -> Result<shapes::PutTargetsResponse, Failure> {
    let keys: Vec<_> = input
        .targets
        .iter()
        .map(|target| ("events:TargetArn", target.arn.as_str()))
        .collect();
    let key = call.rule(input.event_bus_name.as_deref(), &input.rule, &keys)?;
    let stored = key.find(call.broker()).unwrap_or_default();
    let mut rows = Vec::new();
    for settings in &input.targets {
        let row = TargetRow {
            uuid: random::uuid().text().to_string(),
            settings: with_retained_role(&key, &stored, settings.clone()),
            requester: requester(call.caller),
            has_strict_template: true,
        };
        let target = CompiledTarget::new(call.host, &key, row)
            .map_err(|message| ErrorKind::Validation.error(message))?;
        for route in [target.route()]
            .into_iter()
            .chain(target.dead_letter_route())
        {
            call.host.authorize_route(call.caller, &route).await?;
            call.host
                .resolve_target(&route)
                .ok_or_else(|| ErrorKind::Validation.error(invalid_arn(route.target)))?;
        }
        rows.push(target.row);
    }
    call.modify_rule(&key, &|rule| {
        for mut row in rows.iter().cloned() {
            if let Some(previous) = rule.targets.remove(&row.settings.id) {
                row.uuid = previous.uuid;
            }
            rule.targets.insert(row.settings.id.clone(), row);
        }
        if rule.targets.len() > TARGETS_MAX {
            return Err(limit_exceeded());
        }
        Ok(())
    })
    .await?;
    Ok(shapes::PutTargetsResponse {
        failed_entry_count: Some(0),
        failed_entries: Some(Vec::new()),
    })
}

pub(super) async fn remove(
    call: Call<'_>,
    input: &shapes::RemoveTargetsRequest,
) -> Result<shapes::RemoveTargetsResponse, Failure> {
    let key = call.rule(input.event_bus_name.as_deref(), &input.rule, &[])?;
    let previous = call.read_rule(&key)?;
    call.modify_rule(&key, &|rule| {
        rule.targets.retain(|id, _| !input.ids.contains(id));
        Ok(())
    })
    .await?;
    for target in previous.targets.values() {
        if let Some(queue) = retry_queue::find(call.broker(), key.bus.account, &target.uuid) {
            // After an error, the periodic cleanup deletes the queue.
            let _ = retry_queue::delete_if_orphaned(call.broker(), &queue).await;
        }
    }
    Ok(shapes::RemoveTargetsResponse {
        failed_entry_count: Some(0),
        failed_entries: Some(Vec::new()),
    })
}

pub(super) async fn list(
    call: Call<'_>,
    input: &shapes::ListTargetsByRuleRequest,
) -> Result<shapes::ListTargetsByRuleResponse, Failure> {
    let key = call.rule(input.event_bus_name.as_deref(), &input.rule, &[])?;
    let mut targets: Vec<_> = call
        .read_rule(&key)?
        .targets
        .into_values()
        .map(|target| target.settings)
        .collect();
    let next_token = paginate(
        &mut targets,
        |target| &target.id,
        input.next_token.as_ref(),
        input.limit,
    );
    Ok(shapes::ListTargetsByRuleResponse {
        targets: Some(targets),
        next_token,
    })
}

pub(super) async fn list_rule_names(
    call: Call<'_>,
    input: &shapes::ListRuleNamesByTargetRequest,
) -> Result<shapes::ListRuleNamesByTargetResponse, Failure> {
    let rules = call.rules(
        input.event_bus_name.as_deref(),
        "",
        input.next_token.as_deref(),
    )?;
    let has_target = |rule: &RuleRow| {
        rule.targets
            .values()
            .any(|target| target.settings.arn == input.target_arn)
    };
    let mut names: Vec<_> = rules
        .filter(|(_, rule)| has_target(rule))
        .map(|(key, _)| key.name)
        .collect();
    let next_token = paginate(
        &mut names,
        |name| name,
        input.next_token.as_ref(),
        input.limit,
    );
    Ok(shapes::ListRuleNamesByTargetResponse {
        rule_names: Some(names),
        next_token,
    })
}
