//! Edits the access policies of all queues, topics, streams and tables, in every account. The policies are opaque text here.

use levada_engine::proto::CatalogError;
use levada_router::RouteError;
use levada_types::{ResourceId, boxed};

use crate::broker::Broker;

/// The attribute of a queue or topic that holds its policy.
const POLICY_ATTRIBUTE: &str = "Policy";

/// An edit to apply to all matching policies.
pub struct PolicyEdit<'a> {
    /// Selects the policies to edit. The function runs while the catalog is locked, and must be quick.
    pub is_candidate: &'a (dyn Fn(&str) -> bool + Sync),
    /// Changes a policy in place, and returns whether it did.
    pub apply: &'a (dyn Fn(&mut String) -> bool + Sync),
    /// The reserved tag that holds a table's policy.
    pub table_tag: &'a str,
}

impl Broker {
    /// Applies `edit` to the policies that the local catalog lists. Returns false if a resource changed concurrently,
    /// in which case the caller must retry.
    ///
    /// # Errors
    /// The catalog has no leader.
    #[boxed]
    pub async fn edit_resource_policies(&self, edit: &PolicyEdit<'_>) -> Result<bool, RouteError> {
        let selects =
            |policy: Option<&String>| policy.is_some_and(|text| (edit.is_candidate)(text));
        let (queues, topics, tables, streams) = self.router.catalog().read(|catalog| {
            let queues = catalog
                .queues()
                .filter(|row| selects(row.attributes.get(POLICY_ATTRIBUTE)));
            let topics = catalog
                .topics()
                .filter(|row| selects(row.attributes.get(POLICY_ATTRIBUTE)));
            let tables = catalog
                .tables()
                .filter(|row| selects(row.tags.get(edit.table_tag)));
            let streams = catalog.streams().filter(|row| {
                selects(Some(&row.policy))
                    || row.consumers.iter().any(|one| selects(Some(&one.policy)))
                    || row.queues.iter().any(|one| selects(Some(&one.policy)))
            });
            (
                queues.map(|row| ResourceId(row.queue)).collect::<Vec<_>>(),
                topics.cloned().collect::<Vec<_>>(),
                tables.cloned().collect::<Vec<_>>(),
                streams.cloned().collect::<Vec<_>>(),
            )
        });
        let mut errors = Vec::new();
        for id in queues {
            if let Some(queue) = self.queues().get(id)
                && let Some(mut policy) = queue.attributes.get(POLICY_ATTRIBUTE).cloned()
                && (edit.apply)(&mut policy)
            {
                let attributes = [(POLICY_ATTRIBUTE.to_owned(), policy)].into();
                let changed = self
                    .queues()
                    .set_attributes(&queue, attributes, Some(queue.version));
                errors.extend(changed.await?.err());
            }
        }
        for mut row in topics {
            if row
                .attributes
                .get_mut(POLICY_ATTRIBUTE)
                .is_some_and(edit.apply)
            {
                errors.extend(self.topics().set_topic(row).await?.err());
            }
        }
        for mut row in tables {
            if row.tags.get_mut(edit.table_tag).is_some_and(edit.apply) {
                errors.extend(self.tables().change(row).await?.err());
            }
        }
        for mut row in streams {
            let mut is_changed = (edit.apply)(&mut row.policy);
            for consumer in &mut row.consumers {
                is_changed |= (edit.apply)(&mut consumer.policy);
            }
            for queue in &mut row.queues {
                is_changed |= (edit.apply)(&mut queue.policy);
            }
            if is_changed {
                errors.extend(self.streams().change(row).await?.err());
            }
        }
        // Any other error means that the resource is being deleted.
        Ok(!errors.contains(&CatalogError::Changed))
    }
}
