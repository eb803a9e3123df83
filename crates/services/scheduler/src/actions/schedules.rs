//! The actions on schedules.

use levada_broker::RouteError;
use levada_engine::proto::{Blob, BlobCondition, BlobWrite};
use levada_host::limits::CHANGE_ATTEMPTS_MAX;
use levada_host::{Failure, clock, pagination};
use levada_shapes::Convert as _;
use levada_types::{QueueArn, Timestamp};
use prost::Message as _;

use super::call::{Call, PAGE_ITEMS_DEFAULT, invalid};
use crate::failures::{LastAttempt, index_key};
use crate::limits::{EVENT_AGE_SECS_MAX, INDEX_BYTES_MAX, INPUT_BYTES_MAX, RETRIES_MAX};
use crate::model::{Group, GroupKey, Progress, SERVICE, Schedule};
use crate::shapes::{
    self, Action, ActionAfterCompletion, CreateScheduleInput, ErrorKind, ScheduleState,
};
use crate::target::Invocation;
use crate::timetable::Timetable;

/// An invocation that is due this soon inherits the request's trace header, so that loop detection stops a function
/// that schedules itself. A later one starts a new trace, as every occurrence of a recurring schedule does.
const CHAIN_DELAY_MS_MAX: u64 = 30_000;
/// How much an update that stops a schedule may grow it, for example by a new `ClientToken`, in an account at its
/// storage quota.
const STOP_GROWTH_BYTES_MAX: u64 = 256;

fn not_found(name: &str) -> Failure {
    ErrorKind::ResourceNotFound
        .error(format!("Schedule {name} does not exist."))
        .into()
}

async fn load(
    call: Call<'_>,
    group: GroupKey<'_>,
    name: &str,
) -> Result<Option<(Schedule, Blob)>, Failure> {
    if !group.is_active(call.broker)? {
        return Err(group.not_found().into());
    }
    let key = group.timer_key(name);
    let Some(store) = group.timers(call.broker).store(&key) else {
        return Ok(None);
    };
    for _ in 0..CHANGE_ATTEMPTS_MAX {
        let Some(blob) = call.broker.blobs().get(&store, &key).await? else {
            return Ok(None);
        };
        if let Some(schedule) = Schedule::read(call.broker, &store, &blob).await? {
            return Ok(Some((schedule, blob)));
        }
    }
    Err(RouteError::Unavailable.into())
}

async fn check_target(
    call: Call<'_>,
    group: GroupKey<'_>,
    schedule: &Schedule,
) -> Result<(), Failure> {
    let invocation = Invocation::new(group, schedule, 0, 1);
    if invocation.input().len() > INPUT_BYTES_MAX {
        return Err(invalid(format!(
            "The input size for the target cannot exceed {INPUT_BYTES_MAX} bytes."
        )));
    }
    let mut destinations = invocation.destinations(call.host).map_err(invalid)?;
    // Reject destinations that vary between invocations, because only the first invocation's are authorized.
    if Invocation::new(group, schedule, 1_000, 2)
        .destinations(call.host)
        .as_ref()
        != Ok(&destinations)
    {
        return Err(invalid(
            "The destination must not depend on a context attribute.",
        ));
    }
    if let Some(arn) = invocation.dead_letter_arn() {
        if !arn
            .parse::<QueueArn>()
            .is_ok_and(|queue| !queue.name.is_fifo())
        {
            return Err(invalid(
                "DeadLetterConfig must specify a standard SQS queue.",
            ));
        }
        destinations.push(arn.to_owned());
    }
    destinations.dedup();
    for arn in &destinations {
        let route = invocation.route(arn);
        call.host.authorize_route(call.caller, &route).await?;
        call.host
            .resolve_target(&route)
            .ok_or_else(|| invalid(format!("{arn} is not a valid target.")))?;
    }
    Ok(())
}

