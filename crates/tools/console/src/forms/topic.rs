//! Creates, edits and deletes topics.

use super::queue::{if_fifo, name_and_type};
use crate::api::{Attributes, Params, SNS};
use crate::form::{Field, Form, FormResult};
use crate::notice::Notice;
use crate::resources::sns;

fn settings(form: &mut Form<'_>, fifo_fields: &[Field]) -> Attributes {
    let mut attributes = form.attributes(&sns::BASIC);
    attributes.extend(form.attributes(fifo_fields));
    form.advanced();
    attributes.extend(form.attributes(&sns::ADVANCED));
    attributes
}

pub(super) async fn create(form: &mut Form<'_>) -> FormResult {
    form.title(
        "Create topic",
        "A topic delivers each published message to all of its subscriptions.",
    );
    let (name, is_fifo) = name_and_type(form);
    let mut attributes = settings(form, &sns::FIFO.map(if_fifo));
    form.submit()?;
    if is_fifo {
        attributes.insert("FifoTopic".to_owned(), "true".to_owned());
    }
    // CreateTopic can succeed for an existing topic without applying the form's settings.
    if sns::attributes(form.view, &name).await.is_ok() {
        return Err(form.reject("name", "A topic with this name already exists."));
    }
    SNS.run(
        form.view,
        "CreateTopic",
        Params::of("Name", &name).attributes(&attributes),
    )
    .await?;
    form.redirect(&["topics", &name], Notice::CREATED)
}

pub(super) async fn edit(form: &mut Form<'_>, name: &str) -> FormResult {
    let view = form.view;
    form.edit("Edit topic", sns::attributes(view, name)).await?;
    let attributes = settings(
        form,
        if name.ends_with(".fifo") {
            &sns::FIFO
        } else {
            &[]
        },
    );
    form.submit()?;
    for (attribute, value) in attributes {
        let params = sns::topic(view, name)
            .with("AttributeName", &attribute)
            .with("AttributeValue", &value);
        SNS.run(view, "SetTopicAttributes", params).await?;
        form.mark_saved(&attribute);
    }
    form.redirect(&["topics", name, "settings"], Notice::SAVED)
}

pub(super) async fn delete(form: &mut Form<'_>, name: &str) -> FormResult {
    form.destructive(
        "Delete topic",
        &format!("This permanently deletes {name} and all of its subscriptions."),
    );
    form.confirm_name(name);
    form.submit()?;
    SNS.run(form.view, "DeleteTopic", sns::topic(form.view, name))
        .await?;
    form.redirect(&["topics"], Notice::DELETED)
}
