//! Lists, finds and shows schedules for the CLI and the console. Each operation needs the permission of the API's equivalent read.

use levada_admin_model::schedules::{self as model, ScheduleDetails, ScheduleList, State};
use levada_engine::proto::Blob;
use levada_host::Host;
use levada_host::admin::{
    AdminCall, AdminOperation, AdminResult, PAGE, Request, Scope, Target, ViewError,
};
use levada_host::auth::resource::Arn;
use levada_types::{AccountId, Region, Timestamp};
use levada_worker::Timers;
use serde_json::json;

use crate::failures::{LastAttempt, index_key};
use crate::limits::{EVENT_AGE_SECS_MAX, RETRIES_MAX};
use crate::listing::{self, LoadedSchedule, Page, split_key};
use crate::model::{DEFAULT_GROUP, Group, GroupKey, TIMER_KIND};
use crate::shapes::ActionAfterCompletion;
use crate::timetable::Timetable;

const GROUP: Target = Target::Resolved(listed_group);
const SCHEDULE: Target = Target::Resolved(selected_schedule);
const LIST: &str = "scheduler:ListSchedules";
const DESCRIBE: &str = "scheduler:GetSchedule";

pub(crate) const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("schedules/list", GROUP).requiring(&[LIST]),
    AdminOperation::view("schedules/search", Target::Collection)
        .equivalent_to(&[LIST])
        .authorized_per_result(),
    AdminOperation::view("schedules/show", SCHEDULE).requiring(&[DESCRIBE]),
];

/// The results of `schedules/search` in each region.
const SEARCH_RESULTS_MAX: usize = 20;
/// The upcoming invocations that `schedules/show` lists.
const NEXT_TIMES_COUNT: usize = 5;
/// The cursor prefix of a substring search. No key contains it.
const SCAN_CURSOR: &str = "~";

fn listed_group(call: AdminCall<'_>) -> Result<Vec<String>, ViewError> {
    let (scope, request) = (call.local_scope()?, call.parse::<Request>()?);
    let (group, _) = list_filter(&request);
    Ok(vec![Reader::new(call, &scope).all_schedules_arn(group)])
}

fn selected_schedule(call: AdminCall<'_>) -> Result<Vec<String>, ViewError> {
    let (scope, request) = (call.local_scope()?, call.parse::<Request>()?);
    let group = Reader::new(call, &scope).key(request.group.as_deref().unwrap_or(DEFAULT_GROUP));
    Ok(vec![group.schedule_arn(request.name()?)])
}

/// The group and the text that select the schedules of a list.
fn list_filter(request: &Request) -> (Option<&str>, &str) {
    let (group, text) = model::split_name(request.text.trim());
    (group.or(request.group.as_deref()), text)
}

pub(crate) async fn execute(call: AdminCall<'_>) -> AdminResult {
    let (scope, request) = call.scope().await?;
    let reader = Reader::new(call, &scope);
    Ok(match call.name {
        "schedules/list" => json!(reader.list(&scope, &request).await?),
        "schedules/search" => json!(search(reader, &scope, request.text.trim()).await?),
        "schedules/show" => json!(reader.show(&scope, &request).await?),
        _ => return Err(call.unknown()),
    })
}

/// Searches the regions in which the caller may list schedules. Exact matches come first.
async fn search(reader: Reader<'_>, scope: &Scope, text: &str) -> Result<ScheduleList, ViewError> {
    let (arn, (group, name)) = (Arn::parse(text), model::split_name(text));
    let mut list = ScheduleList {
        origin: scope.origin(),
        ..ScheduleList::default()
    };
    for region in &Timers::regions(&scope.broker, TIMER_KIND, scope.account) {
        let reader = Reader { region, ..reader };
        let is_elsewhere = |arn: &Arn<'_>| arn.account != scope.account || arn.region != *region;
        if !is_name_substring(name)
            || arn.as_ref().is_some_and(is_elsewhere)
            || !reader
                .call
                .is_allowed(LIST, &reader.all_schedules_arn(group))
        {
            continue;
        }
        let limits = (SEARCH_RESULTS_MAX + 1, usize::MAX);
        let prefixes = reader.prefixes(group, name);
        let mut entries = listing::with_prefixes(reader.timers(), prefixes, "", limits).await?;
        entries.sort_by_key(|(_, blob)| split_key(&blob.key).1 != name);
        entries.retain(|(_, blob)| arn.is_none() || split_key(&blob.key).1 == name);
        let page = if entries.is_empty() && arn.is_none() {
            let prefix = group_prefix(group);
            listing::scan(reader.timers(), &prefix, name, "", SEARCH_RESULTS_MAX).await?
        } else {
            let after = None;
            Page { entries, after }.truncated(SEARCH_RESULTS_MAX)
        };
        list.after = list.after.or(page.after);
        let convert = |loaded| reader.summary(&loaded);
        list.schedules
            .extend(listing::load_all(&scope.broker, page.entries, &convert).await?);
    }
    list.schedules.sort_by_key(|found| found.name != name);
    Ok(list)
}

