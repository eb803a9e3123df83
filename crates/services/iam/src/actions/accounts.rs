//! An account's alias and password policy.

use levada_identity::{Page, PasswordPolicy};

use crate::call::{Call, Result, paging};
use crate::shapes;
use crate::views::paged;

/// AWS's default for `MinimumPasswordLength`.
const PASSWORD_CHARS_DEFAULT: u32 = 6;

pub(super) fn list_aliases(
    call: &Call,
    input: &shapes::ListAccountAliasesRequest,
) -> shapes::ListAccountAliasesResponse {
    let alias = call.tx.account_settings().alias;
    let page = Page::from_sorted(alias, paging!(input), String::clone);
    paged!(ListAccountAliasesResponse.account_aliases, page)
}

pub(super) fn update_password_policy(
    call: &mut Call,
    input: &shapes::UpdateAccountPasswordPolicyRequest,
) -> Result<()> {
    let flags = [
        (
            "AllowUsersToChangePassword",
            input.allow_users_to_change_password,
        ),
        ("HardExpiry", input.hard_expiry),
        (
            "RequireLowercaseCharacters",
            input.require_lowercase_characters,
        ),
        ("RequireNumbers", input.require_numbers),
        ("RequireSymbols", input.require_symbols),
        (
            "RequireUppercaseCharacters",
            input.require_uppercase_characters,
        ),
    ];
    let enabled = flags.into_iter().filter(|(_, value)| *value == Some(true));
    Ok(call.tx.set_password_policy(Some(PasswordPolicy {
        length_min: input
            .minimum_password_length
            .unwrap_or(PASSWORD_CHARS_DEFAULT),
        flags: enabled.map(|(name, _)| name.to_owned()).collect(),
        days_max: input.max_password_age,
        not_again: input.password_reuse_prevention,
    }))?)
}

pub(super) fn get_password_policy(call: &Call) -> Result<shapes::GetAccountPasswordPolicyResponse> {
    let policy = call.tx.password_policy()?;
    let flag = |name: &str| Some(policy.flags.contains(name));
    let password_policy = shapes::PasswordPolicy {
        allow_users_to_change_password: flag("AllowUsersToChangePassword"),
        hard_expiry: flag("HardExpiry"),
        require_lowercase_characters: flag("RequireLowercaseCharacters"),
        require_numbers: flag("RequireNumbers"),
        require_symbols: flag("RequireSymbols"),
        require_uppercase_characters: flag("RequireUppercaseCharacters"),
        minimum_password_length: Some(policy.length_min),
        expire_passwords: Some(policy.days_max.is_some()),
        max_password_age: policy.days_max,
        password_reuse_prevention: policy.not_again,
    };
    Ok(shapes::GetAccountPasswordPolicyResponse { password_policy })
}
