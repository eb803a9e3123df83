//! Lists resources and tags across services, ordered by resource type and then by name.

use std::collections::BTreeSet;

use levada_host::tags::Tags;
use levada_host::{Caller, Failure, Host, Service, pagination};

use crate::shapes::{
    ErrorKind, GetResourcesInput, GetResourcesOutput, ResourceTagMapping, Tag, TagFilter,
};

const RESOURCES_PER_PAGE_DEFAULT: u32 = 50;
/// Keys or values per page.
const STRINGS_PER_PAGE: usize = 1_000;
/// Resources to read from a service at a time.
const RESOURCES_PER_READ: usize = 1_000;

/// A position in a scan. As a token it is `SERVICE/AFTER`.
#[derive(Default)]
struct Cursor {
    /// An index into the sorted resource types.
    service: usize,
    after: Option<String>,
}

impl Cursor {
    fn parse(token: &str) -> Option<Self> {
        let (service, after) = token.split_once('/')?;
        Some(Self {
            service: service.parse().ok()?,
            after: (!after.is_empty()).then(|| after.to_owned()),
        })
    }

    fn into_token(self) -> String {
        format!("{}/{}", self.service, self.after.unwrap_or_default())
    }
}

/// Visits resources until `visit` returns false, and returns the cursor that resumes at that resource.
///
/// A type filter is a service (`sqs`) or a resource type (`sqs:queue`).
async fn scan(
    host: &Host,
    caller: &Caller,
    type_filters: &[String],
    mut start: Cursor,
    mut visit: impl FnMut(String, Tags) -> bool,
) -> Result<Option<Cursor>, Failure> {
    host.broker().catch_up_catalog().await?;
    let mut services: Vec<_> = host.services().filter_map(Service::taggable).collect();
    services.sort_unstable_by_key(|service| service.resource_type());
    for (service, taggable) in services.into_iter().enumerate().skip(start.service) {
        let (kind, mut after) = (taggable.resource_type(), start.after.take());
        let selects = |filter: &String| filter == kind || kind.split(':').next() == Some(filter);
        let selects_all = type_filters.is_empty() || type_filters.iter().any(selects);
        // A service with several resource types reports `SERVICE:*`, and its ARNs contain the type.
        let types: Vec<_> = type_filters
            .iter()
            .filter_map(|filter| filter.strip_prefix(kind.strip_suffix('*')?))
            .collect();
        let mut has_more = selects_all || !types.is_empty();
        while has_more {
            let batch = taggable
                .list(host, caller, after.as_deref(), RESOURCES_PER_READ)
                .await?;
            has_more = batch.len() >= RESOURCES_PER_READ;
            for resource in batch {
                let resource_type = resource.arn.split([':', '/']).nth(5).unwrap_or_default();
                let is_selected = selects_all || types.contains(&resource_type);
                if is_selected && !visit(resource.arn, resource.tags) {
                    return Ok(Some(Cursor { service, after }));
                }
                after = Some(resource.name);
            }
        }
    }
    Ok(None)
}

pub(super) async fn resources(
    host: &Host,
    caller: &Caller,
    input: GetResourcesInput,
) -> Result<GetResourcesOutput, Failure> {
    let start = match input.pagination_token.as_deref() {
        None | Some("") => Cursor::default(),
        Some(token) => Cursor::parse(token)
            .ok_or_else(|| ErrorKind::InvalidParameter.error("Invalid pagination token."))?,
    };
    let max = input
        .resources_per_page
        .unwrap_or(RESOURCES_PER_PAGE_DEFAULT) as usize;
    let (arns, filters) = (
        input.resource_arn_list,
        input.tag_filters.unwrap_or_default(),
    );
    let mut page = Vec::new();
    let visit = |arn, tags: Tags| {
        // As at AWS, resources without tags are not listed.
        if !tags.is_empty()
            && arns.as_ref().is_none_or(|arns| arns.contains(&arn))
            && filters.iter().all(|filter| matches(filter, &tags))
        {
            if page.len() == max {
                return false;
            }
            let tags = tags.into_iter().map(|(key, value)| Tag { key, value });
            page.push(ResourceTagMapping {
                resource_arn: Some(arn),
                tags: Some(tags.collect()),
            });
        }
        true
    };
    let types = input.resource_type_filters.unwrap_or_default();
    let next = scan(host, caller, &types, start, visit).await?;
    Ok(GetResourcesOutput {
        pagination_token: Some(next.map(Cursor::into_token).unwrap_or_default()),
        resource_tag_mapping_list: Some(page),
    })
}

/// A filter without values matches any value of its key.
fn matches(filter: &TagFilter, tags: &Tags) -> bool {
    let values = filter.values.as_deref().unwrap_or_default();
    let value = filter.key.as_ref().and_then(|key| tags.get(key));
    value.is_some_and(|value| values.is_empty() || values.contains(value))
}

/// A sorted page of the distinct strings that `select` takes from resources' tags, and the next token.
pub(super) async fn distinct_strings(
    host: &Host,
    caller: &Caller,
    token: Option<String>,
    select: impl Fn(Tags) -> Vec<String>,
) -> Result<(Vec<String>, String), Failure> {
    let after = token.filter(|token| !token.is_empty());
    let mut found = BTreeSet::new();
    let visit = |_, tags| {
        found.extend(
            select(tags)
                .into_iter()
                .filter(|text| Some(text) > after.as_ref()),
        );
        true
    };
    scan(host, caller, &[], Cursor::default(), visit).await?;
    let (page, token) = pagination::take(found, STRINGS_PER_PAGE, String::clone);
    Ok((page, token.unwrap_or_default()))
}
