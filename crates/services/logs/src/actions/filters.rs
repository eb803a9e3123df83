//! Creates, lists and deletes subscription filters.

use std::collections::BTreeSet;

use levada_host::{Failure, random};

use super::call::{Call, Paging, invalid, limit_exceeded, not_found};
use crate::destination::{Destination, FUNCTION_ERROR, Kind, route};
use crate::limits::FILTERS_MAX;
use crate::model::{Filter, Group, Settings};
use crate::shapes::{
    DeleteSubscriptionFilterRequest, DescribeSubscriptionFiltersRequest,
    DescribeSubscriptionFiltersResponse, Distribution, ErrorKind, PutSubscriptionFilterRequest,
    SubscriptionFilter,
};

pub(super) async fn put(
    call: Call<'_>,
    input: PutSubscriptionFilterRequest,
) -> Result<(), Failure> {
    let destination = parse_destination(call, &input.destination_arn, input.role_arn.is_some())?;
    let group = call.group(&input.log_group_name, None)?;
    call.check_filter_pattern(&input.filter_pattern).await?;
    let source = format!("{}:*", group.arn());
    let route = route(
        group.account(),
        &source,
        &input.destination_arn,
        input.role_arn.as_deref(),
    );
    match (
        call.host.authorize_route(call.caller, &route).await,
        destination.kind,
    ) {
        (Err(Failure::Aws(_)), Kind::Function(_)) => return Err(invalid(FUNCTION_ERROR)),
        (result, _) => result?,
    }
    check_loop(call, &group, &input.destination_arn)?;
    destination.test(call.host, &route).await.map_err(invalid)?;
    let start = call
        .broker
        .streams()
        .shard_ends(group.event_shard(), None)
        .await?
        .next;
    let filter = Filter {
        id: random::uuid().text().to_string(),
        start,
        created_ms: call.host.now_ms(),
        name: input.filter_name,
        pattern: input.filter_pattern,
        destination: input.destination_arn,
        role: input.role_arn,
        distribution: input.distribution.unwrap_or(Distribution::ByLogStream),
        applies_to_transformed: input.apply_on_transformed_logs.unwrap_or_default(),
    };
    call.update(group, &|settings| upsert(settings, filter.clone()))
        .await
}

/// An updated filter retains its checkpoint, so its backlog goes to the new destination.
fn upsert(settings: &mut Settings, filter: Filter) -> Result<(), Failure> {
    let filters = &mut settings.filters;
    match filters.binary_search_by(|other| other.name.cmp(&filter.name)) {
        Ok(index) => {
            let Filter {
                id,
                start,
                created_ms,
                ..
            } = std::mem::take(&mut filters[index]);
            filters[index] = Filter {
                id,
                start,
                created_ms,
                ..filter
            };
        }
        Err(_) if filters.len() >= FILTERS_MAX => {
            return Err(limit_exceeded("Resource limit exceeded."));
        }
        Err(index) => filters.insert(index, filter),
    }
    Ok(())
}

fn parse_destination<'a>(
    call: Call<'_>,
    arn: &'a str,
    has_role: bool,
) -> Result<Destination<'a>, Failure> {
    let destination = Destination::parse(arn).ok_or_else(|| invalid("destinationArn must identify a Kinesis stream, a Firehose stream or a Lambda function."))?;
    let (arn, is_function) = (
        &destination.arn,
        matches!(destination.kind, Kind::Function(_)),
    );
    if has_role == is_function {
        let preposition = if has_role { "with" } else { "without" };
        return Err(invalid(format!(
            "destinationArn for vendor {} cannot be used {preposition} roleArn",
            arn.service
        )));
    }
    if arn.account != call.caller.account {
        let message = if is_function {
            "Cross-account lambda invocation passing is not allowed. You must use DestinationPolicies to create cross account lambda triggers."
        } else {
            "The destination must be in the same account as the log group."
        };
        return Err(ErrorKind::AccessDenied.error(message).into());
    }
    if arn.region != call.caller.region {
        return Err(invalid(
            "The destination must be in the same region as the log group.",
        ));
    }
    Ok(destination)
}

/// Rejects a function whose default log group leads back to `group`, directly or through other functions.
fn check_loop(call: Call<'_>, group: &Group, destination: &str) -> Result<(), Failure> {
    let (mut pending, mut visited) = (vec![destination.to_owned()], BTreeSet::new());
    while let Some(arn) = pending.pop() {
        let Some(function) = Destination::function(&arn) else {
            continue;
        };
        let name = format!("/aws/lambda/{function}");
        if name == group.name {
            return Err(invalid(format!(
                "The subscription filter would invoke the function {function} in an endless loop through its own log group."
            )));
        }
        if let Some(next) = call.find(&name)?
            && visited.insert(name)
        {
            pending.extend(
                next.settings
                    .filters
                    .into_iter()
                    .map(|filter| filter.destination),
            );
        }
    }
    Ok(())
}

pub(super) async fn delete(
    call: Call<'_>,
    input: DeleteSubscriptionFilterRequest,
) -> Result<(), Failure> {
    call.update(call.group(&input.log_group_name, None)?, &|settings| {
        let index = settings
            .filters
            .iter()
            .position(|filter| filter.name == input.filter_name);
        settings
            .filters
            .remove(index.ok_or_else(|| not_found("subscription filter"))?);
        Ok(())
    })
    .await
}

pub(super) fn describe(
    call: Call<'_>,
    input: DescribeSubscriptionFiltersRequest,
) -> Result<DescribeSubscriptionFiltersResponse, Failure> {
    let mut filters = call.group(&input.log_group_name, None)?.settings.filters;
    let paging = Paging::new(input.next_token.as_deref(), input.limit)?;
    let prefix = input.filter_name_prefix.unwrap_or_default();
    filters.retain(|filter| filter.name.starts_with(&prefix) && paging.includes(&filter.name));
    let next_token = paging.truncate(&mut filters, |filter| filter.name.clone());
    let described = filters.into_iter().map(|filter| SubscriptionFilter {
        filter_name: Some(filter.name),
        log_group_name: Some(input.log_group_name.clone()),
        filter_pattern: Some(filter.pattern),
        destination_arn: Some(filter.destination),
        role_arn: filter.role,
        distribution: Some(filter.distribution),
        apply_on_transformed_logs: Some(filter.applies_to_transformed),
        creation_time: Some(filter.created_ms),
        ..SubscriptionFilter::default()
    });
    Ok(DescribeSubscriptionFiltersResponse {
        subscription_filters: Some(described.collect()),
        next_token,
    })
}