/// The due time and the state of a new or updated schedule. An update that does not change the times retains a pending
/// invocation.
fn plan_timer(
    call: Call<'_>,
    schedule: &mut Schedule,
    previous: Option<&(Schedule, Blob)>,
) -> Result<(u64, Progress), String> {
    let (settings, now_ms) = (&schedule.settings, schedule.modified_ms);
    let previous = previous
        .filter(|(old, _)| old.settings.schedule_expression == settings.schedule_expression);
    if previous.is_none() {
        Timetable::check_new_expression(&settings.schedule_expression)?;
    }
    let previous = previous.filter(|(old, _)| {
        old.settings.schedule_expression_timezone == settings.schedule_expression_timezone
            && old.settings.start_date == settings.start_date
    });
    let is_enabled = settings.state == Some(ScheduleState::Enabled);
    // Without a start date, a rate counts from when the schedule was created or enabled.
    let start_ms = settings
        .start_date
        .map_or(now_ms - now_ms % 1_000, Timestamp::as_millis);
    schedule.start_ms = previous
        .filter(|(old, _)| old.settings.state == Some(ScheduleState::Enabled))
        .map_or(start_ms, |(old, _)| old.start_ms);
    let timetable = Timetable::new(schedule, &call.host.options.time_zones.current())?;
    let progress = match previous.and_then(|(_, blob)| retained_progress(blob, &timetable, now_ms))
    {
        Some(progress) => progress,
        None => {
            let mut first = Progress::first(&timetable, now_ms);
            if first.is_complete() && previous.is_none() {
                return Err(never_fires(schedule));
            }
            if !first.is_complete() && first.scheduled_ms() < now_ms + CHAIN_DELAY_MS_MAX {
                first.trace = String::from_utf8_lossy(call.caller.trace()).into_owned();
            }
            first
        }
    };
    let due_ms = (is_enabled && !progress.is_complete())
        .then(|| progress.scheduled_ms() + timetable.offset_ms);
    Ok((due_ms.unwrap_or(0), progress))
}

/// The stored progress, if an update retains it.
fn retained_progress(blob: &Blob, timetable: &Timetable, now_ms: u64) -> Option<Progress> {
    let mut progress = Progress::decode(&*blob.value).ok()?;
    let scheduled_ms = progress.scheduled_ms();
    // A paused schedule keeps its cursor, so that a node with other time zone rules cannot repeat the last occurrence.
    let is_active = blob.due_at != 0 || (progress.cursor.is_some() && scheduled_ms >= now_ms);
    let has_ended = timetable.ends_before(scheduled_ms);
    if progress.failures > 0 {
        // The update may have corrected the target, or changed its entries.
        (progress.postponed_to_ms, progress.delivered) = (now_ms, 0);
    }
    (timetable.is_one_time() || (is_active && !has_ended)).then_some(progress)
}

fn never_fires(schedule: &Schedule) -> String {
    let settings = &schedule.settings;
    if settings
        .end_date
        .is_some_and(|end| end.as_millis() <= schedule.start_ms)
    {
        return "The StartDate you specify must come before the EndDate.".to_owned();
    }
    // As Java formats a `LocalDateTime`.
    let format = |date: Timestamp| {
        let text = clock::iso_ms(date.as_millis());
        let mut shortened = [":00.000Z", ".000Z", "Z"]
            .into_iter()
            .filter_map(|end| text.strip_suffix(end));
        shortened.next().unwrap_or_default().to_owned()
    };
    let [start, end] = [settings.start_date, settings.end_date]
        .map(|date| date.map_or_else(|| "null".to_owned(), format));
    format!(
        "The schedule expression {}, with StartDate {start} and EndDate {end}, is invalid because it will never schedule an invocation.",
        settings.schedule_expression
    )
}

