//! Exports and their importers. One row holds both, so an import cannot race with a change of its export.

use std::collections::{BTreeMap, BTreeSet};

use levada_host::stacks::invalid;
use levada_host::{Caller, Failure};
use levada_types::boxed;
use serde::{Deserialize, Serialize};

use super::stack_store::StackWrite;
use super::table::{RowGroup, Store, decode, encode, unchanged_precondition};
use crate::model::{Stack, StackId};
use crate::shapes::StackStatus;

#[derive(Serialize, Deserialize)]
pub(crate) struct Export {
    pub(crate) stack: StackId,
    pub(crate) value: String,
    /// The names of the stacks that import the value.
    pub(crate) importers: BTreeSet<String>,
}

/// A stack's relation to an export.
#[derive(Clone, Copy, PartialEq)]
enum Link<'a> {
    Exports(&'a str),
    Imports(&'a str),
}

fn links(stack: &Stack) -> BTreeMap<&str, Link<'_>> {
    let mut links = BTreeMap::new();
    if !matches!(
        stack.status,
        StackStatus::DeleteComplete | StackStatus::RollbackComplete
    ) {
        let imports = stack
            .deployments()
            .flat_map(|deployment| &deployment.imports);
        links.extend(imports.map(|(name, value)| (name.as_str(), Link::Imports(value))));
    }
    if stack.deleted_ms.is_none() {
        let outputs = stack.outputs.iter();
        links.extend(outputs.filter_map(|output| {
            Some((
                output.export_name.as_deref()?,
                Link::Exports(output.output_value.as_deref()?),
            ))
        }));
    }
    links
}

/// Returns an export's new row after a stack starts or stops exporting or importing it, as `link` specifies.
fn relink(
    name: &str,
    row: Option<Export>,
    stack: &StackId,
    link: Option<Link<'_>>,
) -> Result<Option<Export>, String> {
    match (row, link) {
        (Some(row), Some(Link::Exports(_))) if row.stack != *stack => Err(format!(
            "Export with name {name} is already exported by stack {}",
            row.stack.name
        )),
        (Some(row), _) if row.stack == *stack && !row.importers.is_empty() => {
            let verb = if link.is_some() { "updated" } else { "deleted" };
            Err(format!(
                "Export {name} cannot be {verb} as it is in use by {}",
                Vec::from_iter(row.importers).join(", ")
            ))
        }
        (_, Some(Link::Exports(value))) => Ok(Some(Export {
            stack: stack.clone(),
            value: value.to_owned(),
            importers: BTreeSet::new(),
        })),
        (Some(mut row), Some(Link::Imports(value))) if row.value == value => {
            row.importers.insert(stack.name.clone());
            Ok(Some(row))
        }
        (_, Some(Link::Imports(_))) => Err(format!(
            "Export {name} has changed since the template was submitted. Submit it again."
        )),
        (Some(mut row), None) if row.stack != *stack => {
            row.importers.remove(&stack.name);
            Ok(Some(row))
        }
        (_, None) => Ok(None),
    }
}

impl Store {
    pub(crate) async fn export(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<Option<Export>, Failure> {
        self.get(&RowGroup::exports(caller), name)
            .await?
            .as_deref()
            .map(decode)
            .transpose()
    }

    #[boxed]
    pub(crate) async fn export_writes(
        &self,
        old: &Stack,
        new: &Stack,
    ) -> Result<Vec<StackWrite>, Failure> {
        let (before, after, group) = (links(old), links(new), RowGroup::exports(&new.id.owner()));
        let mut names: BTreeSet<&str> = before.keys().chain(after.keys()).copied().collect();
        names.retain(|name| before.get(name) != after.get(name));
        let mut writes = Vec::new();
        for name in names {
            let stored = self.get(&group, name).await?;
            let row = stored.as_deref().map(decode).transpose()?;
            let row = relink(name, row, &new.id, after.get(name).copied()).map_err(invalid)?;
            writes.push(group.write(
                name,
                row.as_ref().map(encode),
                unchanged_precondition(stored),
            ));
        }
        Ok(writes)
    }
}
