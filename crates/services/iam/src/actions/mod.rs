//! The table of IAM actions. A request is authorized and executed in one transaction, so both see the same rows.

mod accounts;
mod credentials;
mod policies;
mod providers;
mod roles;
mod simulate;
mod users;

use levada_host::{Caller, Host};
use levada_identity::{Holder, Page, Transaction};
use levada_shapes::Convert as _;

use crate::authorization::{Target, authorize};
use crate::call::{Call, Result, paging, tag_pairs};
use crate::rebinding::Rebinding;
use crate::shapes::{self, Request, Response};
use crate::views::{self, paged};

pub(crate) async fn execute(host: &Host, caller: &Caller, request: &Request) -> Result<Response> {
    let (identity, account, now_ms) = (host.identity(), caller.account, host.now_ms());
    if Rebinding::applies_to(request.action()) {
        let plan = |tx: &Transaction<'_>| {
            let tx = &mut tx.for_account(account);
            let mut call = Call { host, caller, tx };
            let rebinding = Rebinding::for_request(&call, request);
            // A dry run: a request that will fail must not change any policy.
            dispatch(&mut call, request).map(|_| rebinding)
        };
        if let Some(rebinding) = identity.read(account, now_ms, plan).await? {
            rebinding.apply(host.broker()).await?;
        }
    }
    let run = |tx: &mut Transaction<'_>| dispatch(&mut Call { host, caller, tx }, request);
    identity.change(account, now_ms, run).await
}

/// Matches a request against rows of `ACTION on TARGET => OUTPUT`. No row can skip authorization.
macro_rules! actions {
    ($call:ident, $request:ident as $input:ident; $($action:ident on $target:expr => $output:expr,)*) => {
        match $request {
            $(#[allow(unused_variables, reason = "some actions have no input")]
            Request::$action($input) => {
                use Target::*;
                authorize($call, $request, $target)?;
                Ok(Response::$action($output))
            })*
        }
    };
}

/// Lists a page of a row's tags.
macro_rules! tags {
    ($response:ident, $input:ident, $row:expr) => {
        paged!($response.tags, views::tag_page($row.tags, paging!($input)))
    };
}