/// `CreateSchedule`, and `UpdateSchedule`, which replaces all settings.
pub(super) async fn put(
    call: Call<'_>,
    mut settings: CreateScheduleInput,
) -> Result<shapes::CreateScheduleOutput, Failure> {
    let (group_name, name, now_ms) = (
        settings.group_name.take(),
        settings.name.clone(),
        call.host.now_ms(),
    );
    let group = call.authorize(group_name.as_deref(), Some(&name))?;
    settings.state.get_or_insert(ScheduleState::Enabled);
    settings
        .schedule_expression_timezone
        .get_or_insert_with(|| "UTC".to_owned());
    let mut schedule = Schedule {
        settings,
        created_ms: now_ms,
        modified_ms: now_ms,
        start_ms: 0,
    };
    Timetable::new(&schedule, &call.host.options.time_zones.current()).map_err(invalid)?;
    check_target(call, group, &schedule).await?;
    let output = shapes::CreateScheduleOutput {
        schedule_arn: group.schedule_arn(&name),
    };
    for _ in 0..CHANGE_ATTEMPTS_MAX {
        let previous = load(call, group, &name).await?;
        match (&previous, call.action) {
            (Some((old, _)), _)
                if old.settings.client_token.is_some() && old.settings == schedule.settings =>
            {
                return Ok(output);
            }
            (Some(_), Action::CreateSchedule) => {
                return Err(ErrorKind::Conflict
                    .error(format!("Schedule {name} already exists."))
                    .into());
            }
            (Some((old, _)), _) => schedule.created_ms = old.created_ms,
            (None, Action::CreateSchedule) => {}
            (None, _) => return Err(not_found(&name)),
        }
        if write(call, group, &mut schedule, previous.as_ref()).await? {
            return Ok(output);
        }
    }
    Err(RouteError::Overloaded.into())
}

/// Stores a schedule. Returns false if it was changed concurrently.
async fn write(
    call: Call<'_>,
    group: GroupKey<'_>,
    schedule: &mut Schedule,
    previous: Option<&(Schedule, Blob)>,
) -> Result<bool, Failure> {
    let ((due_at, mut progress), key) = (
        plan_timer(call, schedule, previous).map_err(invalid)?,
        group.timer_key(&schedule.settings.name),
    );
    progress.last_attempt = previous.and_then(|(_, blob)| LastAttempt::after_update(&blob.value));
    let data = serde_json::to_vec(schedule).unwrap_or_default();
    let state = progress.encode_to_vec();
    // An account at its storage quota must still be able to stop a schedule.
    let stops = |(_, old): &(Schedule, Blob)| {
        old.due_at != 0 && due_at == 0 && data.len() as u64 <= old.size() + STOP_GROWTH_BYTES_MAX
    };
    if !previous.is_some_and(stops) {
        call.host
            .quotas
            .admit_write(
                SERVICE,
                call.caller,
                group.account,
                data.len() + state.len(),
            )
            .await?;
    }
    let store = group.timers(call.broker).open(&key).await?;
    let condition = BlobCondition::version(&key, previous.map_or(0, |(_, blob)| blob.version));
    let write = BlobWrite {
        due_at,
        data: data.into(),
        ..BlobWrite::put(&key, state)
    };
    let outcome = call
        .broker
        .blobs()
        .write(
            &store,
            vec![condition],
            vec![write, BlobWrite::delete(index_key(&key))],
            previous.is_none().then_some(INDEX_BYTES_MAX),
        )
        .await?;
    if outcome.is_full {
        return Err(ErrorKind::ServiceQuotaExceeded.error("The partition has too many schedules. Delete completed ones, and set ActionAfterCompletion to DELETE.").into());
    }
    // A concurrent DeleteScheduleGroup may have missed this schedule.
    if !group.is_active(call.broker)? {
        call.broker
            .blobs()
            .write(&store, Vec::new(), vec![BlobWrite::delete(key)], None)
            .await?;
        return Ok(false);
    }
    Ok(outcome.failed_condition.is_none())
}

