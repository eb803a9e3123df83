//! Grants: permissions on a key outside its policy. They take effect immediately, so a grant token only identifies its grant.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use levada_identity::{Page, Transaction};
use levada_policy::iam::Denial;
use levada_types::{AccountId, Timestamp};

use crate::call::{Call, Result, invalid, paging, stop_if_dry_run};
use crate::model::{Grant, Key};
use crate::shapes::{self, ErrorKind, GrantOperation, KeyUsageType};
use crate::store::{self, GRANTS_MAX};

pub(super) async fn create(
    call: Call<'_>,
    input: shapes::CreateGrantRequest,
) -> Result<shapes::CreateGrantResponse> {
    let call = call
        .for_key(&input.key_id)
        .with("kms:GrantIsForAWSResource", false)
        .with_all("kms:GrantOperations", &input.operations)
        .with_all("kms:GranteePrincipal", &input.grantee_principal)
        .with_all("kms:RetiringPrincipal", &input.retiring_principal);
    call.transact(&|tx| {
        let mut key = call.key(tx)?;
        call.check_enabled(&key)?;
        let grant = new_grant(&call, &key, &input)?;
        let existing = Result::<Vec<_>, _>::from_iter(store::grants(tx, &key))?;
        authorize_delegation(&call, &key, &existing, &grant)?;
        stop_if_dry_run(input.dry_run)?;
        let duplicate = existing.iter().find(|other| grant.duplicates(other));
        if duplicate.is_none() {
            if key.grant_count >= GRANTS_MAX {
                let problem = format!("has {GRANTS_MAX} grants. Revoke or retire one first.");
                return Err(call.key_error(ErrorKind::LimitExceeded, &key, &problem));
            }
            key.grant_count += 1;
            store::put_key(tx, &key);
            tx.put(&grant.row_name, &grant);
        }
        let id = &duplicate.unwrap_or(&grant).id;
        let token = BASE64_URL_SAFE_NO_PAD.encode(format!("{} {id}", call.key_arn(&key)));
        Ok(shapes::CreateGrantResponse {
            grant_token: Some(token),
            grant_id: Some(id.clone()),
        })
    })
    .await
}

/// A caller whose `CreateGrant` permission comes from a grant can pass on only what that grant allows.
fn authorize_delegation(
    call: &Call<'_>,
    key: &Key,
    existing: &[Grant],
    grant: &Grant,
) -> Result<()> {
    let principals = call.principals();
    let is_parent = |own: &Grant| own.allows(&principals, call.operation) && own.covers(grant);
    if existing.is_empty()
        || existing.iter().any(is_parent)
        || call.evaluate(key, &key.policy).is_ok()
    {
        return Ok(());
    }
    Err(call.access_denied(key, Denial::NOT_SHARED).into())
}

fn new_grant(call: &Call<'_>, key: &Key, input: &shapes::CreateGrantRequest) -> Result<Grant> {
    let usage = key.usage();
    let mut operations = input.operations.iter();
    if let Some(operation) = operations.find(|operation| !applies_to(**operation, usage)) {
        let message =
            format!("Operation {operation} is not valid for a key whose usage is {usage}.");
        return Err(invalid(message));
    }
    if input.operations.is_empty() {
        return Err(invalid("Operations must not be empty."));
    }
    let Some(grantee) = &input.grantee_principal else {
        return Err(invalid("GranteePrincipal is required."));
    };
    let mut principals = std::iter::once(grantee).chain(&input.retiring_principal);
    if let Some(arn) = principals.find(|arn| !is_principal_arn(arn)) {
        let message = format!("{arn} is not the ARN of an account, user, role or session.");
        return Err(ErrorKind::InvalidArn.error(message).into());
    }
    let constraints = input.constraints.clone().unwrap_or_default();
    let equals = constraints.encryption_context_equals.unwrap_or_default();
    let subset = constraints.encryption_context_subset.unwrap_or_default();
    if !equals.is_empty() && !subset.is_empty() {
        let message = "Specify EncryptionContextEquals or EncryptionContextSubset, not both.";
        return Err(invalid(message));
    }
    let id = levada_types::hex(&rand::random::<[u8; 32]>());
    Ok(Grant {
        row_name: Grant::row_name(key, &id),
        region: key.region.clone(),
        key_id: key.id.clone(),
        id,
        name: input.name.clone(),
        created_ms: call.host.now_ms(),
        grantee: grantee.clone(),
        retiring_principal: input.retiring_principal.clone(),
        retiring_service: input.retiring_service_principal.clone(),
        issuer: call.root_arn(call.caller.account),
        operations: input.operations.clone(),
        is_exact_context: !equals.is_empty(),
        context: if equals.is_empty() { subset } else { equals },
        source_arn: constraints.source_arn,
    })
}

