//! The building blocks for changing one physical resource.

use levada_broker::RouteError;
use levada_host::stacks::{Handler, Optional as _, Physical, StackContext, invalid};
use levada_host::{Failure, random};
use levada_types::boxed;
use serde_json::{Value, json};

use super::context::Phase;
use super::custom::CustomResource;
use super::nested::NestedStack;
use crate::errors::reason;
use crate::model::{Event, Instance, STACK_TYPE, digest};
use crate::plan::protections;
use crate::registry::is_custom;
use crate::session::StackSession;
use crate::shapes::ResourceStatus;
use crate::store::stack_store::StackWrite;
use crate::store::table::{RowGroup, decode, encode, unchanged_precondition};

const TOKEN_ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
const TOKEN_LEN: usize = 12;

pub(super) fn new_token() -> String {
    (0..TOKEN_LEN)
        .map(|_| char::from(TOKEN_ALPHABET[random::below(TOKEN_ALPHABET.len())]))
        .collect()
}

pub(super) struct Step<'a> {
    pub(super) phase: &'a Phase<'a>,
    pub(super) instance: Instance,
    pub(super) session: StackSession<'a>,
    /// The properties to include in events.
    pub(super) event_properties: Option<String>,
    /// Additional writes to commit with the instance's row.
    pub(super) writes: Vec<StackWrite>,
    /// The write that releases the lock on the resource's name. `None` unless the lock is held.
    pub(super) unlock: Option<StackWrite>,
    events: Vec<Event>,
}

impl<'a> Step<'a> {
    pub(super) fn new(phase: &'a Phase<'a>, instance: Instance) -> Self {
        let mut session = StackSession::new(phase.host, &phase.stack.id, &phase.requester);
        // The deployment's validation has rejected any protection that an update adds.
        let is_retained = || {
            let properties = &instance.definition.properties;
            instance.is_usable()
                && protections::unaccepted(phase.host, &instance.type_name, properties).is_some()
        };
        session.is_exempt =
            !phase.is_deploying() || protections::is_artifact_bucket(&instance) || is_retained();
        Self {
            phase,
            instance,
            session,
            event_properties: None,
            writes: Vec::new(),
            unlock: None,
            events: Vec::new(),
        }
    }