/// The key prefix of one group, or of all.
fn group_prefix(group: Option<&str>) -> String {
    group.map(|group| format!("{group}/")).unwrap_or_default()
}

fn is_name_substring(text: &str) -> bool {
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    !text.is_empty() && text.bytes().all(is_valid)
}

/// Reads one region's schedules on behalf of the caller.
#[derive(Clone, Copy)]
struct Reader<'a> {
    call: AdminCall<'a>,
    account: AccountId,
    region: &'a Region,
}

impl<'a> Reader<'a> {
    const fn new(call: AdminCall<'a>, scope: &'a Scope) -> Self {
        Self {
            call,
            account: scope.account,
            region: &scope.region,
        }
    }

    const fn key(self, name: &'a str) -> GroupKey<'a> {
        GroupKey {
            account: self.account,
            region: self.region,
            name,
        }
    }

    fn timers(self) -> Timers<'a> {
        self.key(DEFAULT_GROUP).timers(self.call.host.broker())
    }

    /// The key prefix of the names that start with `text`, in one group or in each, in key order.
    fn prefixes(self, group: Option<&str>, text: &str) -> Vec<String> {
        let groups = Group::all(self.call.host.broker(), self.account, self.region).into_iter();
        let selected = groups.filter(|each| group.is_none_or(|name| name == each.name));
        let mut prefixes = Vec::from_iter(selected.map(|each| format!("{}/{text}", each.name)));
        prefixes.sort();
        prefixes
    }

    /// The resource of `ListSchedules`.
    fn all_schedules_arn(self, group: Option<&str>) -> String {
        self.key(group.unwrap_or("*")).schedule_arn("*")
    }

    /// `text` selects the names that start with it or, if there are none, those that contain it. It can also be an ARN.
    async fn list(self, scope: &Scope, request: &Request) -> Result<ScheduleList, ViewError> {
        let (group, text) = list_filter(request);
        if let Some(name) = group
            && self.key(name).find(&scope.broker)?.is_none()
        {
            return Err(scope.missing("schedule group", name));
        }
        let is_failing_only = match request.state.as_deref() {
            None => false,
            Some("failing") => true,
            Some(other) => {
                let why = format!("invalid state {other:?}: only \"failing\" can be selected");
                return Err(ViewError::Malformed(why));
            }
        };
        let after = request.after.as_deref().unwrap_or_default();
        let limit = request.count.unwrap_or(PAGE).clamp(1, PAGE);
        let page = if is_failing_only {
            let prefix = index_key(&group_prefix(group));
            listing::scan(self.timers(), &prefix, text, after, limit).await?
        } else if text.is_empty() {
            listing::scan(self.timers(), &group_prefix(group), "", after, limit).await?
        } else {
            self.matching(group, text, after, limit).await?
        };
        let convert = |loaded| {
            self.summary(&loaded)
                .filter(|schedule| !is_failing_only || schedule.state == State::Failing)
        };
        Ok(ScheduleList {
            origin: scope.origin(),
            schedules: listing::load_all(&scope.broker, page.entries, &convert).await?,
            after: page.after,
        })
    }

