//! The actions on rules.

use levada_broker::Document as _;
use levada_host::Failure;
use levada_host::expressions::Budget;
use levada_host::expressions::JsonPath;
use levada_host::expressions::Schedule;
use levada_policy::pattern::{Pattern, PatternIndex};
use levada_types::json::compact;
use levada_wire::AwsError;

use super::call::{Call, PAGE_ITEMS_DEFAULT, paginate};
use super::tags;
use crate::limits::RULES_MAX;
use crate::model::{PRINCIPAL, RuleKey, RuleRow};
use crate::shapes::{self, ErrorKind, RuleState};

/// Condition keys with the values that a rule's pattern lists for the field of the same name.
const PATTERN_KEYS: [&str; 5] = [
    "events:detail-type",
    "events:detail.eventTypeCode",
    "events:detail.service",
    "events:detail.userIdentity.principalId",
    "events:source",
];
/// The fields that the event of `TestEventPattern` must have.
const REQUIRED_EVENT_FIELDS: [&str; 6] = [
    "$.id",
    "$.account",
    "$.source",
    "$.time",
    "$.region",
    "$.detail-type",
];

pub(super) async fn put(
    call: Call<'_>,
    input: &shapes::PutRuleRequest,
) -> Result<shapes::PutRuleResponse, Failure> {
    let [pattern, schedule] = [&input.event_pattern, &input.schedule_expression]
        .map(|text| text.clone().filter(|text| !text.is_empty()));
    let parsed = pattern.as_deref().map(parse_pattern).transpose();
    let keys: Vec<_> = parsed.iter().flatten().flat_map(condition_keys).collect();
    let key = call.rule(input.event_bus_name.as_deref(), &input.name, &keys)?;
    call.authorize_tags(&key.arn())?;
    call.host
        .on_behalf_of(call.caller)
        .pass_role(input.role_arn.as_deref().unwrap_or_default(), PRINCIPAL)?;
    validate(&key, parsed?.is_some(), schedule.as_deref())?;
    let now_ms = call.host.now_ms();
    call.update_row::<RuleRow>(key.row_name(), &|row| {
        let is_new = row.is_none();
        let rule = row.get_or_insert_default();
        // As on AWS, an update ignores the tags.
        if is_new {
            call.check_count(RuleRow::KIND, &key.bus.rules_prefix(), RULES_MAX)?;
            tags::extend(&mut rule.tags, input.tags.as_deref().unwrap_or_default())?;
        }
        if rule.schedule != schedule {
            rule.schedule.clone_from(&schedule);
            rule.schedule_start_ms = now_ms;
        }
        rule.set_state(input.state.unwrap_or(RuleState::Enabled), now_ms);
        rule.pattern.clone_from(&pattern);
        rule.description.clone_from(&input.description);
        rule.role_arn.clone_from(&input.role_arn);
        Ok(())
    })
    .await?;
    // A concurrent DeleteEventBus may have missed this rule.
    if let Err(error) = call.read_bus(&key.bus) {
        call.delete::<RuleRow>(key.row_name()).await?;
        return Err(error.into());
    }
    Ok(shapes::PutRuleResponse {
        rule_arn: Some(key.arn()),
    })
}

/// The values that a pattern lists for the [`PATTERN_KEYS`]. An operator counts as `*`, so that it cannot bypass a condition.
fn condition_keys(pattern: &Pattern) -> Vec<(&str, &str)> {
    let mut keys = Vec::new();
    for key in PATTERN_KEYS {
        let values = pattern.accepted_strings(key.trim_start_matches("events:"));
        keys.extend(values.into_iter().map(|value| (key, value.unwrap_or("*"))));
    }
    keys
}

fn validate(key: &RuleKey, has_pattern: bool, schedule: Option<&str>) -> Result<(), AwsError> {
    Err(ErrorKind::Validation.error(match schedule {
        None if !has_pattern => {
            "Parameter(s) EventPattern or ScheduleExpression must be specified."
        }
        Some(_) if !key.bus.is_default() => {
            "ScheduleExpression is supported only on the default event bus."
        }
        Some(text) if !Schedule::is_valid(text) => "Parameter ScheduleExpression is not valid.",
        _ => return Ok(()),
    }))
}

fn parse_pattern(text: &str) -> Result<Pattern, AwsError> {
    Pattern::parse(text).map_err(|error| {
        ErrorKind::InvalidEventPattern.error(format!("Event pattern is not valid. Reason: {error}"))
    })
}