    pub(super) fn context(&self) -> StackContext<'_> {
        let stack = &self.phase.stack.id;
        StackContext {
            host: self.phase.host,
            account: stack.account,
            region: &stack.region,
            stack_name: &stack.name,
            logical_id: &self.instance.logical_id,
            token: &self.instance.token,
            session: &self.session,
        }
    }

    pub(super) fn handler(&self, properties: &Value) -> Result<Box<dyn Handler + 'a>, Failure> {
        let type_name = &self.instance.type_name;
        match self.phase.registry.get(type_name) {
            Some(provider) => provider.parse(properties),
            None if type_name == STACK_TYPE => {
                Ok(Box::new(NestedStack::new(self.phase, properties)?))
            }
            None if is_custom(type_name) => Ok(Box::new(CustomResource::new(
                self.phase, type_name, properties,
            )?)),
            None => Err(invalid(format!(
                "Resource type {type_name} is not supported."
            ))),
        }
    }

    pub(super) fn is_nested_stack(&self) -> bool {
        self.instance.type_name == STACK_TYPE
    }

    /// Sets the resource's status in memory. [`Self::save_instance`] stores the status and its event.
    pub(super) fn set_status(&mut self, status: ResourceStatus, reason: Option<&str>) {
        self.instance.updated_ms = self.phase.host.now_ms();
        let event = self.instance.set_status(status, reason);
        self.events.push(Event {
            properties: self.event_properties.clone(),
            ..event
        });
    }

    pub(super) fn fail(&mut self, status: ResourceStatus, failure: Failure) {
        self.set_status(status, Some(&reason(failure)));
    }

    pub(super) fn rows(&self) -> RowGroup {
        RowGroup::instances(&self.phase.stack.id)
    }

    pub(super) async fn save_instance(&mut self) -> Result<(), Failure> {
        self.commit(self.rows().put(&self.instance.token, &self.instance))
            .await
    }

    /// Removes the instance from the stack.
    pub(super) async fn remove_instance(&mut self) -> Result<(), Failure> {
        self.commit(self.rows().delete(&self.instance.token)).await
    }

    async fn commit(&mut self, row: StackWrite) -> Result<(), Failure> {
        self.writes.push(row);
        let (writes, events) = (
            std::mem::take(&mut self.writes),
            std::mem::take(&mut self.events),
        );
        self.phase.journal.append(writes, events).await.map(drop)
    }

    /// Looks the resource up in its service, disregarding the instance's baseline version.
    #[boxed]
    pub(super) async fn find(&self, handler: &dyn Handler) -> Result<Option<Physical>, Failure> {
        let phase = self.phase;
        phase.host.broker().catch_up_catalog().await?;
        let session = StackSession::new(phase.host, &phase.stack.id, &phase.inspector);
        let cx = StackContext {
            session: &session,
            ..self.context()
        };
        let found = handler.find(&cx).await.optional()?.flatten();
        Ok(found.filter(|physical| Some(&physical.id) != self.instance.baseline.as_ref()))
    }

    /// Records the resource's actual data retention period for a rollback. [`Self::save_instance`] stores it.
    #[boxed]
    pub(super) async fn record_retention(&mut self) -> Result<(), Failure> {
        let (phase, handler) = (
            self.phase,
            self.handler(&self.instance.definition.properties)?,
        );
        let session = StackSession::new(phase.host, &phase.stack.id, &phase.inspector);
        let cx = StackContext {
            session: &session,
            ..self.context()
        };
        let physical = self.instance.physical.clone().unwrap_or_default();
        let retention = crate::errors::retry(&|| handler.retention(&cx, &physical)).await;
        self.instance.retention = retention.optional()?.flatten();
        Ok(())
    }

    /// Locks a name that the template specifies, and returns the write that releases it. Without the lock, two stacks could
    /// both find the name unused and then both own the resource, because actions such as `CreateQueue` are idempotent.
    ///
    /// A lock is valid while its operation's lease exists. A conflict is a retryable error.
    #[boxed]
    pub(super) async fn lock_name(&self) -> Result<Option<StackWrite>, Failure> {
        let (phase, properties) = (self.phase, &self.instance.definition.properties);
        let schema = phase.registry.schema(&self.instance.type_name);
        let name = schema.name_property.and_then(|name| properties.get(name));
        if name.is_none() && !schema.is_versioned {
            return Ok(None);
        }
        // Some names are unique only within a parent, such as a subscription's endpoint within its topic.
        let parents = schema
            .replacing
            .iter()
            .filter_map(|name| properties.get(name)?.as_str());
        let parents: Vec<_> = parents.filter(|value| value.starts_with("arn:")).collect();
        let key = digest(&json!([schema.name, name, parents]).to_string());
        let (locks, holder) = (
            RowGroup::locks(phase.stack.id.account),
            (phase.lease_key(), self.instance.logical_id.clone()),
        );
        let stored = phase.store.get(&locks, &key).await?;
        let other: Option<(String, String)> = stored.as_deref().map(decode).transpose()?;
        let is_free = match other.filter(|other| *other != holder) {
            Some((lease, _)) => phase
                .store
                .get(&RowGroup::leases(), &lease)
                .await?
                .is_none(),
            None => true,
        };
        if is_free
            && phase
                .store
                .commit(&[locks.write(&key, Some(encode(&holder)), unchanged_precondition(stored))])
                .await?
        {
            return Ok(Some(locks.delete(&key)));
        }
        Err(RouteError::Overloaded.into())
    }

    /// Adds the release of the resource name's lock to the next transaction.
    pub(super) fn release_name(&mut self) {
        self.writes.extend(self.unlock.take());
    }
}
