//! The state that is shared while one phase of a stack operation, such as an update or a rollback, changes resources.

use std::sync::OnceLock;

use levada_host::stacks::invalid;
use levada_host::{Failure, Host};

use super::journal::Journal;
use crate::model::{Deployment, Requester, Stack};
use crate::plan::definition::scope;
use crate::registry::Registry;
use crate::shapes::StackStatus;
use crate::state::State;
use crate::store::stacks::lease_key;
use crate::store::table::Store;
use crate::template::evaluate::Scope;
use crate::template::sections::Template;
use crate::template::syntax;

/// Maximum number of resources of one stack that are changed concurrently.
pub(super) const CONCURRENT_STEPS_MAX: usize = 32;

pub(super) struct Phase<'a> {
    pub(super) host: &'a Host,
    pub(super) store: &'a Store,
    pub(super) registry: &'a Registry,
    pub(super) state: &'a State,
    pub(super) journal: &'a Journal,
    /// The stack at the start of the phase.
    pub(super) stack: &'a Stack,
    /// The identity that changes resources.
    pub(super) requester: Requester,
    /// The identity that checks whether a resource exists.
    pub(super) inspector: Requester,
    /// Set once the operation has been cancelled or has timed out.
    pub(super) cancellation: OnceLock<&'static str>,
}

impl Phase<'_> {
    /// Whether the phase deploys a new template.
    pub(super) fn is_deploying(&self) -> bool {
        matches!(
            self.stack.status,
            StackStatus::CreateInProgress | StackStatus::UpdateInProgress
        )
    }

    pub(super) async fn scope(&self, deployment: &Deployment) -> Result<Scope, Failure> {
        let text = self
            .store
            .text(&self.stack.id, deployment.processed_template())
            .await?;
        let parse = || {
            scope(
                Template::read(syntax::parse_as(&text, deployment.dialect)?)?,
                &self.stack.id,
                deployment,
            )
        };
        self.host
            .expressions
            .run(self.stack.id.account, parse)
            .await
            .map_err(invalid)
    }

    pub(super) fn lease_key(&self) -> String {
        lease_key(&self.stack.id, self.stack.operation.number)
    }
}

/// The status reason of a stack whose resources failed.
pub(super) fn failure_summary(verb: &str, mut logical_ids: Vec<&str>) -> String {
    if logical_ids.is_empty() {
        return String::new();
    }
    logical_ids.sort_unstable();
    logical_ids.dedup();
    format!(
        "The following resource(s) failed to {verb}: [{}]. ",
        logical_ids.join(", ")
    )
}
