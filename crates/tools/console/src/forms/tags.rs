//! Edits the tags of a queue, topic or stream.

use crate::form::{Field, Form, FormResult, Kind, decode_rows};
use crate::notice::Notice;
use crate::resources::tags::Taggable;
use crate::resources::{from_rows, to_rows, values};

const TAGS: Field = Field::new(
    "tag",
    "Tags",
    Kind::Rows {
        noun: "tag",
        types: &[],
    },
)
.primary();

pub(super) async fn edit(
    form: &mut Form<'_>,
    resource: Taggable,
    list: &str,
    name: &str,
) -> FormResult {
    let view = form.view;
    let stored = async {
        Ok(values([(
            TAGS.name,
            to_rows(&resource.list(view, name).await?),
        )]))
    };
    form.edit("Edit tags", stored).await?;
    let mut tags = from_rows(form.rows(TAGS));
    form.submit()?;
    let original = from_rows(decode_rows(form.original(TAGS.name)));
    let removed: Vec<String> = original
        .keys()
        .filter(|key| !tags.contains_key(*key))
        .cloned()
        .collect();
    tags.retain(|key, value| original.get(key) != Some(&*value));
    // Add first, so that an invalid tag fails before any tag is removed.
    if !tags.is_empty() {
        resource.add(view, name, &tags).await?;
    }
    if !removed.is_empty() {
        resource.remove(view, name, &removed).await?;
    }
    form.redirect(&[list, name, "settings"], Notice::SAVED)
}
