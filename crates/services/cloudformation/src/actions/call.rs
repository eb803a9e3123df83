//! The context of one request: finds, authorizes and changes stacks.

use std::time::Duration;

use levada_broker::RouteError;
use levada_host::auth::access::AccessRequest;
use levada_host::expressions::Budget;
use levada_host::stacks::invalid;
use levada_host::{Caller, Failure, Host};
use levada_types::boxed;
use levada_wire::AwsError;

use crate::limits::STACK_NAME_LEN_MAX;
use crate::model::{Event, Nesting, Operation, Requester, Stack, StackId, new_uuid};
use crate::session::SERVICE_PRINCIPAL;
use crate::shapes::{Action, ErrorKind, StackStatus};
use crate::state::State;
use crate::store::events;
use crate::store::stacks::StoredStack;
use crate::store::table::Store;

/// The error when a stack changed during a request. The request is retried, and is throttled if the conflicts continue.
pub(super) const CONFLICT: Failure = Failure::Route(RouteError::Overloaded);
pub(super) const USER_INITIATED: Option<&str> = Some("User Initiated");
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const RESPONSE_DELAY_MAX: Duration = Duration::from_secs(2);

/// Condition keys of an action.
pub(super) type ConditionKeys<'a> = &'a [(&'a str, Option<&'a str>)];

pub(crate) struct Call<'a> {
    pub(super) host: &'a Host,
    pub(super) caller: &'a Caller,
    pub(super) state: &'a State,
    pub(crate) store: Store,
    pub(super) action: Action,
    /// Set if a parent stack makes the request.
    pub(crate) nesting: Option<Nesting>,
    /// See [`Operation::origin`].
    pub(crate) origin: Option<String>,
}

impl<'a> Call<'a> {
    pub(crate) fn new(
        host: &'a Host,
        caller: &'a Caller,
        state: &'a State,
        action: Action,
    ) -> Self {
        Self {
            host,
            caller,
            state,
            store: Store::new(host),
            action,
            nesting: None,
            origin: None,
        }
    }

    /// Runs a closure that parses or evaluates a template.
    pub(super) async fn evaluate<T: Send>(
        &self,
        step: impl FnOnce(&Budget) -> Result<T, Failure> + Send,
    ) -> Result<T, Failure> {
        let result = self
            .host
            .expressions
            .run_metered(self.caller.account, step)
            .await;
        // Report throttling directly, because `RouteError::Overloaded` would be retried as a conflict.
        result
            .map_err(|_| AwsError::throttling())?
            .map_err(|error| invalid(format!("AllowedPattern: {error}")))?
    }

    /// Authorizes an action that concerns no single stack.
    pub(super) fn permit_account(&self) -> Result<(), Failure> {
        Ok(self
            .host
            .access
            .permit_account(self.caller, &format!("cloudformation:{}", self.action))?)
    }

    /// Authorizes the action on a stack, and returns the stack if it exists.
    #[boxed]
    pub(super) async fn find(
        &self,
        name_or_arn: &str,
        keys: &[(&str, Option<&str>)],
    ) -> Result<Option<StoredStack>, Failure> {
        let stored = self.store.find(self.caller, name_or_arn).await?;
        let resource = match &stored {
            Some(stored) => stored.stack.id.arn(),
            None if name_or_arn.starts_with("arn:") => format!("{name_or_arn:.256}"),
            None => self.caller.regional_arn(
                "cloudformation",
                &format!("stack/{name_or_arn:.STACK_NAME_LEN_MAX$}/*"),
            ),
        };
        let request = AccessRequest {
            action: &format!("cloudformation:{}", self.action),
            resource: &resource,
            owner: self.caller.account,
            keys: &specified_keys(keys),
            tags: stored.as_ref().map(|stored| &stored.stack.deployment.tags),
        };
        self.host.access.permit(self.caller, request)?;
        Ok(stored)
    }

    /// Like [`Self::find`], for a stack that must exist.
    pub(super) async fn require(
        &self,
        name_or_arn: &str,
        keys: ConditionKeys<'_>,
    ) -> Result<StoredStack, Failure> {
        self.find(name_or_arn, keys)
            .await?
            .ok_or_else(|| self.not_found(name_or_arn))
    }

    /// The error for a missing stack. Clients match AWS's wording, which depends on the action.
    pub(super) fn not_found(&self, name: &str) -> Failure {
        invalid(match self.action {
            Action::DescribeStacks
            | Action::DescribeStackResources
            | Action::GetTemplate
            | Action::GetTemplateSummary
            | Action::ListStackResources => {
                format!("Stack with id {name} does not exist")
            }
            Action::DescribeStackResource => format!("Stack '{name}' does not exist"),
            _ => format!("Stack [{name}] does not exist"),
        })
    }