fn applies_to(operation: GrantOperation, usage: KeyUsageType) -> bool {
    use GrantOperation::*;
    match operation {
        CreateGrant | DescribeKey | GetPublicKey | RetireGrant => true,
        Decapsulate | Encapsulate => false,
        Sign | Verify => usage == KeyUsageType::SignVerify,
        GenerateMac | VerifyMac => usage == KeyUsageType::GenerateVerifyMac,
        DeriveSharedSecret => usage == KeyUsageType::KeyAgreement,
        _ => usage == KeyUsageType::EncryptDecrypt,
    }
}

fn is_principal_arn(arn: &str) -> bool {
    let ["arn", _, service, "", account, name] = arn.splitn(6, ':').collect::<Vec<_>>()[..] else {
        return false;
    };
    let kinds: &[&str] = match service {
        "iam" => &["root", "user/", "role/"],
        "sts" => &["assumed-role/", "federated-user/"],
        _ => &[],
    };
    account.parse::<AccountId>().is_ok() && kinds.iter().any(|kind| name.starts_with(kind))
}

pub(super) async fn list(
    call: Call<'_>,
    input: shapes::ListGrantsRequest,
) -> Result<shapes::ListGrantsResponse> {
    let (id, grantee) = (input.grant_id.as_ref(), input.grantee_principal.as_ref());
    let call = call
        .for_key(&input.key_id)
        .with_all("kms:GranteePrincipal", grantee);
    let mut grants = call
        .transact(&|tx| {
            Ok(Result::<Vec<_>, _>::from_iter(store::grants(
                tx,
                &call.key(tx)?,
            ))?)
        })
        .await?;
    grants.retain(|grant| {
        id.is_none_or(|id| *id == grant.id)
            && grantee.is_none_or(|grantee| *grantee == grant.grantee)
            && input.grantee_service_principal.is_none()
    });
    let paging = paging(&input.marker, input.limit);
    let page = Page::from_sorted(grants, paging, |grant| grant.id.clone());
    Ok(list_response(&call, page))
}

pub(super) async fn list_retirable(
    call: Call<'_>,
    input: shapes::ListRetirableGrantsRequest,
) -> Result<shapes::ListGrantsResponse> {
    call.authorize_account()?;
    let (principal, service) = (input.retiring_principal, input.retiring_service_principal);
    if principal.is_none() && service.is_none() {
        return Err(invalid("RetiringPrincipal is required."));
    }
    let matches = |grant: &Grant| {
        grant.region == call.region
            && (principal.is_none() || principal == grant.retiring_principal)
            && (service.is_none() || service == grant.retiring_service)
    };
    let paging = paging(&input.marker, input.limit);
    let page = call
        .transact(&|tx| Ok(tx.list(paging, |grant: &Grant| &grant.row_name, matches)))
        .await?;
    Ok(list_response(&call, page))
}

fn list_response(call: &Call<'_>, page: Page<Grant>) -> shapes::ListGrantsResponse {
    let page = page.map(|grant| {
        let context = Some(grant.context).filter(|context| !context.is_empty());
        let constraints = shapes::GrantConstraints {
            encryption_context_equals: context.clone().filter(|_| grant.is_exact_context),
            encryption_context_subset: context.filter(|_| !grant.is_exact_context),
            source_arn: grant.source_arn,
        };
        shapes::GrantListEntry {
            key_id: Some(call.arn(&format!("key/{}", grant.key_id))),
            grant_id: Some(grant.id),
            name: Some(grant.name.unwrap_or_default()),
            creation_date: Some(Timestamp::from_millis(grant.created_ms)),
            grantee_principal: Some(grant.grantee),
            retiring_principal: grant.retiring_principal,
            retiring_service_principal: grant.retiring_service,
            issuing_account: Some(grant.issuer),
            operations: Some(grant.operations),
            constraints: (constraints != Default::default()).then_some(constraints),
        }
    });
    shapes::ListGrantsResponse {
        grants: Some(page.items),
        truncated: Some(page.marker.is_some()),
        next_marker: page.marker,
    }
}