pub(super) async fn get(
    call: Call<'_>,
    input: shapes::GetScheduleInput,
) -> Result<shapes::GetScheduleOutput, Failure> {
    let group = call.authorize(input.group_name.as_deref(), Some(&input.name))?;
    let (mut schedule, _) = load(call, group, &input.name)
        .await?
        .ok_or_else(|| not_found(&input.name))?;
    let policy = schedule
        .settings
        .target
        .retry_policy
        .get_or_insert_default();
    policy.maximum_retry_attempts.get_or_insert(RETRIES_MAX);
    policy
        .maximum_event_age_in_seconds
        .get_or_insert(EVENT_AGE_SECS_MAX);
    schedule
        .settings
        .action_after_completion
        .get_or_insert(ActionAfterCompletion::None);
    Ok(shapes::GetScheduleOutput {
        arn: Some(group.schedule_arn(&input.name)),
        group_name: Some(group.name.to_owned()),
        creation_date: Some(Timestamp::from_millis(schedule.created_ms)),
        last_modification_date: Some(Timestamp::from_millis(schedule.modified_ms)),
        ..schedule.settings.convert()
    })
}

pub(super) async fn delete(
    call: Call<'_>,
    input: shapes::DeleteScheduleInput,
) -> Result<shapes::DeleteScheduleOutput, Failure> {
    let group = call.authorize(input.group_name.as_deref(), Some(&input.name))?;
    let key = group.timer_key(&input.name);
    let store = group
        .timers(call.broker)
        .store(&key)
        .ok_or_else(|| not_found(&input.name))?;
    let outcome = call
        .broker
        .blobs()
        .write(
            &store,
            vec![BlobCondition::exists(&key)],
            vec![BlobWrite::delete(index_key(&key)), BlobWrite::delete(key)],
            None,
        )
        .await?;
    outcome
        .failed_condition
        .map_or_else(|| Ok(Default::default()), |_| Err(not_found(&input.name)))
}

/// `State` is applied after pagination, so a page can be short.
pub(super) async fn list(
    call: Call<'_>,
    input: shapes::ListSchedulesInput,
) -> Result<shapes::ListSchedulesOutput, Failure> {
    let selected = call.authorize(input.group_name.as_deref().or(Some("*")), Some("*"))?;
    let mut groups = match input.group_name {
        Some(_) => vec![
            selected
                .find(call.broker)?
                .ok_or_else(|| selected.not_found())?,
        ],
        None => Group::all(call.broker, selected.account, selected.region),
    };
    groups.sort_by_cached_key(|group| call.key(&group.name).timer_key(""));
    let after = pagination::decode_token(input.next_token.as_deref().unwrap_or_default())
        .ok_or_else(|| invalid("Invalid NextToken."))?;
    let (limit, mut page) = (
        input.max_results.unwrap_or(PAGE_ITEMS_DEFAULT) as usize,
        Vec::new(),
    );
    for group in &groups {
        let key = call.key(&group.name);
        // A tilde sorts after all characters of a name.
        if page.len() <= limit && key.timer_key("~") > after {
            let timers = key
                .list(
                    call.broker,
                    input.name_prefix.as_deref().unwrap_or_default(),
                    &after,
                    limit + 1,
                )
                .await?;
            page.extend(timers.into_iter().map(|(_, blob)| blob.key));
        }
    }
    let next_token = pagination::truncate(&mut page, limit, |key| pagination::encode_token(key));
    let mut schedules = Vec::new();
    for key in &page {
        let (group, name) = key.split_once('/').unwrap_or_default();
        if call.key(group).is_active(call.broker)?
            && let Some((schedule, _)) = load(call, call.key(group), name).await?
            && (input.state.is_none() || input.state == schedule.settings.state)
        {
            schedules.push(shapes::ScheduleSummary {
                arn: Some(call.key(group).schedule_arn(name)),
                name: Some(name.to_owned()),
                group_name: Some(group.to_owned()),
                state: schedule.settings.state,
                creation_date: Some(Timestamp::from_millis(schedule.created_ms)),
                last_modification_date: Some(Timestamp::from_millis(schedule.modified_ms)),
                target: Some(shapes::TargetSummary {
                    arn: schedule.settings.target.arn,
                }),
            });
        }
    }
    Ok(shapes::ListSchedulesOutput {
        next_token,
        schedules,
    })
}
