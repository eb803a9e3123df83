//! The tags of a log group, which is identified by its name or ARN.

use levada_host::Failure;
use levada_host::tags::{self, Tags, merge};

use super::call::Call;
use crate::shapes::ErrorKind;

pub(super) fn list(call: Call<'_>, group: &str) -> Result<Tags, Failure> {
    Ok(call.group(group, None)?.settings.tags)
}

pub(super) async fn add(call: Call<'_>, group: &str, added: &Tags) -> Result<(), Failure> {
    call.caller.set_request_tags(tags::added(added));
    call.update(call.group(group, None)?, &|settings| {
        merge(&mut settings.tags, added, "log group")
            .map_err(|error| ErrorKind::TooManyTags.error(error.to_string()))?;
        Ok(())
    })
    .await
}

pub(super) async fn remove(call: Call<'_>, group: &str, keys: &[String]) -> Result<(), Failure> {
    call.caller.set_request_tags(tags::removed(keys));
    call.update(call.group(group, None)?, &|settings| {
        settings.tags.retain(|key, _| !keys.contains(key));
        Ok(())
    })
    .await
}
