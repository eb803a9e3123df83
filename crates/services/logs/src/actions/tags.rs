//! The tags of a log group, which is identified by its name or ARN.

use levada_host::Failure;
use levada_host::tags::{self, Tags};

use super::call::Call;
use crate::limits::TAGS_MAX;
use crate::shapes::ErrorKind;

pub(super) fn list(call: Call<'_>, group: &str) -> Result<Tags, Failure> {
    Ok(call.group(group, None)?.settings.tags)
}

pub(super) async fn add(call: Call<'_>, group: &str, added: &Tags) -> Result<(), Failure> {
    call.caller.note_tags(tags::added(added));
    call.update(call.group(group, None)?, &|settings| {
        settings.tags.extend(added.clone());
        if settings.tags.len() > TAGS_MAX {
            return Err(ErrorKind::TooManyTags
                .error(format!("A log group can have at most {TAGS_MAX} tags."))
                .into());
        }
        Ok(())
    })
    .await
}

pub(super) async fn remove(call: Call<'_>, group: &str, keys: &[String]) -> Result<(), Failure> {
    call.caller.note_tags(tags::removed(keys));
    call.update(call.group(group, None)?, &|settings| {
        settings.tags.retain(|key, _| !keys.contains(key));
        Ok(())
    })
    .await
}
