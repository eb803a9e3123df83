//! Creates, updates and deletes parameters.

use levada_broker::Document as _;
use levada_host::Failure;
use levada_host::expressions::{Budget, Regex};
use levada_wire::AwsError;

use super::call::{Call, not_found};
use super::tags;
use crate::limits::{
    ADVANCED_VALUE_BYTES_MAX, NAME_LEVELS_MAX, PARAMETERS_MAX, STANDARD_VALUE_BYTES_MAX,
    VERSIONS_MAX,
};
use crate::model::{self, DATA_TYPE, ParameterRow, Version, relative_name};
use crate::shapes::{self, ErrorKind, ParameterTier, ParameterType, PutParameterRequest};

pub(super) async fn put(
    call: Call<'_>,
    input: &PutParameterRequest,
) -> Result<shapes::PutParameterResult, Failure> {
    let (Call { host, caller, .. }, name) = (call, input.name.trim());
    let overwrites = input.overwrite.unwrap_or(false);
    let stored = call.authorize(name, &[("ssm:Overwrite", &overwrites.to_string())])?;
    host.access
        .permit_tag_on_create(caller, "ssm:AddTagsToResource", &model::arn(caller, name))?;
    validate(name, input)?;
    host.quotas
        .admit_write("ssm", caller, caller.account, input.value.len())
        .await?;
    let pattern = input
        .allowed_pattern
        .clone()
        .or_else(|| stored?.allowed_pattern)
        .filter(|text| !text.is_empty());
    let check = |budget: &Budget| check_pattern(pattern.as_deref(), &input.value, budget);
    let verdict = host.expressions.evaluate(caller.account, check).await?;
    let verdict =
        verdict.map_err(|error| ErrorKind::InvalidAllowedPattern.error(error.to_string()))?;
    let row = call.update_row(name, &|row| {
        let mut row = match row {
            Some(row) if overwrites => row,
            Some(_) => return Err(ErrorKind::ParameterAlreadyExists.error(
                "The parameter already exists. To overwrite this value, set the overwrite option in the request to true.",
            )),
            None => new_row(call, name, input)?,
        };
        row.modified_by = caller.arn();
        add_version(&mut row, input, host.now_ms())?;
        if row.allowed_pattern != pattern {
            // A concurrent request has changed the pattern, so the client must retry.
            return Err(AwsError::throttling());
        }
        verdict.clone()?;
        Ok(Some(row))
    }).await?.unwrap_or_default();
    Ok(shapes::PutParameterResult {
        version: row.versions.last().map(|version| version.number),
        tier: Some(row.tier),
    })
}

fn check_pattern(pattern: Option<&str>, value: &str, budget: &Budget) -> Result<(), AwsError> {
    let Some(pattern) = pattern else {
        return Ok(());
    };
    match Regex::anchored(pattern, budget) {
        Ok(regex) if regex.is_match(value, budget) => Ok(()),
        Ok(_) => Err(ErrorKind::ParameterPatternMismatch.error(format!(
            "The value does not match the AllowedPattern {pattern}."
        ))),
        Err(error) => Err(ErrorKind::InvalidAllowedPattern.error(error.to_string())),
    }
}

fn validate(name: &str, input: &PutParameterRequest) -> Result<(), AwsError> {
    let levels: Vec<_> = relative_name(name).split('/').collect();
    if levels.len() > NAME_LEVELS_MAX {
        return Err(ErrorKind::HierarchyLevelLimitExceeded.error(format!(
            "A parameter name can have at most {NAME_LEVELS_MAX} levels."
        )));
    }
    if input.r#type == Some(ParameterType::SecureString) {
        return Err(ErrorKind::UnsupportedParameterType.error(
            "SecureString is not supported. Levada stores only String and StringList parameters.",
        ));
    }
    let is_valid = |level: &&str| {
        !level.is_empty()
            && level
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte))
    };
    let problem = if !levels.iter().all(is_valid) {
        "Each level of a parameter name must consist of letters, numbers and the symbols .-_"
    } else if levels.len() > 1 && !name.starts_with('/') {
        "Parameter name must be a fully qualified name."
    } else if input
        .data_type
        .as_deref()
        .is_some_and(|name| !name.is_empty() && name != DATA_TYPE)
    {
        "The only supported DataType is text."
    } else if input.overwrite == Some(true)
        && input.tags.as_ref().is_some_and(|tags| !tags.is_empty())
    {
        "Tags and Overwrite cannot be used together. Use AddTagsToResource to tag an existing parameter."
    } else {
        return Ok(());
    };
    Err(ErrorKind::Validation.error(problem))
}

