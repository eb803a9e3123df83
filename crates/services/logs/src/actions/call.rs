//! What all handlers share: authorization, finding and updating a group, pagination, and common errors.

use std::sync::LazyLock;

use levada_broker::{Broker, RouteError};
use levada_host::auth::access::{AccessRequest, denial};
use levada_host::auth::resource::Arn;
use levada_host::encryption::{KeyOperation, KeyUse};
use levada_host::fair::{JobSlot, JobSlots};
use levada_host::limits::CHANGE_ATTEMPTS_MAX;
use levada_host::tags::Tags;
use levada_host::{Caller, Failure, Host, pagination};

use crate::limits::{PAGE_ITEMS_DEFAULT, SEARCHES_MAX};
use crate::model::{Group, Settings, name_in_arn};
use crate::pattern::Pattern;
use crate::shapes::{Action, ErrorKind};

#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) host: &'a Host,
    pub(super) broker: &'a Broker,
    pub(super) caller: &'a Caller,
    pub(super) action: Action,
}

type Edit<'a> = dyn Fn(&mut Settings) -> Result<(), Failure> + Sync + 'a;

impl<'a> Call<'a> {
    /// Catches up with the catalog, so that no request uses a group that was deleted and recreated.
    pub(super) async fn start(
        host: &'a Host,
        caller: &'a Caller,
        action: Action,
    ) -> Result<Self, Failure> {
        let broker = host.broker();
        broker.catch_up_catalog().await?;
        Ok(Self {
            host,
            broker,
            caller,
            action,
        })
    }

    pub(super) fn group_arn(self, name: &str) -> String {
        self.caller
            .regional_arn("logs", &format!("log-group:{name}"))
    }

    /// Authorizes the action on a stream or a group. Policies can specify a group's ARN with or without `:*`.
    pub(super) fn authorize(
        self,
        group: &str,
        stream: Option<&str>,
        tags: Option<&Tags>,
    ) -> Result<(), Failure> {
        let (action, group_arn) = (&format!("logs:{}", self.action), self.group_arn(group));
        let stream_arn = format!("{group_arn}:log-stream:{}", stream.unwrap_or_default());
        let check = |resource: &str| {
            let request = AccessRequest {
                action,
                resource,
                owner: self.caller.account,
                keys: &[],
                tags,
            };
            self.host.access.check(self.caller, None, request)
        };
        // Check only one ARN if denials are only logged. The second check would log a request that the first allows.
        let checks_both = stream.is_none() && !self.caller.is_report_only();
        let denied = match (check(&stream_arn), checks_both.then(|| check(&group_arn))) {
            (Err(denied), _) | (_, Some(Err(denied))) if denied.is_explicit => denied,
            (Ok(()), _) | (_, Some(Ok(()))) => return Ok(()),
            (Err(denied), _) => denied,
        };
        Err(ErrorKind::AccessDenied
            .error(denial(self.caller, action, &stream_arn, denied))
            .into())
    }

    pub(super) async fn parse_pattern(self, text: &str) -> Result<Pattern, Failure> {
        let parsed = self
            .host
            .expressions
            .evaluate(self.caller.account, |budget| Pattern::parse(text, budget));
        parsed
            .await?
            .unwrap_or_else(|error| Err(error.to_string()))
            .map_err(invalid)
    }

    /// Validates the pattern of a new filter.
    pub(super) async fn check_filter_pattern(self, text: &str) -> Result<(), Failure> {
        if self.parse_pattern(text).await?.has_stray_quote() {
            return Err(invalid(
                r#"Invalid filter pattern: quotes cannot be nested. Quote the whole term, and write \" for a quote inside it."#,
            ));
        }
        Ok(())
    }

    /// Looks a group up without authorization.
    pub(super) fn find(self, name: &str) -> Result<Option<Group>, Failure> {
        Ok(Group::find(
            self.broker,
            self.caller.account,
            &self.caller.region,
            name,
        )?)
    }

    /// Finds a group by name or ARN, and authorizes the action on it or on one of its streams.
    pub(super) fn group(self, identifier: &str, stream: Option<&str>) -> Result<Group, Failure> {
        let name = match Arn::parse(identifier) {
            None => identifier,
            Some(arn) if arn.account != self.caller.account => {
                return Err(ErrorKind::AccessDenied
                    .error("Cross-account access to log groups is not allowed.")
                    .into());
            }
            Some(arn) => name_in_arn(arn.resource)
                .filter(|_| arn.service == "logs" && arn.region == self.caller.region)
                .ok_or_else(|| {
                    invalid("The ARN must identify a log group in the region of the request.")
                })?,
        };
        let group = self.find(name)?;
        self.authorize(
            name,
            stream,
            group.as_ref().map(|group| &group.settings.tags),
        )?;
        group.ok_or_else(|| not_found("log group"))
    }

    /// The current version of a group, after a concurrent change.
    pub(super) async fn reload(self, group: &Group) -> Result<Group, Failure> {
        self.broker.catch_up_catalog().await?;
        let current = self
            .broker
            .streams()
            .get(group.id())
            .and_then(Group::from_stream)
            .transpose()?;
        current.ok_or_else(|| not_found("log group"))
    }

