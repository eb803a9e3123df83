//! Reads and lists parameters.

use std::collections::BTreeSet;

use levada_types::Timestamp;
use levada_wire::AwsError;

use super::call::{Call, not_found};
use crate::model::{self, DATA_TYPE, ParameterRow, Version, relative_name};
use crate::shapes::{self, ErrorKind, Parameter, ParameterStringFilter};

const PAGE_ITEMS_DEFAULT: u32 = 10;

/// Looks up `NAME` or `NAME:VERSION`. The outer error is a denial, and the inner one a missing parameter.
fn find(call: Call<'_>, reference: &str) -> Result<Result<Parameter, AwsError>, AwsError> {
    let reference = call.name(reference);
    let (name, selector) = reference
        .rsplit_once(':')
        .map_or((reference, None), |(name, selector)| (name, Some(selector)));
    let Some(row) = call.authorize(name, &[])? else {
        return Ok(Err(not_found(reference)));
    };
    let version = row
        .versions
        .iter()
        .rfind(|version| selector.is_none_or(|text| text.parse() == Ok(version.number)));
    let found = version.map(|version| Parameter {
        selector: selector.map(|text| format!(":{text}")),
        ..parameter(call, &row, version)
    });
    Ok(found.ok_or_else(|| {
        ErrorKind::ParameterVersionNotFound
            .error(format!("Parameter version {reference} not found."))
    }))
}

fn parameter(call: Call<'_>, row: &ParameterRow, version: &Version) -> Parameter {
    Parameter {
        name: Some(row.name.clone()),
        r#type: Some(row.kind),
        value: Some(version.value.clone()),
        version: Some(version.number),
        selector: None,
        last_modified_date: Some(Timestamp::from_millis(version.created_ms)),
        arn: Some(model::arn(call.caller, &row.name)),
        data_type: Some(DATA_TYPE.to_owned()),
    }
}

pub(super) fn get(
    call: Call<'_>,
    input: &shapes::GetParameterRequest,
) -> Result<shapes::GetParameterResult, AwsError> {
    Ok(shapes::GetParameterResult {
        parameter: Some(find(call, &input.name)??),
    })
}

pub(super) fn get_many(
    call: Call<'_>,
    input: &shapes::GetParametersRequest,
) -> Result<shapes::GetParametersResult, AwsError> {
    let (mut found, mut missing) = (Vec::new(), Vec::new());
    for name in BTreeSet::from_iter(&input.names) {
        match find(call, name)? {
            Ok(parameter) => found.push(parameter),
            Err(_) => missing.push(name.clone()),
        }
    }
    Ok(shapes::GetParametersResult {
        parameters: Some(found),
        invalid_parameters: Some(missing),
    })
}

pub(super) fn get_by_path(
    call: Call<'_>,
    input: &shapes::GetParametersByPathRequest,
) -> Result<shapes::GetParametersByPathResult, AwsError> {
    let is_recursive = input.recursive.unwrap_or(false);
    call.authorize(&input.path, &[("ssm:Recursive", &is_recursive.to_string())])?;
    if !input.path.starts_with('/') {
        return Err(ErrorKind::Validation.error("The path must begin with a forward slash."));
    }
    let mut filters = input.parameter_filters.clone().unwrap_or_default();
    filters.push(ParameterStringFilter {
        key: "Path".to_owned(),
        option: is_recursive.then(|| "Recursive".to_owned()),
        values: Some(vec![input.path.clone()]),
    });
    let (rows, next_token) = page(
        call,
        &filters,
        input.next_token.as_deref(),
        input.max_results,
    )?;
    let parameters = rows
        .iter()
        .filter_map(|row| Some(parameter(call, row, row.versions.last()?)));
    Ok(shapes::GetParametersByPathResult {
        parameters: Some(parameters.collect()),
        next_token,
    })
}

pub(super) fn describe(
    call: Call<'_>,
    input: &shapes::DescribeParametersRequest,
) -> Result<shapes::DescribeParametersResult, AwsError> {
    call.host
        .access
        .permit_account(call.caller, "ssm:DescribeParameters")?;
    let filters = input.parameter_filters.as_deref().unwrap_or_default();
    let (rows, next_token) = page(
        call,
        filters,
        input.next_token.as_deref(),
        input.max_results,
    )?;
    let parameters = rows.into_iter().map(|row| shapes::ParameterMetadata {
        arn: Some(model::arn(call.caller, &row.name)),
        name: Some(row.name),
        r#type: Some(row.kind),
        last_modified_date: row
            .versions
            .last()
            .map(|version| Timestamp::from_millis(version.created_ms)),
        last_modified_user: Some(row.modified_by),
        description: row.description,
        allowed_pattern: row.allowed_pattern,
        version: row.versions.last().map(|version| version.number),
        tier: Some(row.tier),
        data_type: Some(DATA_TYPE.to_owned()),
    });
    Ok(shapes::DescribeParametersResult {
        parameters: Some(parameters.collect()),
        next_token,
    })
}

/// One page of the matching parameters, and the next token.
fn page(
    call: Call<'_>,
    filters: &[ParameterStringFilter],
    token: Option<&str>,
    limit: Option<u32>,
) -> Result<(Vec<ParameterRow>, Option<String>), AwsError> {
    let mut keys = BTreeSet::new();
    for filter in filters {
        if !keys.insert(&filter.key) {
            return Err(ErrorKind::InvalidFilterKey.error(format!(
                "The filter key {} can be specified only once.",
                filter.key
            )));
        }
        match (filter.key == "Path", filter.option.as_deref()) {
            (_, None)
            | (true, Some("OneLevel" | "Recursive"))
            | (false, Some("Equals" | "BeginsWith" | "Contains")) => {}
            (_, Some(option)) => {
                return Err(ErrorKind::InvalidFilterOption.error(format!(
                    "The option {option} is not valid for {}.",
                    filter.key
                )));
            }
        }
    }
    let mut rows = model::list(call.host.broker(), call.caller, token).filter(|row| {
        row.as_ref()
            .ok()
            .is_none_or(|row| filters.iter().all(|filter| matches(filter, row)))
    });
    let page: Vec<_> = rows
        .by_ref()
        .take(limit.unwrap_or(PAGE_ITEMS_DEFAULT) as usize)
        .collect::<Result<_, _>>()?;
    let next_token = rows.next().and(page.last()).map(|row| row.name.clone());
    Ok((page, next_token))
}

fn matches(filter: &ParameterStringFilter, row: &ParameterRow) -> bool {
    let (key, option) = (filter.key.as_str(), filter.option.as_deref());
    let actual = match key {
        "Name" | "Path" => row.name.as_str(),
        "Type" => row.kind.name(),
        "Tier" => row.tier.name(),
        "DataType" => DATA_TYPE,
        _ => match key.strip_prefix("tag:").and_then(|tag| row.tags.get(tag)) {
            Some(value) => value,
            None => return false,
        },
    };
    let is_match = |pattern: &String| match (key, option) {
        ("Path", _) => {
            let directory = format!("{}/", pattern.trim_end_matches('/'));
            let rest = relative_name(actual).strip_prefix(relative_name(&directory));
            rest.is_some_and(|rest| option == Some("Recursive") || !rest.contains('/'))
        }
        (_, Some("Contains")) => actual.contains(pattern.as_str()),
        (_, Some("BeginsWith")) => relative_name(actual).starts_with(relative_name(pattern)),
        _ => relative_name(actual) == relative_name(pattern),
    };
    filter
        .values
        .as_ref()
        .is_none_or(|values| values.iter().any(is_match))
}
