//! Actions on platform applications and their endpoints. Both are in the shared store, where deliveries read them.

use levada_broker::{Precondition, PutResult};
use levada_host::{Failure, pagination};
use levada_types::limits::SNS_LIST_RESULTS;

use super::context::Context;
use super::platform_events::{self, Event};
use crate::codec::paging::{decode_token, encode_token};
use crate::codec::{
    CreateEndpointResponse, CreatePlatformApplicationInput, CreatePlatformApplicationResponse,
    CreatePlatformEndpointInput, DeleteEndpointInput, DeletePlatformApplicationInput, Endpoint,
    GetEndpointAttributesInput, GetEndpointAttributesResponse,
    GetPlatformApplicationAttributesInput, GetPlatformApplicationAttributesResponse,
    ListEndpointsByPlatformApplicationInput, ListEndpointsByPlatformApplicationResponse,
    ListPlatformApplicationsInput, ListPlatformApplicationsResponse, PlatformApplication,
    PlatformApplicationArn, PlatformApplicationAttributeName, PlatformEndpointArn,
    SetEndpointAttributesInput, SetPlatformApplicationAttributesInput, SnsError,
};
use crate::platform_store::{
    self as store, Attributes, Changed, application_name, applications_kind, encode, endpoint_id,
    endpoints_kind,
};

/// Maximum number of endpoint IDs to try for one token. An endpoint retains its ID when its token changes, so a token's
/// first ID may belong to an endpoint that now has another token.
const IDS_PER_TOKEN_MAX: u32 = 16;

fn application_not_found() -> Failure {
    SnsError::platform_application_does_not_exist().into()
}

fn endpoint_not_found() -> Failure {
    SnsError::endpoint_does_not_exist().into()
}

/// The error for a full shared store.
fn store_full_error() -> Failure {
    SnsError::throttled().into()
}

/// Checks the account's storage quota, so that one account cannot fill the shared store.
async fn check_storage_quota(cx: &Context<'_>, attributes: &Attributes) -> Result<(), Failure> {
    let bytes = attributes.values().map(String::len).sum();
    Ok(cx
        .host
        .quotas
        .admit_write("sns", cx.caller, cx.caller.account, bytes)
        .await?)
}

fn check_application_owner(
    cx: &Context<'_>,
    arn: PlatformApplicationArn,
) -> Result<PlatformApplicationArn, Failure> {
    let is_own = arn.account == cx.caller.account && arn.region == cx.caller.region;
    is_own.then_some(arn).ok_or_else(application_not_found)
}

fn check_endpoint_owner(
    cx: &Context<'_>,
    arn: PlatformEndpointArn,
) -> Result<PlatformEndpointArn, Failure> {
    let application_arn = &arn.application;
    let is_own =
        application_arn.account == cx.caller.account && application_arn.region == cx.caller.region;
    is_own.then_some(arn).ok_or_else(endpoint_not_found)
}

/// Checks that the platform endpoint of a new subscription exists.
pub(super) async fn check_endpoint(cx: &Context<'_>, endpoint: &str) -> Result<(), Failure> {
    let arn = PlatformEndpointArn::parse(endpoint, "Endpoint")?;
    match store::endpoint(cx.broker, &arn).await? {
        Some(_) => Ok(()),
        None => Err(SnsError::no_endpoint_to_subscribe(endpoint).into()),
    }
}

/// Creates an application, or replaces the attributes of the existing one of that name.
pub(super) async fn create(
    cx: &Context<'_>,
    request: CreatePlatformApplicationInput,
) -> Result<CreatePlatformApplicationResponse, Failure> {
    let arn = PlatformApplicationArn {
        region: cx.caller.region.clone(),
        account: cx.caller.account,
        platform: request.platform.as_str().into(),
        name: request.name.as_str().into(),
    };
    let kind = applications_kind(arn.account, &arn.region);
    let attributes = request.application_attributes();
    check_storage_quota(cx, &attributes).await?;
    let value = encode(&attributes);
    let name = application_name(&arn);
    let put = cx
        .broker
        .shared_store()
        .put(&kind, &name, value, &Precondition::Any);
    match put.await? {
        PutResult::Full => Err(store_full_error()),
        PutResult::Done | PutResult::Changed => Ok(CreatePlatformApplicationResponse {
            platform_application_arn: arn.to_string(),
        }),
    }
}

