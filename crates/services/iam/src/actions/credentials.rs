//! Access keys. Users have no other credentials, but tools list those before they delete a user.

use levada_identity::Page;

use crate::call::{Call, Result, paging};
use crate::shapes::{self, ErrorKind, StatusType};
use crate::views::{self, paged};

pub(super) fn create_key(
    call: &mut Call,
    input: &shapes::CreateAccessKeyRequest,
) -> Result<shapes::CreateAccessKeyResponse> {
    let new = call.tx.create_key(call.user_or_caller(&input.user_name))?;
    let access_key = shapes::AccessKey {
        user_name: new.key.user.unwrap_or_default(),
        access_key_id: new.id,
        status: StatusType::Active,
        secret_access_key: new.key.secret,
        create_date: Some(views::date(new.key.created_ms)),
    };
    Ok(shapes::CreateAccessKeyResponse { access_key })
}

pub(super) fn list_keys(
    call: &Call,
    input: &shapes::ListAccessKeysRequest,
) -> Result<shapes::ListAccessKeysResponse> {
    let keys = call.tx.keys(call.user_or_caller(&input.user_name))?;
    let page = Page::from_sorted(keys, paging!(input), |(id, _)| id.clone());
    let page = page.map(|(id, key)| shapes::AccessKeyMetadata {
        user_name: Some(key.user.unwrap_or_default()),
        access_key_id: Some(id),
        status: Some(if key.active {
            StatusType::Active
        } else {
            StatusType::Inactive
        }),
        create_date: Some(views::date(key.created_ms)),
    });
    Ok(paged!(ListAccessKeysResponse.access_key_metadata, page))
}

pub(super) fn update_key(call: &mut Call, input: &shapes::UpdateAccessKeyRequest) -> Result<()> {
    let user = call.user_or_caller(&input.user_name);
    let is_active = input.status == StatusType::Active;
    Ok(call.tx.update_key(user, &input.access_key_id, is_active)?)
}

pub(super) fn get_last_use(
    call: &Call,
    input: &shapes::GetAccessKeyLastUsedRequest,
) -> Result<shapes::GetAccessKeyLastUsedResponse> {
    Ok(shapes::GetAccessKeyLastUsedResponse {
        user_name: Some(call.tx.key(&input.access_key_id)?.user.unwrap_or_default()),
        // The last use is not tracked, because that would cost a write per request.
        access_key_last_used: Some(shapes::AccessKeyLastUsed {
            service_name: "N/A".to_owned(),
            region: "N/A".to_owned(),
        }),
    })
}

pub(super) fn no_login_profile<T>(call: &Call, user: &Option<String>) -> Result<T> {
    let user = call.user_or_caller(user).unwrap_or_default();
    let message = format!("Login Profile for User {user} cannot be found.");
    Err(ErrorKind::NoSuchEntity.error(message).into())
}

/// An empty list of credentials, if the user exists.
pub(super) fn empty_page<T: Default>(call: &Call, user: &Option<String>) -> Result<Page<T>> {
    if let Some(user) = user {
        call.tx.user(user)?;
    }
    Ok(Page::default())
}
