//! Routes each KMS action to its handler.

mod aliases;
mod encryption;
mod grants;
mod import;
mod keys;
mod policies;
mod rotation;
mod signing;
mod tags;

use levada_host::{Context, Pending};

use crate::call::Call;
use crate::shapes::{Request, Response};

/// Defines `dispatch`. Each action gets its own future, so that none is as large as the largest.
macro_rules! handlers {
    ($($action:ident => $handler:path,)*) => {
        pub(crate) fn dispatch(cx: Context<'_>, request: Request) -> Pending<'_> {
            let call = Call::new(cx.host, cx.caller, request.action());
            match request {
                $(Request::$action(input) => Box::pin(async move {
                    let output = Response::$action($handler(call, input).await?);
                    Ok(levada_host::Response::Encoded(output.encode(cx.protocol, cx.request_id)))
                }),)*
            }
        }
    };
}

handlers! {
    CancelKeyDeletion => keys::cancel_deletion,
    CreateAlias => aliases::create,
    CreateGrant => grants::create,
    CreateKey => keys::create,
    Decrypt => encryption::decrypt,
    DeleteAlias => aliases::delete,
    DeleteImportedKeyMaterial => import::delete,
    DeriveSharedSecret => signing::derive_shared_secret,
    DescribeKey => keys::describe,
    DisableKey => keys::disable,
    DisableKeyRotation => rotation::disable,
    EnableKey => keys::enable,
    EnableKeyRotation => rotation::enable,
    Encrypt => encryption::encrypt,
    GenerateDataKey => encryption::data_key,
    GenerateDataKeyPair => encryption::data_key_pair,
    GenerateDataKeyPairWithoutPlaintext => encryption::data_key_pair_without_plaintext,
    GenerateDataKeyWithoutPlaintext => encryption::data_key_without_plaintext,
    GenerateMac => signing::generate_mac,
    GenerateRandom => encryption::random,
    GetKeyPolicy => policies::get,
    GetKeyRotationStatus => rotation::get_status,
    GetParametersForImport => import::get_parameters,
    GetPublicKey => signing::get_public_key,
    ImportKeyMaterial => import::import,
    ListAliases => aliases::list,
    ListGrants => grants::list,
    ListKeyPolicies => policies::list,
    ListKeyRotations => rotation::list,
    ListKeys => keys::list,
    ListResourceTags => tags::list,
    ListRetirableGrants => grants::list_retirable,
    PutKeyPolicy => policies::put,
    ReEncrypt => encryption::re_encrypt,
    ReplicateKey => keys::replicate,
    RetireGrant => grants::retire,
    RevokeGrant => grants::revoke,
    RotateKeyOnDemand => rotation::rotate,
    ScheduleKeyDeletion => keys::schedule_deletion,
    Sign => signing::sign,
    TagResource => tags::tag,
    UntagResource => tags::untag,
    UpdateAlias => aliases::update,
    UpdateKeyDescription => keys::update_description,
    Verify => signing::verify,
    VerifyMac => signing::verify_mac,
}
