//! The state of one API call, and the lookups and writes that handlers share.

use levada_broker::{Broker, Document};
use levada_host::tags::Tags;
use levada_host::{Caller, Context, Failure, Host, pagination, tags};
use levada_wire::AwsError;

use crate::actions::authorization::Authorizer;
use crate::dispatch::dispatcher::Dispatcher;
use crate::error::{function_not_found, invalid, not_found, write_failure};
use crate::model::function::Function;
use crate::model::name::{FunctionName, FunctionRef, ResourceKey, is_version_number};
use crate::model::version::{Resolved, Routing};
use crate::model::{lookup, rows_in};
use crate::shapes::{Action, Request};

/// The default and largest page of most List actions.
const PAGE_SIZE_MAX: u32 = 50;

/// A function that modifies a catalog row. It is called again after a conflict with a concurrent write.
pub(super) type Edit<'a, T> = &'a (dyn Fn(&mut T) -> Result<(), Failure> + Sync);

pub(crate) struct Call<'a> {
    pub(super) host: &'a Host,
    pub(super) broker: &'a Broker,
    pub(super) caller: &'a Caller,
    pub(super) dispatcher: &'a Dispatcher,
    pub(super) request_id: &'a str,
    pub(super) action: Action,
    pub(super) auth: Authorizer<'a>,
}

impl<'a> Call<'a> {
    pub(crate) fn new(cx: Context<'a>, dispatcher: &'a Dispatcher, request: &Request) -> Self {
        let added = |new: &Option<Tags>| tags::added(new.iter().flatten());
        cx.caller.set_request_tags(match request {
            Request::CreateCodeSigningConfig(input) => added(&input.tags),
            Request::CreateEventSourceMapping(input) => added(&input.tags),
            Request::CreateFunction(input) => added(&input.tags),
            Request::TagResource(input) => tags::added(&input.tags),
            Request::UntagResource(input) => tags::removed(&input.tag_keys),
            _ => Vec::new(),
        });
        Self {
            host: cx.host,
            broker: cx.host.broker(),
            caller: cx.caller,
            dispatcher,
            request_id: cx.request_id,
            action: request.action(),
            auth: Authorizer::for_request(cx.host, cx.caller, request),
        }
    }

    /// The key of a resource in the caller's account and region.
    pub(super) fn key(&self, name: &str) -> ResourceKey {
        ResourceKey::new(self.caller.account, &self.caller.region, name)
    }

    /// All rows of a kind in the caller's account and region.
    pub(super) fn rows<T: Document>(&self) -> Vec<T> {
        rows_in(self.broker, self.caller.account, &self.caller.region)
    }

    /// The caller's rows that follow the one named `after`, read as the iterator advances.
    pub(super) fn rows_after<T: Document>(
        &self,
        after: Option<&str>,
    ) -> impl Iterator<Item = T> + use<T> {
        let prefix = format!("{}/{}/", self.caller.account, self.caller.region);
        self.broker
            .catalog()
            .documents_after(&prefix, after)
            .map(|(_, row)| row)
    }

    /// The URL at which the caller reaches a path of this node.
    pub(super) fn link(&self, path: &str) -> String {
        format!("{}{path}", self.caller.link_url(&self.host.options))
    }

    /// Parses a request's `FunctionName` and `Qualifier`, and authorizes the action on them.
    pub(super) fn authorize(
        &self,
        name: &str,
        qualifier: Option<&str>,
    ) -> Result<FunctionRef, Failure> {
        let is_new = matches!(
            self.action,
            Action::CreateFunction | Action::RegisterFunction
        );
        let name = FunctionName::validate(name, qualifier, is_new)?;
        let region = &self.caller.region;
        if let Some(other) = name.region.filter(|other| other != region) {
            return Err(not_found(format!(
                "Functions from '{other}' are not reachable in this region ('{region}')"
            )));
        }
        if name
            .account
            .is_some_and(|account| account != self.caller.account)
        {
            return Err(AwsError::access_denied("").into());
        }
        let target = FunctionRef::new(&self.key(name.name), name.qualifier.or(qualifier));
        self.auth
            .function(&target.key, target.qualifier.as_deref())?;
        if qualifier.is_some() && qualifier != target.qualifier.as_deref() {
            return Err(invalid(
                "The derived qualifier from the function name does not match the specified qualifier.",
            ));
        }
        Ok(target)
    }

