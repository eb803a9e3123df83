//! Name resolution, authorization, catalog updates and pagination for the handlers.

use levada_broker::{Broker, Document};
use levada_host::auth::access::AccessRequest;
use levada_host::tags::Tags;
use levada_host::{Caller, Failure, Host, pagination};
use levada_wire::AwsError;

use crate::model::{BusKey, BusRow, DEFAULT_BUS, RuleKey, RuleRow};
use crate::shapes::{Action, ErrorKind};

pub(super) const PAGE_ITEMS_DEFAULT: u32 = 100;

/// Modifies a value. It runs again after a concurrent update.
pub(super) type Edit<'a, T> = &'a (dyn Fn(&mut T) -> Result<(), AwsError> + Sync);

#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) host: &'a Host,
    pub(super) caller: &'a Caller,
    pub(super) action: Action,
}

impl<'a> Call<'a> {
    pub(super) const fn broker(self) -> &'a Broker {
        self.host.broker()
    }

    /// Resolves the name or ARN of a bus in any account.
    pub(super) fn resolve_bus(self, name: Option<&str>) -> BusKey {
        let name = name.unwrap_or(DEFAULT_BUS);
        BusKey::from_arn(name)
            .unwrap_or_else(|| BusKey::new(self.caller.account, &self.caller.region, name))
    }

    fn check_owner(self, bus: &BusKey) -> Result<(), AwsError> {
        if bus.account == self.caller.account && bus.region == self.caller.region {
            return Ok(());
        }
        Err(AwsError::access_denied(format!(
            "{} is in another account or region, where only PutEvents is allowed.",
            bus.arn()
        )))
    }

    pub(super) fn authorize(
        self,
        resource: &str,
        tags: Option<&Tags>,
        keys: &[(&str, &str)],
    ) -> Result<(), AwsError> {
        let action = &format!("events:{}", self.action);
        self.host.access.permit(
            self.caller,
            AccessRequest {
                action,
                resource,
                owner: self.caller.account,
                keys,
                tags,
            },
        )
    }

    /// Authorizes an action that has no resource.
    pub(super) fn authorize_account(self) -> Result<(), AwsError> {
        self.authorize("*", None, &[])
    }

    /// Authorizes the tags of a new resource.
    pub(super) fn authorize_tags(self, arn: &str) -> Result<(), AwsError> {
        self.host
            .access
            .permit_tag_on_create(self.caller, "events:TagResource", arn)
    }

    /// Authorizes the action on a bus, which need not exist.
    pub(super) fn bus(self, name: Option<&str>) -> Result<BusKey, AwsError> {
        let key = self.resolve_bus(name);
        self.check_owner(&key)?;
        self.authorize(
            &key.arn(),
            key.find(self.broker()).map(|bus| bus.tags).as_ref(),
            &[],
        )?;
        Ok(key)
    }

    /// Authorizes the action on a rule, which need not exist. The bus must exist.
    pub(super) fn rule(
        self,
        bus: Option<&str>,
        name: &str,
        keys: &[(&str, &str)],
    ) -> Result<RuleKey, AwsError> {
        let key = self.resolve_bus(bus).rule(name);
        let creator = key.bus.account.to_string();
        let keys = &[keys, &[("events:creatorAccount", &creator)]].concat();
        self.check_owner(&key.bus)?;
        self.authorize(
            &key.arn(),
            key.find(self.broker()).map(|rule| rule.tags).as_ref(),
            keys,
        )?;
        self.read_bus(&key.bus)?;
        Ok(key)
    }

    /// Authorizes a listing, and returns the bus's rules whose names start with `prefix` and follow `after`.
    pub(super) fn rules(
        self,
        bus: Option<&str>,
        prefix: &str,
        after: Option<&str>,
    ) -> Result<impl Iterator<Item = (RuleKey, RuleRow)> + use<>, AwsError> {
        let bus = self.resolve_bus(bus);
        self.check_owner(&bus)?;
        self.authorize_account()?;
        self.read_bus(&bus)?;
        let after = after.map(|name| bus.rule(name).row_name());
        Ok(RuleRow::all(
            self.broker(),
            &bus.rule(prefix).row_name(),
            after.as_deref(),
        ))
    }

    pub(super) fn read_bus(self, key: &BusKey) -> Result<BusRow, AwsError> {
        key.find(self.broker()).ok_or_else(|| key.not_found())
    }

    pub(super) fn read_rule(self, key: &RuleKey) -> Result<RuleRow, AwsError> {
        key.find(self.broker()).ok_or_else(|| key.not_found())
    }

    /// Fails if `max` rows of a kind already have names that start with `prefix`.
    pub(super) fn check_count(self, kind: &str, prefix: &str, max: usize) -> Result<(), AwsError> {
        if self
            .broker()
            .catalog()
            .has_at_least_values(kind, prefix, max)
        {
            return Err(limit_exceeded());
        }
        Ok(())
    }

    /// Creates, modifies or deletes a row.
    pub(super) async fn update_row<T: Document>(
        self,
        name: String,
        edit: Edit<'_, Option<T>>,
    ) -> Result<(), Failure> {
        let changed = self
            .broker()
            .catalog()
            .change_document(name, |mut row: Option<T>| {
                edit(&mut row).map(|()| (row, ()))
            });
        changed.await.map_err(|error| {
            Failure::from_document_error(error, |message| ErrorKind::LimitExceeded.error(message))
        })
    }

    pub(super) async fn delete<T: Document>(self, name: String) -> Result<(), Failure> {
        self.update_row::<T>(name, &|row| {
            *row = None;
            Ok(())
        })
        .await
    }

    pub(super) async fn modify_bus(
        self,
        key: &BusKey,
        edit: Edit<'_, BusRow>,
    ) -> Result<(), Failure> {
        self.update_row::<BusRow>(key.row_name(), &|row| {
            let mut bus = key
                .stored_or_default(row.take())
                .ok_or_else(|| key.not_found())?;
            bus.modified_ms = self.host.now_ms();
            edit(row.insert(bus))
        })
        .await
    }

    pub(super) async fn modify_rule(
        self,
        key: &RuleKey,
        edit: Edit<'_, RuleRow>,
    ) -> Result<(), Failure> {
        self.update_row::<RuleRow>(key.row_name(), &|row| {
            edit(row.as_mut().ok_or_else(|| key.not_found())?)
        })
        .await
    }
}

pub(super) fn limit_exceeded() -> AwsError {
    ErrorKind::LimitExceeded.error("The requested resource exceeds the maximum number allowed.")
}

/// Reduces `items`, which are sorted by `name`, to one page. Returns the next token, which is the page's last name.
pub(super) fn paginate<T>(
    items: &mut Vec<T>,
    name: fn(&T) -> &String,
    token: Option<&String>,
    limit: Option<u32>,
) -> Option<String> {
    let limit = limit.unwrap_or(PAGE_ITEMS_DEFAULT) as usize;
    items.retain(|item| Some(name(item)) > token);
    pagination::truncate(items, limit, |last| name(last).clone())
}