    /// Changes a group's settings. `edit` runs again after a concurrent change.
    pub(super) async fn update(self, mut group: Group, edit: &Edit<'_>) -> Result<(), Failure> {
        for _ in 0..CHANGE_ATTEMPTS_MAX {
            edit(&mut group.settings)?;
            let mut row = group.stream.row.clone();
            group.settings.write_to(&mut row);
            if row == group.stream.row || self.broker.streams().change(row).await?.is_ok() {
                return Ok(());
            }
            group = self.reload(&group).await?;
        }
        Err(conflict())
    }

    /// Checks that a group's KMS key is usable, and that the caller may perform `operations` with it.
    pub(super) fn check_key(
        self,
        group: &str,
        key: Option<&str>,
        operations: &[KeyOperation],
    ) -> Result<(), Failure> {
        let Some(key) = key else { return Ok(()) };
        let arn = self.group_arn(group);
        self.host
            .check_key(self.caller, &key_use(self.caller, &arn, key, operations))
            .map_err(|denied| ErrorKind::AccessDenied.error(denied.message).into())
    }

    /// Checks that the caller may replace or remove a group's KMS key.
    pub(super) fn check_key_change(self, group: &str, current: &str) -> Result<(), Failure> {
        let arn = self.group_arn(group);
        self.host
            .check_key_change(self.caller, &key_use(self.caller, &arn, current, &[]))
            .map_err(|denied| ErrorKind::AccessDenied.error(denied.message).into())
    }
}

const fn key_use<'a>(
    caller: &'a Caller,
    group_arn: &'a str,
    key: &'a str,
    operations: &'a [KeyOperation],
) -> KeyUse<'a> {
    KeyUse {
        key,
        service: "logs",
        owner: (caller.account, &caller.region),
        context: ("aws:logs:arn", group_arn),
        operations,
    }
}

/// Waits until another search may run.
pub(super) async fn reserve_search(caller: &Caller) -> Result<JobSlot, RouteError> {
    static SEARCHES: LazyLock<JobSlots> = LazyLock::new(|| JobSlots::new(SEARCHES_MAX));
    SEARCHES.admit(caller.account).await
}

/// Requires exactly one of `logGroupName` and `logGroupIdentifier`.
pub(super) fn identifier(
    name: Option<String>,
    identifier: Option<String>,
) -> Result<String, Failure> {
    name.xor(identifier).ok_or_else(|| {
        ErrorKind::Validation
            .error("LogGroup name and LogGroup ARN are mutually exclusive parameters.")
            .into()
    })
}

/// The requested page of a Describe action.
pub(super) struct Paging {
    /// The sort key of the previous page's last item.
    pub(super) after: Option<String>,
    pub(super) limit: usize,
}

impl Paging {
    pub(super) fn new(token: Option<&str>, limit: Option<u32>) -> Result<Self, Failure> {
        let decode = |token: &str| pagination::decode_token(token.strip_prefix("p/")?);
        Ok(Self {
            after: token
                .map(|token| decode(token).ok_or_else(invalid_token))
                .transpose()?,
            limit: limit.unwrap_or(PAGE_ITEMS_DEFAULT) as usize,
        })
    }

    /// Whether an item with this key follows the previous page in ascending order.
    pub(super) fn includes(&self, key: &str) -> bool {
        self.after.as_deref() < Some(key)
    }

    /// Shortens the sorted `items` to one page, and returns the token for the rest.
    pub(super) fn truncate<T>(
        &self,
        items: &mut Vec<T>,
        key: impl Fn(&T) -> String,
    ) -> Option<String> {
        pagination::truncate(items, self.limit, |last| {
            format!("p/{}", pagination::encode_token(&key(last)))
        })
    }
}

pub(super) fn invalid(message: impl Into<String>) -> Failure {
    ErrorKind::InvalidParameter.error(message.into()).into()
}

pub(super) fn invalid_token() -> Failure {
    invalid("The specified nextToken is invalid.")
}

pub(super) fn not_found(resource: &str) -> Failure {
    ErrorKind::ResourceNotFound
        .error(format!("The specified {resource} does not exist."))
        .into()
}

pub(super) fn already_exists(resource: &str) -> Failure {
    ErrorKind::ResourceAlreadyExists
        .error(format!("The specified {resource} already exists"))
        .into()
}

pub(super) fn limit_exceeded(message: impl Into<String>) -> Failure {
    ErrorKind::LimitExceeded.error(message.into()).into()
}

pub(super) fn conflict() -> Failure {
    ErrorKind::OperationAborted.error("A conflicting operation is currently in progress against this resource. Please try again.").into()
}

/// Reports a group that was deleted during the request as missing.
pub(super) fn map_deleted_group(failure: Failure) -> Failure {
    match failure {
        Failure::Route(RouteError::NoSuchStream) => not_found("log group"),
        other => other,
    }
}
