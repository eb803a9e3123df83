//! Deletes a stack.

use crate::api::{CLOUDFORMATION, Params};
use crate::form::{Form, FormResult};
use crate::notice::Notice;

pub(super) async fn delete(form: &mut Form<'_>, name: &str) -> FormResult {
    form.destructive("Delete stack", &format!("This permanently deletes {name} and its resources, except those that a deletion policy retains."));
    form.confirm_name(name);
    form.submit()?;
    CLOUDFORMATION
        .run(form.view, "DeleteStack", Params::of("StackName", name))
        .await?;
    form.redirect(&["stacks"], Notice::DELETING)
}