    /// Creates an empty stack that is not stored yet.
    pub(super) fn new_stack(&self, name: &str) -> Result<StoredStack, Failure> {
        if name.len() > STACK_NAME_LEN_MAX || name.contains(':') {
            return Err(invalid(format!(
                "A stack name must consist of at most {STACK_NAME_LEN_MAX} letters, digits and hyphens."
            )));
        }
        Ok(StoredStack {
            stack: Stack::new(StackId::new(self.caller, name), self.host.now_ms()),
            bytes: None,
        })
    }

    /// Sets the stack's role if the request specifies one, and returns the identity that the stack will use.
    pub(super) async fn use_role(
        &self,
        stack: &mut Stack,
        role_arn: Option<&str>,
    ) -> Result<Requester, Failure> {
        if let Some(arn) = role_arn {
            self.host
                .on_behalf_of(self.caller)
                .pass_role(arn, SERVICE_PRINCIPAL)?;
            stack.role_arn = Some(arn.to_owned());
        }
        Requester::new(self.host, self.caller)
            .assume(self.host, &stack.id, stack.role_arn.as_deref())
            .await
    }

    /// Whether this request repeats the one that started the stack's latest operation.
    pub(super) fn is_retry(
        &self,
        stack: &Stack,
        client_token: Option<&str>,
    ) -> Result<bool, Failure> {
        let is_same =
            client_token.is_some() && client_token == stack.operation.client_token.as_deref();
        if is_same && stack.operation.action != self.action.name() {
            return Err(ErrorKind::TokenAlreadyExists
                .error("The client request token was used for another action.")
                .into());
        }
        Ok(is_same)
    }

    /// The stack's next operation, with default options.
    pub(crate) fn operation(&self, stack: &Stack, client_token: Option<&str>) -> Operation {
        Operation {
            number: stack.operation.number + 1,
            action: self.action.name().to_owned(),
            client_token: client_token.map(str::to_owned),
            requester: Requester::new(self.host, self.caller),
            secret: new_uuid(),
            origin: self.origin.clone(),
            is_provisional: self.nesting.is_some() && self.action == Action::UpdateStack,
            ..Operation::default()
        }
    }

    /// Starts the stack's new operation, and discards the change sets that it makes obsolete.
    pub(crate) async fn start(
        &self,
        old: &StoredStack,
        mut stack: Stack,
        status: StackStatus,
        texts: &[String],
    ) -> Result<(), Failure> {
        stack
            .change_sets
            .retain(|set| Some(&set.arn) == stack.operation.change_set_arn.as_ref());
        let event = stack.set_status(status, USER_INITIATED);
        self.save_stack(old, &stack, texts, vec![event]).await?;
        self.state.operation_started.notify_one();
        Ok(())
    }

    #[boxed]
    pub(crate) async fn save_stack(
        &self,
        old: &StoredStack,
        stack: &Stack,
        texts: &[String],
        events: Vec<Event>,
    ) -> Result<(), Failure> {
        let mut writes = self.store.writes(old, stack, texts).await?;
        let count = self.store.event_count(&stack.id).await?;
        writes.extend(events::append(stack, count, events, self.host.now_ms()));
        if self.store.commit(&writes).await? {
            Ok(())
        } else {
            Err(CONFLICT)
        }
    }

    /// Waits until the stack has no running operation.
    pub(crate) async fn wait_until_idle(&self, name: &str) -> Result<Option<Stack>, Failure> {
        loop {
            let stack = self
                .store
                .find(self.caller, name)
                .await?
                .map(|stored| stored.stack);
            if !stack.as_ref().is_some_and(Stack::is_busy) {
                return Ok(stack);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Lets a short operation finish before the response. AWS's tools sleep for 30 s if their first poll finds it running.
    pub(super) async fn wait_briefly(&self, stack: &StackId) {
        // The operation is stored, so the request has succeeded in any case.
        let _ = tokio::time::timeout(RESPONSE_DELAY_MAX, self.wait_until_idle(&stack.name)).await;
    }
}

fn specified_keys<'a>(keys: ConditionKeys<'a>) -> Vec<(&'a str, &'a str)> {
    keys.iter()
        .filter_map(|(key, value)| Some((*key, (*value)?)))
        .collect()
}

pub(super) fn role_key(role_arn: Option<&str>) -> (&str, Option<&str>) {
    ("cloudformation:RoleArn", role_arn)
}
