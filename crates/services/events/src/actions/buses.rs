//! The actions on event buses.

use levada_broker::Document as _;
use levada_host::Failure;
use levada_types::Timestamp;

use super::call::{Call, paginate};
use super::tags;
use crate::limits::BUSES_MAX;
use crate::model::{BusRow, RuleRow, row_prefix};
use crate::shapes::{self, ErrorKind};

pub(super) async fn create(
    call: Call<'_>,
    input: &shapes::CreateEventBusRequest,
) -> Result<shapes::CreateEventBusResponse, Failure> {
    let key = call.bus(Some(&input.name))?;
    call.authorize_tags(&key.arn())?;
    if key.name.starts_with("aws.") {
        return Err(ErrorKind::Validation
            .error("EventBus name starting with 'aws.' is not valid.")
            .into());
    }
    if key.name.contains('/') {
        return Err(ErrorKind::Validation
            .error("Event bus name must not contain '/'.")
            .into());
    }
    let now_ms = call.host.now_ms();
    call.update_row::<BusRow>(key.row_name(), &|row| {
        if row.is_some() || key.is_default() {
            return Err(ErrorKind::ResourceAlreadyExists
                .error(format!("Event bus {} already exists.", key.name)));
        }
        call.check_count(
            BusRow::KIND,
            &row_prefix(key.account, &key.region),
            BUSES_MAX,
        )?;
        let bus = row.insert(BusRow {
            description: input.description.clone(),
            dead_letter_config: input.dead_letter_config.clone(),
            created_ms: now_ms,
            modified_ms: now_ms,
            ..BusRow::default()
        });
        tags::extend(&mut bus.tags, input.tags.as_deref().unwrap_or_default())
    })
    .await?;
    Ok(shapes::CreateEventBusResponse {
        event_bus_arn: Some(key.arn()),
        description: input.description.clone(),
        dead_letter_config: input.dead_letter_config.clone(),
    })
}

/// Updates a bus. Omitted members keep their values, and empty ones are removed.
pub(super) async fn update(
    call: Call<'_>,
    input: &shapes::UpdateEventBusRequest,
) -> Result<shapes::UpdateEventBusResponse, Failure> {
    let key = call.bus(input.name.as_deref())?;
    call.modify_bus(&key, &|bus| {
        if let Some(text) = &input.description {
            bus.description = (!text.is_empty()).then(|| text.clone());
        }
        if let Some(config) = &input.dead_letter_config {
            bus.dead_letter_config = config.arn.is_some().then(|| config.clone());
        }
        Ok(())
    })
    .await?;
    let bus = call.read_bus(&key)?;
    Ok(shapes::UpdateEventBusResponse {
        arn: Some(key.arn()),
        name: Some(key.name),
        description: bus.description,
        dead_letter_config: bus.dead_letter_config,
    })
}

pub(super) async fn delete(
    call: Call<'_>,
    input: &shapes::DeleteEventBusRequest,
) -> Result<(), Failure> {
    let key = call.bus(Some(&input.name))?;
    if key.is_default() {
        return Err(ErrorKind::Validation
            .error("Cannot delete event bus default.")
            .into());
    }
    let rules = || RuleRow::all(call.broker(), &key.rules_prefix(), None);
    if key.find(call.broker()).is_some() && rules().next().is_some() {
        return Err(ErrorKind::Validation
            .error("EventBus can't be deleted since it has rules.")
            .into());
    }
    call.delete::<BusRow>(key.row_name()).await?;
    // A concurrent PutRule may have added a rule since the check.
    for (rule, _) in rules() {
        if key.find(call.broker()).is_none() {
            call.delete::<RuleRow>(rule.row_name()).await?;
        }
    }
    Ok(())
}

pub(super) async fn describe(
    call: Call<'_>,
    input: &shapes::DescribeEventBusRequest,
) -> Result<shapes::DescribeEventBusResponse, Failure> {
    let key = call.bus(input.name.as_deref())?;
    let bus = call.read_bus(&key)?;
    Ok(shapes::DescribeEventBusResponse {
        arn: Some(key.arn()),
        name: Some(key.name),
        description: bus.description,
        dead_letter_config: bus.dead_letter_config,
        policy: bus.policy,
        creation_time: Some(Timestamp::from_millis(bus.created_ms)),
        last_modified_time: Some(Timestamp::from_millis(bus.modified_ms)),
    })
}

pub(super) async fn list(
    call: Call<'_>,
    input: &shapes::ListEventBusesRequest,
) -> Result<shapes::ListEventBusesResponse, Failure> {
    call.authorize_account()?;
    let default = call.resolve_bus(None);
    let mut buses = BusRow::all(call.broker(), &row_prefix(default.account, &default.region));
    if let Err(position) = buses.binary_search_by(|(key, _)| key.name.cmp(&default.name)) {
        buses.insert(position, (default, BusRow::default()));
    }
    buses.retain(|(key, _)| {
        key.name
            .starts_with(input.name_prefix.as_deref().unwrap_or_default())
    });
    let next_token = paginate(
        &mut buses,
        |(key, _)| &key.name,
        input.next_token.as_ref(),
        input.limit,
    );
    let buses = buses.into_iter().map(|(key, bus)| shapes::EventBus {
        arn: Some(key.arn()),
        name: Some(key.name),
        description: bus.description,
        policy: bus.policy,
        creation_time: Some(Timestamp::from_millis(bus.created_ms)),
        last_modified_time: Some(Timestamp::from_millis(bus.modified_ms)),
    });
    Ok(shapes::ListEventBusesResponse {
        event_buses: Some(buses.collect()),
        next_token,
    })
}