/// Deletes an application and its endpoints. Succeeds if the application does not exist.
pub(super) async fn delete(
    cx: &Context<'_>,
    request: DeletePlatformApplicationInput,
) -> Result<(), Failure> {
    let Ok(arn) = check_application_owner(cx, request.application()?) else {
        return Ok(());
    };
    let kind = applications_kind(arn.account, &arn.region);
    cx.broker
        .shared_store()
        .remove(&kind, &application_name(&arn))
        .await?;
    let kind = endpoints_kind(&arn);
    loop {
        let page = cx
            .broker
            .shared_store()
            .list(&kind, None, SNS_LIST_RESULTS)
            .await?;
        if page.is_empty() {
            return Ok(());
        }
        for (id, _) in page {
            cx.broker.shared_store().remove(&kind, &id).await?;
        }
    }
}

pub(super) async fn get(
    cx: &Context<'_>,
    request: GetPlatformApplicationAttributesInput,
) -> Result<GetPlatformApplicationAttributesResponse, Failure> {
    let arn = check_application_owner(cx, request.application()?)?;
    let found = store::application(cx.broker, &arn).await?;
    Ok(GetPlatformApplicationAttributesResponse {
        attributes: public_attributes(found.ok_or_else(application_not_found)?),
    })
}

/// Returns an application's attributes without its secrets.
fn public_attributes(mut attributes: Attributes) -> Attributes {
    let is_secret = |name: &str| {
        let known = PlatformApplicationAttributeName::from_name(name);
        known.is_none_or(PlatformApplicationAttributeName::is_secret)
    };
    attributes.retain(|name, _| !is_secret(name));
    attributes
        .entry(store::ENABLED.to_owned())
        .or_insert_with(|| "true".to_owned());
    attributes
}

pub(super) async fn set(
    cx: &Context<'_>,
    request: SetPlatformApplicationAttributesInput,
) -> Result<(), Failure> {
    let arn = check_application_owner(cx, request.application()?)?;
    if store::application(cx.broker, &arn).await?.is_none() {
        return Err(application_not_found());
    }
    let kind = applications_kind(arn.account, &arn.region);
    let (name, changes) = (application_name(&arn), request.changes()?);
    if changes.keys().ne([store::ENABLED]) {
        check_storage_quota(cx, &changes).await?;
    }
    let changed = store::change(cx.broker, &kind, &name, |attributes| {
        merge(attributes, &changes);
    });
    to_response(changed.await?, application_not_found)
}

fn merge(attributes: &mut Attributes, changes: &Attributes) {
    for (name, value) in changes {
        attributes.insert(name.clone(), value.clone());
    }
    attributes.retain(|_, value| !value.is_empty());
}

fn to_response(changed: Changed, not_found: fn() -> Failure) -> Result<(), Failure> {
    match changed {
        Changed::Done | Changed::Same => Ok(()),
        Changed::NotFound => Err(not_found()),
        Changed::Full => Err(store_full_error()),
    }
}

pub(super) async fn list(
    cx: &Context<'_>,
    request: ListPlatformApplicationsInput,
) -> Result<ListPlatformApplicationsResponse, Failure> {
    let (account, region) = (cx.caller.account, &cx.caller.region);
    let partition = region.partition();
    let kind = applications_kind(account, region);
    let (page, next_token) = page(cx, &kind, request.next_token.as_deref()).await?;
    let one = |(name, value): (String, bytes::Bytes)| {
        Ok::<_, Failure>(PlatformApplication {
            platform_application_arn: format!("arn:{partition}:sns:{region}:{account}:app/{name}"),
            attributes: public_attributes(store::read(&value)?),
        })
    };
    Ok(ListPlatformApplicationsResponse {
        platform_applications: page.into_iter().map(one).collect::<Result<_, _>>()?,
        next_token,
    })
}

/// Returns a page of the shared store, and the token for the next page.
async fn page(
    cx: &Context<'_>,
    kind: &str,
    token: Option<&str>,
) -> Result<(Vec<(String, bytes::Bytes)>, Option<String>), Failure> {
    let after = decode_token(token)?;
    // One more than the page size, to detect whether there is another page.
    let mut page = cx
        .broker
        .shared_store()
        .list(kind, after.as_deref(), SNS_LIST_RESULTS + 1)
        .await?;
    let next_token =
        pagination::truncate(&mut page, SNS_LIST_RESULTS, |(name, _)| encode_token(name));
    Ok((page, next_token))
}