    async fn matching(
        self,
        group: Option<&str>,
        text: &str,
        after: &str,
        limit: usize,
    ) -> Result<Page, ViewError> {
        if !after.starts_with(SCAN_CURSOR) {
            let (prefixes, limits) = (self.prefixes(group, text), (limit + 1, limit));
            let entries = listing::with_prefixes(self.timers(), prefixes, after, limits).await?;
            if !entries.is_empty() || !after.is_empty() || !is_name_substring(text) {
                let after = None;
                return Ok(Page { entries, after }.truncated(limit));
            }
        }
        let (prefix, after) = (group_prefix(group), after.trim_start_matches(SCAN_CURSOR));
        let mut page = listing::scan(self.timers(), &prefix, text, after, limit).await?;
        page.after = page.after.map(|key| format!("{SCAN_CURSOR}{key}"));
        Ok(page)
    }

    /// Returns `None` if the schedule's group is being deleted, or the caller is denied the schedule.
    fn summary(self, loaded: &LoadedSchedule) -> Option<model::Schedule> {
        let (host, group) = (self.call.host, self.key(&loaded.group));
        let (settings, progress) = (&loaded.schedule.settings, &loaded.progress);
        let arn = group.schedule_arn(&settings.name);
        if matches!(group.is_active(host.broker()), Ok(false)) || !self.call.may_list(&arn) {
            return None;
        }
        let listed = model::Schedule {
            arn,
            region: self.region.to_string(),
            group: loaded.group.clone(),
            name: settings.name.clone(),
            state: progress.state(&loaded.schedule, loaded.due_at, host.now_ms()),
            target: settings.target.arn.clone(),
            ..model::Schedule::default()
        };
        if !self.call.is_allowed(DESCRIBE, &listed.arn) {
            return Some(listed);
        }
        Some(model::Schedule {
            expression: Some(settings.schedule_expression.clone()),
            timezone: settings.schedule_expression_timezone.clone(),
            next_at_ms: Some(loaded.due_at).filter(|at_ms| *at_ms != 0),
            last_attempt: progress.last_attempt.as_ref().map(LastAttempt::document),
            ..listed
        })
    }

    async fn show(self, scope: &Scope, request: &Request) -> Result<ScheduleDetails, ViewError> {
        let name = request.name()?;
        let group = request.group.as_deref().unwrap_or(DEFAULT_GROUP);
        let key = self.key(group).timer_key(name);
        let missing = || scope.missing("schedule", &key);
        let store = self
            .timers()
            .store(&key)
            .filter(|_| is_name_substring(group));
        let timer = Blob {
            key: key.clone(),
            ..Blob::default()
        };
        let loaded = listing::load(&scope.broker, &(store.ok_or_else(missing)?, timer)).await?;
        let loaded = loaded.ok_or_else(missing)?;
        let (schedule, at_ms) = (self.summary(&loaded), self.call.host.now_ms());
        let next_times_ms = next_times(self.call.host, &loaded);
        let settings = loaded.schedule.settings;
        let (target, completion) = (settings.target, settings.action_after_completion);
        let policy = target.retry_policy.unwrap_or_default();
        Ok(ScheduleDetails {
            at_ms,
            schedule: schedule.ok_or_else(missing)?,
            next_times_ms,
            failed_attempts: loaded.progress.failures,
            description: settings.description,
            start_ms: settings.start_date.map(Timestamp::as_millis),
            end_ms: settings.end_date.map(Timestamp::as_millis),
            window_minutes: settings.flexible_time_window.maximum_window_in_minutes,
            role: target.role_arn,
            input: target.input,
            dead_letter_queue: target.dead_letter_config.and_then(|config| config.arn),
            retries_max: policy.maximum_retry_attempts.unwrap_or(RETRIES_MAX),
            event_age_secs_max: policy
                .maximum_event_age_in_seconds
                .unwrap_or(EVENT_AGE_SECS_MAX),
            is_deleted_after_completion: completion == Some(ActionAfterCompletion::Delete),
            modified_ms: loaded.schedule.modified_ms,
        })
    }
}

fn next_times(host: &Host, loaded: &LoadedSchedule) -> Vec<u64> {
    let (zones, now_ms) = (host.options.time_zones.current(), host.now_ms());
    let Some(timetable) = Timetable::new(&loaded.schedule, &zones)
        .ok()
        .filter(|_| loaded.due_at != 0)
    else {
        return Vec::new();
    };
    let first = timetable.next(now_ms.saturating_sub(timetable.offset_ms));
    std::iter::successors(first, |at_ms| timetable.next(*at_ms))
        .map(|at_ms| at_ms + timetable.offset_ms)
        .take(NEXT_TIMES_COUNT)
        .collect()
}