pub(super) async fn revoke(call: Call<'_>, input: shapes::RevokeGrantRequest) -> Result<()> {
    let call = call.for_key(&input.key_id);
    call.transact(&|tx| {
        let key = call.key(tx)?;
        let grant = find(tx, &key, &input.grant_id)?;
        stop_if_dry_run(input.dry_run)?;
        remove(tx, key, &grant);
        Ok(())
    })
    .await
}

pub(super) async fn retire(call: Call<'_>, input: shapes::RetireGrantRequest) -> Result<()> {
    let (key_id, grant_id) = match (input.grant_token, input.key_id, input.grant_id) {
        (Some(token), None, None) => parse_token(&token)
            .ok_or_else(|| ErrorKind::InvalidGrantToken.error("The grant token is not valid."))?,
        (None, Some(key_id), Some(grant_id)) => (key_id, grant_id),
        _ => return Err(invalid("Specify either GrantToken, or KeyId and GrantId.")),
    };
    let call = call.for_key(&key_id);
    call.transact(&|tx| {
        let key = call.find_key(tx, &key_id)?;
        let grant = find(tx, &key, &grant_id)?;
        authorize_retirement(&call, &key, &grant)
            .map_err(|reason| call.access_denied(&key, reason))?;
        stop_if_dry_run(input.dry_run)?;
        remove(tx, key, &grant);
        Ok(())
    })
    .await
}

/// Returns the key's ARN and the grant's id.
fn parse_token(token: &str) -> Option<(String, String)> {
    let text = String::from_utf8(BASE64_URL_SAFE_NO_PAD.decode(token).ok()?).ok()?;
    let (arn, id) = text.split_once(' ')?;
    arn.starts_with("arn:").then(|| (arn.into(), id.into()))
}

/// The grant determines who, besides the owner's root, may retire it. Policies can only deny that.
fn authorize_retirement(call: &Call<'_>, key: &Key, grant: &Grant) -> Result<(), Denial> {
    if call.is_unrestricted(key) || call.caller.is_report_only() {
        return Ok(());
    }
    let (principals, retiring) = (call.principals(), grant.retiring_principal.as_ref());
    let is_named = retiring.is_some_and(|arn| principals.contains(arn))
        || grant.allows(&principals, call.operation);
    match call.evaluate(key, &key.policy) {
        Err(denial) if denial.is_explicit => Err(denial),
        _ if is_named => Ok(()),
        _ => Err(Denial::NOT_SHARED),
    }
}

fn find(tx: &Transaction<'_>, key: &Key, id: &str) -> Result<Grant> {
    let missing = || ErrorKind::NotFound.error(format!("Grant {id} is not found."));
    Ok(tx.find(&Grant::row_name(key, id)).ok_or_else(missing)?)
}

fn remove(tx: &mut Transaction<'_>, mut key: Key, grant: &Grant) {
    key.grant_count = key.grant_count.saturating_sub(1);
    store::put_key(tx, &key);
    tx.remove::<Grant>(&grant.row_name);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grantee_must_be_an_account_user_role_or_session_arn() {
        for (arn, is_valid) in [
            ("arn:aws:iam::123456789012:root", true),
            ("arn:aws:iam::123456789012:role/path/shop", true),
            ("arn:aws:sts::123456789012:assumed-role/shop/one", true),
            ("arn:aws:iam::123456789012:group/shop", false),
            ("arn:aws:iam::12:root", false),
            ("123456789012", false),
            ("*", false),
        ] {
            assert_eq!(is_principal_arn(arn), is_valid, "{arn}");
        }
    }
}