pub(super) async fn delete(
    call: Call<'_>,
    input: &shapes::DeleteRuleRequest,
) -> Result<(), Failure> {
    let key = call.rule(input.event_bus_name.as_deref(), &input.name, &[])?;
    call.update_row::<RuleRow>(key.row_name(), &|row| match row.take() {
        Some(rule) if !rule.targets.is_empty() => {
            Err(ErrorKind::Validation.error("Rule can't be deleted since it has targets."))
        }
        _ => Ok(()),
    })
    .await
}

pub(super) async fn enable(
    call: Call<'_>,
    input: &shapes::EnableRuleRequest,
) -> Result<(), Failure> {
    set_state(
        call,
        input.event_bus_name.as_deref(),
        &input.name,
        RuleState::Enabled,
    )
    .await
}

pub(super) async fn disable(
    call: Call<'_>,
    input: &shapes::DisableRuleRequest,
) -> Result<(), Failure> {
    set_state(
        call,
        input.event_bus_name.as_deref(),
        &input.name,
        RuleState::Disabled,
    )
    .await
}

async fn set_state(
    call: Call<'_>,
    bus: Option<&str>,
    name: &str,
    state: RuleState,
) -> Result<(), Failure> {
    let key = call.rule(bus, name, &[])?;
    call.modify_rule(&key, &|rule| {
        rule.set_state(state, call.host.now_ms());
        Ok(())
    })
    .await
}

pub(super) async fn describe(
    call: Call<'_>,
    input: &shapes::DescribeRuleRequest,
) -> Result<shapes::DescribeRuleResponse, Failure> {
    let key = call.rule(input.event_bus_name.as_deref(), &input.name, &[])?;
    let rule = call.read_rule(&key)?;
    Ok(shapes::DescribeRuleResponse {
        arn: Some(key.arn()),
        name: Some(key.name),
        event_pattern: rule.pattern,
        schedule_expression: rule.schedule,
        state: Some(rule.state),
        description: rule.description,
        role_arn: rule.role_arn,
        event_bus_name: Some(key.bus.name),
        created_by: Some(key.bus.account.to_string()),
    })
}

pub(super) async fn list(
    call: Call<'_>,
    input: &shapes::ListRulesRequest,
) -> Result<shapes::ListRulesResponse, Failure> {
    let rules = call.rules(
        input.event_bus_name.as_deref(),
        input.name_prefix.as_deref().unwrap_or_default(),
        input.next_token.as_deref(),
    )?;
    let mut rules = rules
        .take(input.limit.unwrap_or(PAGE_ITEMS_DEFAULT) as usize + 1)
        .collect();
    let next_token = paginate(
        &mut rules,
        |(key, _)| &key.name,
        input.next_token.as_ref(),
        input.limit,
    );
    let rules = rules.into_iter().map(|(key, rule)| shapes::Rule {
        arn: Some(key.arn()),
        name: Some(key.name),
        event_pattern: rule.pattern,
        schedule_expression: rule.schedule,
        state: Some(rule.state),
        description: rule.description,
        role_arn: rule.role_arn,
        event_bus_name: Some(key.bus.name),
    });
    Ok(shapes::ListRulesResponse {
        rules: Some(rules.collect()),
        next_token,
    })
}

pub(super) async fn test_pattern(
    call: Call<'_>,
    input: &shapes::TestEventPatternRequest,
) -> Result<shapes::TestEventPatternResponse, Failure> {
    call.authorize_account()?;
    let test = call
        .host
        .expressions
        .run_metered(call.caller.account, |budget| matches(input, budget));
    let result = test
        .await?
        .map_err(|error| ErrorKind::Validation.error(error.to_string()))?;
    Ok(shapes::TestEventPatternResponse {
        result: Some(result?),
    })
}

fn matches(input: &shapes::TestEventPatternRequest, budget: &Budget) -> Result<bool, Failure> {
    let mut index = PatternIndex::default();
    index.insert(0, &parse_pattern(&input.event_pattern)?);
    let event = compact(&input.event).unwrap_or_default();
    let has_field = |path| JsonPath::parse(path).is_some_and(|path| path.select(&event).is_some());
    if !REQUIRED_EVENT_FIELDS.into_iter().all(has_field) {
        let message = "Parameter Event is not valid. It must be a JSON object with id, account, source, time, region and detail-type.";
        return Err(ErrorKind::Validation.error(message).into());
    }
    Ok(!index.matching(&event, budget).is_empty())
}
