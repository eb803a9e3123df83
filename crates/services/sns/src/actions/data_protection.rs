//! `PutDataProtectionPolicy` and `GetDataProtectionPolicy`: the policy is not applied, so only a node that does not enforce
//! authentication accepts and returns it.

use levada_host::Failure;

use super::context::Context;
use crate::codec::{
    GetDataProtectionPolicyInput, GetDataProtectionPolicyResponse, PutDataProtectionPolicyInput,
};
use crate::topic::DATA_PROTECTION;

pub(super) async fn put(
    cx: &Context<'_>,
    request: PutDataProtectionPolicyInput,
) -> Result<(), Failure> {
    let policy = &request.data_protection_policy;
    cx.change_topic(&request.topic()?, "PutDataProtectionPolicy", |_, row| {
        row.attributes.remove(DATA_PROTECTION);
        if !policy.is_empty() {
            row.attributes
                .insert(DATA_PROTECTION.to_owned(), policy.clone());
        }
        Ok(())
    })
    .await?;
    Ok(())
}

pub(super) async fn get(
    cx: &Context<'_>,
    request: GetDataProtectionPolicyInput,
) -> Result<GetDataProtectionPolicyResponse, Failure> {
    let topic = cx
        .current_topic(&request.topic()?, "GetDataProtectionPolicy")
        .await?;
    Ok(GetDataProtectionPolicyResponse {
        data_protection_policy: cx
            .host
            .report_unapplied(topic.row.attributes.get(DATA_PROTECTION).cloned()),
    })
}