/// Creates an endpoint, or returns the existing endpoint for the token, which must have the same attributes.
pub(super) async fn create_endpoint(
    cx: &Context<'_>,
    request: CreatePlatformEndpointInput,
) -> Result<CreateEndpointResponse, Failure> {
    let application = check_application_owner(cx, request.application()?)?;
    let found = store::application(cx.broker, &application).await?;
    let of_application = found.ok_or_else(application_not_found)?;
    let attributes = request.endpoint_attributes()?;
    check_storage_quota(cx, &attributes).await?;
    for generation in 0..IDS_PER_TOKEN_MAX {
        let arn = PlatformEndpointArn {
            id: endpoint_id(&application, &request.token, generation).into(),
            application: application.clone(),
        };
        let kind = endpoints_kind(&application);
        let value = encode(&attributes);
        let put = cx
            .broker
            .shared_store()
            .put(&kind, &arn.id, value, &Precondition::Absent);
        let found = match put.await? {
            PutResult::Done => None,
            PutResult::Full => return Err(store_full_error()),
            PutResult::Changed => store::endpoint(cx.broker, &arn).await?,
        };
        let endpoint_arn = arn.to_string();
        match found {
            None => {
                platform_events::publish_event(cx, &of_application, &arn, Event::Created).await;
                return Ok(CreateEndpointResponse { endpoint_arn });
            }
            // This endpoint's token has changed since it was created, so try the next ID.
            Some(found) if found.get(store::TOKEN) != Some(&request.token) => {}
            Some(found) if found == attributes => {
                return Ok(CreateEndpointResponse { endpoint_arn });
            }
            Some(_) => return Err(SnsError::endpoint_exists(&endpoint_arn).into()),
        }
    }
    Err(SnsError::invalid_because(
        "Token",
        "too many concurrent changes to the endpoint for this token; retry the request",
    )
    .into())
}

/// Deletes an endpoint. Succeeds if it does not exist.
pub(super) async fn delete_endpoint(
    cx: &Context<'_>,
    request: DeleteEndpointInput,
) -> Result<(), Failure> {
    if let Ok(arn) = check_endpoint_owner(cx, request.endpoint()?) {
        let existed = store::endpoint(cx.broker, &arn).await?.is_some();
        let kind = endpoints_kind(&arn.application);
        cx.broker.shared_store().remove(&kind, &arn.id).await?;
        if existed {
            publish_event(cx, &arn, Event::Deleted).await?;
        }
    }
    Ok(())
}

pub(super) async fn get_endpoint(
    cx: &Context<'_>,
    request: GetEndpointAttributesInput,
) -> Result<GetEndpointAttributesResponse, Failure> {
    let arn = check_endpoint_owner(cx, request.endpoint()?)?;
    let found = store::endpoint(cx.broker, &arn).await?;
    Ok(GetEndpointAttributesResponse {
        attributes: found.ok_or_else(endpoint_not_found)?,
    })
}

pub(super) async fn set_endpoint(
    cx: &Context<'_>,
    request: SetEndpointAttributesInput,
) -> Result<(), Failure> {
    let arn = check_endpoint_owner(cx, request.endpoint()?)?;
    if store::endpoint(cx.broker, &arn).await?.is_none() {
        return Err(endpoint_not_found());
    }
    let kind = endpoints_kind(&arn.application);
    let changes = request.changes()?;
    if changes.keys().ne([store::ENABLED]) {
        check_storage_quota(cx, &changes).await?;
    }
    let changed = store::change(cx.broker, &kind, &arn.id, |attributes| {
        merge(attributes, &changes);
    });
    let changed = changed.await?;
    if changed == Changed::Done {
        publish_event(cx, &arn, Event::Updated).await?;
    }
    to_response(changed, endpoint_not_found)
}

/// Publishes an event to the topic that is currently configured in the endpoint's application.
async fn publish_event(
    cx: &Context<'_>,
    arn: &PlatformEndpointArn,
    event: Event<'_>,
) -> Result<(), Failure> {
    if let Some(application) = store::application(cx.broker, &arn.application).await? {
        platform_events::publish_event(cx, &application, arn, event).await;
    }
    Ok(())
}

pub(super) async fn list_endpoints(
    cx: &Context<'_>,
    request: ListEndpointsByPlatformApplicationInput,
) -> Result<ListEndpointsByPlatformApplicationResponse, Failure> {
    let application = check_application_owner(cx, request.application()?)?;
    if store::application(cx.broker, &application).await?.is_none() {
        return Err(application_not_found());
    }
    let kind = endpoints_kind(&application);
    let (page, next_token) = page(cx, &kind, request.next_token.as_deref()).await?;
    let one = |(id, value): (String, bytes::Bytes)| {
        let arn = PlatformEndpointArn {
            application: application.clone(),
            id: id.into(),
        };
        Ok::<_, Failure>(Endpoint {
            endpoint_arn: arn.to_string(),
            attributes: store::read(&value)?,
        })
    };
    Ok(ListEndpointsByPlatformApplicationResponse {
        endpoints: page.into_iter().map(one).collect::<Result<_, _>>()?,
        next_token,
    })
}