    /// Authorizes an action that applies to a whole function, and loads the function.
    pub(super) async fn authorized_function(
        &self,
        name: &str,
    ) -> Result<(ResourceKey, Function), Failure> {
        let target = self.authorize(name, None)?;
        let function = self
            .find_function(&target.key)
            .await?
            .filter(|_| target.scope().is_none());
        let function = function.ok_or_else(|| function_not_found(&target.arn()))?;
        Ok((target.key, function))
    }

    pub(super) async fn find<T: Document>(&self, row: &str) -> Result<Option<T>, Failure> {
        Ok(lookup(self.broker, || self.broker.catalog().document(row)).await?)
    }

    pub(super) async fn find_function(
        &self,
        key: &ResourceKey,
    ) -> Result<Option<Function>, Failure> {
        self.find(&key.to_string()).await
    }

    pub(super) async fn try_resolve(
        &self,
        target: &FunctionRef,
    ) -> Result<Option<Resolved>, Failure> {
        Ok(Resolved::load(self.broker, target, Routing::Primary).await?)
    }

    pub(super) async fn resolve(&self, target: &FunctionRef) -> Result<Resolved, Failure> {
        self.try_resolve(target)
            .await?
            .ok_or_else(|| function_not_found(&target.arn()))
    }

    /// Like [`Self::resolve`], for the actions that have a separate error for a missing alias.
    pub(super) async fn resolve_scope(&self, target: &FunctionRef) -> Result<Resolved, Failure> {
        let is_alias = target.scope().is_some_and(|name| !is_version_number(name));
        self.try_resolve(target).await?.ok_or_else(|| {
            if is_alias && Function::exists(self.broker, &target.key) {
                not_found(format!("Cannot find alias arn: {}", target.arn()))
            } else {
                function_not_found(&target.arn())
            }
        })
    }

    /// Creates, changes or deletes a row atomically. Returns its new value.
    pub(super) async fn write<T: Document>(
        &self,
        row: String,
        edit: Edit<'_, Option<T>>,
    ) -> Result<Option<T>, Failure> {
        let change = |mut value| {
            edit(&mut value)?;
            Ok((value.clone(), value))
        };
        self.broker
            .catalog()
            .change_document(row, change)
            .await
            .map_err(write_failure)
    }

    /// Stores or deletes a row unconditionally. Returns its previous value.
    pub(super) async fn replace<T: Document>(
        &self,
        row: String,
        value: Option<&T>,
    ) -> Result<Option<T>, Failure> {
        let change = |previous| Ok((value.cloned(), previous));
        self.broker
            .catalog()
            .change_document(row, change)
            .await
            .map_err(write_failure)
    }

    /// Changes a row if it exists. Returns its new value.
    pub(super) async fn update<T: Document>(
        &self,
        row: String,
        edit: Edit<'_, T>,
    ) -> Result<Option<T>, Failure> {
        self.write(row, &|value| value.as_mut().map_or(Ok(()), edit))
            .await
    }

    pub(super) async fn update_function(
        &self,
        key: &ResourceKey,
        edit: Edit<'_, Function>,
    ) -> Result<Function, Failure> {
        self.update(key.to_string(), edit)
            .await?
            .ok_or_else(|| function_not_found(&key.arn()))
    }
}

/// The pagination members of a request.
pub(super) struct Page {
    marker: Option<String>,
    size: usize,
}

impl Page {
    pub(super) fn new(marker: Option<String>, max_items: Option<u32>) -> Self {
        Self::with_limit(marker, max_items, PAGE_SIZE_MAX)
    }

    pub(super) fn with_limit(marker: Option<String>, max_items: Option<u32>, limit: u32) -> Self {
        Self {
            marker,
            size: max_items.unwrap_or(limit).min(limit) as usize,
        }
    }

    /// Selects the page from items sorted by marker. Also returns `NextMarker`.
    pub(super) fn select<T>(
        self,
        items: impl Iterator<Item = (String, T)>,
    ) -> (Vec<T>, Option<String>) {
        let items = items.filter(|(marker, _)| Some(marker) > self.marker.as_ref());
        let (page, next) = pagination::take(items, self.size, |(marker, _)| marker.clone());
        (page.into_iter().map(|(_, item)| item).collect(), next)
    }
}
