//! Name resolution and authorization for the handlers.

use levada_broker::Broker;
use levada_host::auth::access::AccessRequest;
use levada_host::{Caller, Failure, Host};

use crate::model::{DEFAULT_GROUP, GroupKey};
use crate::shapes::{Action, ErrorKind};

pub(super) const PAGE_ITEMS_DEFAULT: u32 = 100;

#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) host: &'a Host,
    pub(super) broker: &'a Broker,
    pub(super) caller: &'a Caller,
    pub(super) action: Action,
}

impl<'a> Call<'a> {
    pub(super) const fn key(self, name: &'a str) -> GroupKey<'a> {
        GroupKey {
            account: self.caller.account,
            region: &self.caller.region,
            name,
        }
    }

    /// Authorizes the action on a group or on one of its schedules, which has the group's tags. Neither needs to exist.
    pub(super) fn authorize(
        self,
        group: Option<&'a str>,
        schedule: Option<&str>,
    ) -> Result<GroupKey<'a>, Failure> {
        let key = self.key(group.unwrap_or(DEFAULT_GROUP));
        let tags = key.find(self.broker)?.map(|group| group.tags);
        let request = AccessRequest {
            action: &format!("scheduler:{}", self.action),
            resource: &schedule.map_or_else(|| key.arn(), |name| key.schedule_arn(name)),
            owner: key.account,
            keys: &[],
            tags: tags.as_ref(),
        };
        self.host.access.permit(self.caller, request)?;
        Ok(key)
    }
}

pub(super) fn invalid(message: impl Into<String>) -> Failure {
    ErrorKind::Validation.error(message.into()).into()
}
