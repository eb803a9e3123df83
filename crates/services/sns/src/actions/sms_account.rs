//! The SMS account actions. Settings are stored in the shared store. Opt-outs are tracked by the SMS gateway, so the
//! opt-out list here is always empty. There is no sandbox.

use levada_broker::Precondition;
use levada_host::Failure;
use levada_host::limits::CHANGE_ATTEMPTS_MAX;

use super::context::Context;
use crate::codec::{
    CheckIfPhoneNumberIsOptedOutInput, CheckIfPhoneNumberIsOptedOutResponse,
    CreateSMSSandboxPhoneNumberInput, CreateSMSSandboxPhoneNumberResult,
    DeleteSMSSandboxPhoneNumberInput, DeleteSMSSandboxPhoneNumberResult, GetSMSAttributesInput,
    GetSMSAttributesResponse, GetSMSSandboxAccountStatusInput, GetSMSSandboxAccountStatusResult,
    ListOriginationNumbersRequest, ListOriginationNumbersResult, ListPhoneNumbersOptedOutInput,
    ListPhoneNumbersOptedOutResponse, ListSMSSandboxPhoneNumbersInput,
    ListSMSSandboxPhoneNumbersResult, OptInPhoneNumberInput, OptInPhoneNumberResponse,
    SetSMSAttributesInput, SetSMSAttributesResponse, SnsError, VerifySMSSandboxPhoneNumberInput,
    VerifySMSSandboxPhoneNumberResult,
};
use crate::platform_store::{self, Attributes, Changed};
use crate::sms::{KIND, name_of, settings};

fn sandbox_unsupported_error() -> Failure {
    // This message is specific to Levada, because AWS always has a sandbox.
    SnsError::invalid_parameter("the SMS sandbox is not supported").into()
}

pub(super) async fn check_opted_out(
    _: &Context<'_>,
    _: CheckIfPhoneNumberIsOptedOutInput,
) -> Result<CheckIfPhoneNumberIsOptedOutResponse, Failure> {
    Ok(CheckIfPhoneNumberIsOptedOutResponse {
        is_opted_out: false,
    })
}

pub(super) async fn list_opted_out(
    _: &Context<'_>,
    _: ListPhoneNumbersOptedOutInput,
) -> Result<ListPhoneNumbersOptedOutResponse, Failure> {
    Ok(ListPhoneNumbersOptedOutResponse::default())
}

/// Handles `OptInPhoneNumber`. It changes nothing, because Levada stores no opt-outs.
pub(super) async fn opt_in(
    _: &Context<'_>,
    _: OptInPhoneNumberInput,
) -> Result<OptInPhoneNumberResponse, Failure> {
    Ok(OptInPhoneNumberResponse {})
}

pub(super) async fn get_attributes(
    cx: &Context<'_>,
    request: GetSMSAttributesInput,
) -> Result<GetSMSAttributesResponse, Failure> {
    let found = settings(cx.broker, cx.caller.account, &cx.caller.region).await?;
    Ok(request.to_response(found))
}

pub(super) async fn set_attributes(
    cx: &Context<'_>,
    request: SetSMSAttributesInput,
) -> Result<SetSMSAttributesResponse, Failure> {
    let name = name_of(cx.caller.account, &cx.caller.region);
    let edit = |settings: &mut Attributes| {
        for (name, value) in &request.attributes {
            settings.insert(name.clone(), value.clone());
        }
        settings.retain(|_, value| !value.is_empty());
    };
    for _ in 0..CHANGE_ATTEMPTS_MAX {
        match platform_store::change(cx.broker, KIND, &name, edit).await? {
            Changed::Done | Changed::Same => return Ok(SetSMSAttributesResponse {}),
            Changed::Full => break,
            Changed::NotFound => {
                let none = platform_store::encode(&Attributes::new());
                cx.broker
                    .shared_store()
                    .put(KIND, &name, none, &Precondition::Absent)
                    .await?;
            }
        }
    }
    Err(SnsError::throttled().into())
}

pub(super) async fn sandbox_status(
    _: &Context<'_>,
    _: GetSMSSandboxAccountStatusInput,
) -> Result<GetSMSSandboxAccountStatusResult, Failure> {
    Ok(GetSMSSandboxAccountStatusResult {
        is_in_sandbox: false,
    })
}

pub(super) async fn list_sandbox(
    _: &Context<'_>,
    _: ListSMSSandboxPhoneNumbersInput,
) -> Result<ListSMSSandboxPhoneNumbersResult, Failure> {
    Ok(ListSMSSandboxPhoneNumbersResult::default())
}

pub(super) async fn create_in_sandbox(
    _: &Context<'_>,
    _: CreateSMSSandboxPhoneNumberInput,
) -> Result<CreateSMSSandboxPhoneNumberResult, Failure> {
    Err(sandbox_unsupported_error())
}

pub(super) async fn verify_in_sandbox(
    _: &Context<'_>,
    _: VerifySMSSandboxPhoneNumberInput,
) -> Result<VerifySMSSandboxPhoneNumberResult, Failure> {
    Err(SnsError::resource_does_not_exist().into())
}

pub(super) async fn delete_in_sandbox(
    _: &Context<'_>,
    _: DeleteSMSSandboxPhoneNumberInput,
) -> Result<DeleteSMSSandboxPhoneNumberResult, Failure> {
    Err(SnsError::resource_does_not_exist().into())
}

pub(super) async fn list_origination_numbers(
    _: &Context<'_>,
    _: ListOriginationNumbersRequest,
) -> Result<ListOriginationNumbersResult, Failure> {
    Ok(ListOriginationNumbersResult::default())
}