fn dispatch(call: &mut Call, request: &Request) -> Result<Response> {
    actions! {
        call, request as input;

        CreateUser on New("user", &input.path, &input.user_name) => users::create(call, input)?,
        GetUser on UserOrCaller(&input.user_name) => users::get(call, input)?,
        ListUsers on Account => users::list(call, input),
        UpdateUser on User(&input.user_name) =>
            call.tx.update_user(&input.user_name, input.new_user_name.as_deref(), input.new_path.as_deref())?,
        DeleteUser on User(&input.user_name) => call.tx.delete_user(&input.user_name)?,

        CreateGroup on New("group", &input.path, &input.group_name) => users::create_group(call, input)?,
        GetGroup on Group(&input.group_name) => users::get_group(call, input)?,
        ListGroups on Account => users::list_groups(call, input),
        ListGroupsForUser on User(&input.user_name) => users::list_memberships(call, input)?,
        UpdateGroup on Group(&input.group_name) =>
            call.tx.update_group(&input.group_name, input.new_group_name.as_deref(), input.new_path.as_deref())?,
        DeleteGroup on Group(&input.group_name) => call.tx.delete_group(&input.group_name)?,
        AddUserToGroup on Group(&input.group_name) => call.tx.add_to_group(&input.group_name, &input.user_name)?,
        RemoveUserFromGroup on Group(&input.group_name) =>
            call.tx.remove_from_group(&input.group_name, &input.user_name)?,

        CreateAccessKey on UserOrCaller(&input.user_name) => credentials::create_key(call, input)?,
        ListAccessKeys on UserOrCaller(&input.user_name) => credentials::list_keys(call, input)?,
        UpdateAccessKey on UserOrCaller(&input.user_name) => credentials::update_key(call, input)?,
        DeleteAccessKey on UserOrCaller(&input.user_name) =>
            call.tx.delete_key(call.user_or_caller(&input.user_name), &input.access_key_id)?,
        GetAccessKeyLastUsed on KeyOwner(&input.access_key_id) => credentials::get_last_use(call, input)?,
        GetLoginProfile on UserOrCaller(&input.user_name) => credentials::no_login_profile(call, &input.user_name)?,
        DeleteLoginProfile on UserOrCaller(&input.user_name) => credentials::no_login_profile(call, &input.user_name)?,
        ListMFADevices on UserOrCaller(&input.user_name) =>
            paged!(ListMFADevicesResponse.mfa_devices, credentials::empty_page(call, &input.user_name)?),
        ListSSHPublicKeys on UserOrCaller(&input.user_name) =>
            paged!(ListSSHPublicKeysResponse.ssh_public_keys, credentials::empty_page(call, &input.user_name)?),
        ListSigningCertificates on UserOrCaller(&input.user_name) =>
            paged!(ListSigningCertificatesResponse.certificates, credentials::empty_page(call, &input.user_name)?),
        ListServiceSpecificCredentials on UserOrCaller(&input.user_name) => paged!(
            ListServiceSpecificCredentialsResponse.service_specific_credentials,
            credentials::empty_page(call, &input.user_name)?
        ),
        ListVirtualMFADevices on Account => paged!(ListVirtualMFADevicesResponse.virtual_mfa_devices, Page::default()),

        CreateRole on New("role", &input.path, &input.role_name) => roles::create(call, input)?,
        GetRole on Role(&input.role_name) => roles::get(call, input)?,
        ListRoles on Account => roles::list(call, input),
        UpdateRole on Role(&input.role_name) => roles::update(call, input)?,
        UpdateRoleDescription on Role(&input.role_name) => roles::update_description(call, input)?,
        UpdateAssumeRolePolicy on Role(&input.role_name) =>
            call.tx.update_trust(&input.role_name, &input.policy_document)?,
        DeleteRole on Role(&input.role_name) => call.tx.delete_role(&input.role_name)?,
        CreateServiceLinkedRole on NewServiceRole(input) => roles::create_service_linked(call, input)?,
        DeleteServiceLinkedRole on Role(&input.role_name) => roles::delete_service_linked(call, input)?,
        GetServiceLinkedRoleDeletionStatus on Account => roles::get_deletion_status(call, input)?,

        CreateInstanceProfile on New("instance-profile", &input.path, &input.instance_profile_name) =>
            roles::create_profile(call, input)?,
        GetInstanceProfile on Profile(&input.instance_profile_name) => roles::get_profile(call, input)?,
        ListInstanceProfiles on Account => roles::list_profiles(call, input),
        ListInstanceProfilesForRole on Role(&input.role_name) => roles::list_profiles_for_role(call, input)?,
        DeleteInstanceProfile on Profile(&input.instance_profile_name) =>
            call.tx.delete_instance_profile(&input.instance_profile_name)?,
        AddRoleToInstanceProfile on Profile(&input.instance_profile_name) =>
            call.tx.add_to_profile(&input.instance_profile_name, &input.role_name)?,
        RemoveRoleFromInstanceProfile on Profile(&input.instance_profile_name) =>
            call.tx.remove_from_profile(&input.instance_profile_name, &input.role_name)?,

        CreatePolicy on New("policy", &input.path, &input.policy_name) => policies::create(call, input)?,
        GetPolicy on Policy(&input.policy_arn) => policies::get(call, input)?,
        ListPolicies on Account => policies::list(call, input),
        DeletePolicy on Policy(&input.policy_arn) => call.tx.delete_policy(&input.policy_arn)?,
        CreatePolicyVersion on Policy(&input.policy_arn) => policies::create_version(call, input)?,
        GetPolicyVersion on Policy(&input.policy_arn) => policies::get_version(call, input)?,
        ListPolicyVersions on Policy(&input.policy_arn) => policies::list_versions(call, input)?,
        SetDefaultPolicyVersion on Policy(&input.policy_arn) =>
            call.tx.set_default_version(&input.policy_arn, &input.version_id)?,
        DeletePolicyVersion on Policy(&input.policy_arn) =>
            call.tx.delete_version(&input.policy_arn, &input.version_id)?,
        ListEntitiesForPolicy on Policy(&input.policy_arn) => policies::list_entities(call, input)?,

        AttachUserPolicy on User(&input.user_name) =>
            call.tx.attach(Holder::User, &input.user_name, &input.policy_arn)?,
        DetachUserPolicy on User(&input.user_name) =>
            call.tx.detach(Holder::User, &input.user_name, &input.policy_arn)?,
        PutUserPolicy on User(&input.user_name) =>
            call.tx.put_inline(Holder::User, &input.user_name, &input.policy_name, &input.policy_document)?,
        DeleteUserPolicy on User(&input.user_name) =>
            call.tx.delete_inline(Holder::User, &input.user_name, &input.policy_name)?,
        GetUserPolicy on User(&input.user_name) => shapes::GetUserPolicyResponse {
            user_name: input.user_name.clone(),
            policy_name: input.policy_name.clone(),
            policy_document: views::document(&call.tx.inline(Holder::User, &input.user_name, &input.policy_name)?),
        },
        ListUserPolicies on User(&input.user_name) => paged!(
            ListUserPoliciesResponse.policy_names,
            call.tx.inline_names(Holder::User, &input.user_name, paging!(input))?
        ),
        ListAttachedUserPolicies on User(&input.user_name) => paged!(
            ListAttachedUserPoliciesResponse.attached_policies,
            policies::attached(call, Holder::User, &input.user_name, &input.path_prefix, paging!(input))?
        ),
        PutUserPermissionsBoundary on User(&input.user_name) =>
            call.tx.set_boundary(Holder::User, &input.user_name, Some(&input.permissions_boundary))?,
        DeleteUserPermissionsBoundary on User(&input.user_name) =>
            call.tx.set_boundary(Holder::User, &input.user_name, None)?,

        AttachGroupPolicy on Group(&input.group_name) =>
            call.tx.attach(Holder::Group, &input.group_name, &input.policy_arn)?,
        DetachGroupPolicy on Group(&input.group_name) =>
            call.tx.detach(Holder::Group, &input.group_name, &input.policy_arn)?,
        PutGroupPolicy on Group(&input.group_name) =>
            call.tx.put_inline(Holder::Group, &input.group_name, &input.policy_name, &input.policy_document)?,
        DeleteGroupPolicy on Group(&input.group_name) =>
            call.tx.delete_inline(Holder::Group, &input.group_name, &input.policy_name)?,
        GetGroupPolicy on Group(&input.group_name) => shapes::GetGroupPolicyResponse {
            group_name: input.group_name.clone(),
            policy_name: input.policy_name.clone(),
            policy_document: views::document(&call.tx.inline(Holder::Group, &input.group_name, &input.policy_name)?),
        },
        ListGroupPolicies on Group(&input.group_name) => paged!(
            ListGroupPoliciesResponse.policy_names,
            call.tx.inline_names(Holder::Group, &input.group_name, paging!(input))?
        ),
        ListAttachedGroupPolicies on Group(&input.group_name) => paged!(
            ListAttachedGroupPoliciesResponse.attached_policies,
            policies::attached(call, Holder::Group, &input.group_name, &input.path_prefix, paging!(input))?
        ),

        AttachRolePolicy on Role(&input.role_name) =>
            call.tx.attach(Holder::Role, &input.role_name, &input.policy_arn)?,
        DetachRolePolicy on Role(&input.role_name) =>
            call.tx.detach(Holder::Role, &input.role_name, &input.policy_arn)?,
        PutRolePolicy on Role(&input.role_name) =>
            call.tx.put_inline(Holder::Role, &input.role_name, &input.policy_name, &input.policy_document)?,
        DeleteRolePolicy on Role(&input.role_name) =>
            call.tx.delete_inline(Holder::Role, &input.role_name, &input.policy_name)?,
        GetRolePolicy on Role(&input.role_name) => shapes::GetRolePolicyResponse {
            role_name: input.role_name.clone(),
            policy_name: input.policy_name.clone(),
            policy_document: views::document(&call.tx.inline(Holder::Role, &input.role_name, &input.policy_name)?),
        },
        ListRolePolicies on Role(&input.role_name) => paged!(
            ListRolePoliciesResponse.policy_names,
            call.tx.inline_names(Holder::Role, &input.role_name, paging!(input))?
        ),
        ListAttachedRolePolicies on Role(&input.role_name) => paged!(
            ListAttachedRolePoliciesResponse.attached_policies,
            policies::attached(call, Holder::Role, &input.role_name, &input.path_prefix, paging!(input))?
        ),
        PutRolePermissionsBoundary on Role(&input.role_name) =>
            call.tx.set_boundary(Holder::Role, &input.role_name, Some(&input.permissions_boundary))?,
        DeleteRolePermissionsBoundary on Role(&input.role_name) =>
            call.tx.set_boundary(Holder::Role, &input.role_name, None)?,

        CreateOpenIDConnectProvider on NewProvider(&input.url) => providers::create(call, input)?,
        GetOpenIDConnectProvider on Provider(&input.open_id_connect_provider_arn) => providers::get(call, input)?,
        ListOpenIDConnectProviders on Account => providers::list(call),
        AddClientIDToOpenIDConnectProvider on Provider(&input.open_id_connect_provider_arn) =>
            providers::add_client_id(call, input)?,
        RemoveClientIDFromOpenIDConnectProvider on Provider(&input.open_id_connect_provider_arn) =>
            providers::remove_client_id(call, input)?,
        UpdateOpenIDConnectProviderThumbprint on Provider(&input.open_id_connect_provider_arn) =>
            providers::update_thumbprints(call, input)?,
        DeleteOpenIDConnectProvider on Provider(&input.open_id_connect_provider_arn) =>
            call.tx.delete_provider(&input.open_id_connect_provider_arn)?,

        TagUser on User(&input.user_name) => call.tx.tag_user(&input.user_name, &tag_pairs(&input.tags))?,
        UntagUser on User(&input.user_name) => call.tx.untag_user(&input.user_name, &input.tag_keys)?,
        ListUserTags on User(&input.user_name) => tags!(ListUserTagsResponse, input, call.tx.user(&input.user_name)?),
        TagRole on Role(&input.role_name) => call.tx.tag_role(&input.role_name, &tag_pairs(&input.tags))?,
        UntagRole on Role(&input.role_name) => call.tx.untag_role(&input.role_name, &input.tag_keys)?,
        ListRoleTags on Role(&input.role_name) => tags!(ListRoleTagsResponse, input, call.tx.role(&input.role_name)?),
        TagPolicy on Policy(&input.policy_arn) => call.tx.tag_policy(&input.policy_arn, &tag_pairs(&input.tags))?,
        UntagPolicy on Policy(&input.policy_arn) => call.tx.untag_policy(&input.policy_arn, &input.tag_keys)?,
        ListPolicyTags on Policy(&input.policy_arn) =>
            tags!(ListPolicyTagsResponse, input, call.tx.policy(&input.policy_arn)?),
        TagInstanceProfile on Profile(&input.instance_profile_name) =>
            call.tx.tag_profile(&input.instance_profile_name, &tag_pairs(&input.tags), &[])?,
        UntagInstanceProfile on Profile(&input.instance_profile_name) =>
            call.tx.tag_profile(&input.instance_profile_name, &[], &input.tag_keys)?,
        ListInstanceProfileTags on Profile(&input.instance_profile_name) =>
            tags!(ListInstanceProfileTagsResponse, input, call.tx.instance_profile(&input.instance_profile_name)?),
        TagOpenIDConnectProvider on Provider(&input.open_id_connect_provider_arn) =>
            call.tx.tag_provider(&input.open_id_connect_provider_arn, &tag_pairs(&input.tags), &[])?,
        UntagOpenIDConnectProvider on Provider(&input.open_id_connect_provider_arn) =>
            call.tx.tag_provider(&input.open_id_connect_provider_arn, &[], &input.tag_keys)?,
        ListOpenIDConnectProviderTags on Provider(&input.open_id_connect_provider_arn) =>
            tags!(ListOpenIDConnectProviderTagsResponse, input, call.tx.provider(&input.open_id_connect_provider_arn)?),

        CreateAccountAlias on Account => call.tx.set_account_alias(&input.account_alias)?,
        DeleteAccountAlias on Account => call.tx.delete_account_alias(&input.account_alias)?,
        ListAccountAliases on Account => accounts::list_aliases(call, input),
        UpdateAccountPasswordPolicy on Account => accounts::update_password_policy(call, input)?,
        GetAccountPasswordPolicy on Account => accounts::get_password_policy(call)?,
        DeleteAccountPasswordPolicy on Account => call.tx.set_password_policy(None)?,

        SimulateCustomPolicy on Account => simulate::run(call, None, input)?,
        SimulatePrincipalPolicy on Principal(&input.policy_source_arn) =>
            simulate::run(call, Some(&input.policy_source_arn), &input.convert())?,
        GetContextKeysForCustomPolicy on Account => simulate::context_keys(call, None, &input.convert())?,
        GetContextKeysForPrincipalPolicy on Principal(&input.policy_source_arn) =>
            simulate::context_keys(call, Some(&input.policy_source_arn), &input.convert())?,
    }
}