fn new_row(
    call: Call<'_>,
    name: &str,
    input: &PutParameterRequest,
) -> Result<ParameterRow, AwsError> {
    let existing = call.host.broker().catalog().values(
        ParameterRow::KIND,
        &model::row_name(call.caller, ""),
        None,
        PARAMETERS_MAX,
    );
    if existing.len() >= PARAMETERS_MAX {
        return Err(ErrorKind::ParameterLimitExceeded.error(format!(
            "An account can have at most {PARAMETERS_MAX} parameters in a region."
        )));
    }
    if input.r#type.is_none() {
        return Err(ErrorKind::Validation
            .error("A parameter type is required when you create a parameter."));
    }
    let mut row = ParameterRow {
        name: name.to_owned(),
        ..ParameterRow::default()
    };
    tags::extend(&mut row.tags, input.tags.as_deref().unwrap_or_default())?;
    Ok(row)
}

/// Settings that the request omits retain their values.
fn add_version(
    row: &mut ParameterRow,
    input: &PutParameterRequest,
    now_ms: u64,
) -> Result<(), AwsError> {
    row.kind = input.r#type.unwrap_or(row.kind);
    for (stored, new) in [
        (&mut row.description, &input.description),
        (&mut row.allowed_pattern, &input.allowed_pattern),
    ] {
        *stored = new
            .clone()
            .or(stored.take())
            .filter(|text| !text.is_empty());
    }
    row.tier = match input.tier {
        Some(ParameterTier::IntelligentTiering) if input.value.len() > STANDARD_VALUE_BYTES_MAX => {
            ParameterTier::Advanced
        }
        Some(ParameterTier::IntelligentTiering) | None => row.tier,
        Some(tier) => tier,
    };
    let bytes_max = if row.tier == ParameterTier::Advanced {
        ADVANCED_VALUE_BYTES_MAX
    } else {
        STANDARD_VALUE_BYTES_MAX
    };
    if !(1..=bytes_max).contains(&input.value.len()) {
        return Err(ErrorKind::Validation.error(format!(
            "A value in the {} tier must have 1 to {bytes_max} bytes.",
            row.tier
        )));
    }
    let number = row.versions.last().map_or(1, |version| version.number + 1);
    row.versions.push(Version {
        number,
        value: input.value.clone(),
        created_ms: now_ms,
    });
    if row.versions.len() > VERSIONS_MAX {
        row.versions.remove(0);
    }
    Ok(())
}

pub(super) async fn delete(
    call: Call<'_>,
    input: &shapes::DeleteParameterRequest,
) -> Result<shapes::DeleteParameterResult, Failure> {
    let name = call.name(&input.name);
    call.authorize(name, &[])?.ok_or_else(|| not_found(name))?;
    call.update_row(name, &|_| Ok(None)).await?;
    Ok(Default::default())
}

pub(super) async fn delete_many(
    call: Call<'_>,
    input: &shapes::DeleteParametersRequest,
) -> Result<shapes::DeleteParametersResult, Failure> {
    let (mut found, mut missing) = (Vec::new(), Vec::new());
    for name in &input.names {
        match call.authorize(call.name(name), &[])? {
            Some(_) => found.push(name.clone()),
            None => missing.push(name.clone()),
        }
    }
    for name in &found {
        call.update_row(call.name(name), &|_| Ok(None)).await?;
    }
    Ok(shapes::DeleteParametersResult {
        deleted_parameters: Some(found),
        invalid_parameters: Some(missing),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "tests run without a node")]
    fn allowed_pattern_can_repeat_a_word_class() {
        for (value, is_allowed) in [("order-1", true), ("order 1", false)] {
            let result = check_pattern(Some(r"[\w-]{1,256}"), value, &Budget::unlimited());
            assert_eq!(result.is_ok(), is_allowed, "{value}");
        }
    }
}
