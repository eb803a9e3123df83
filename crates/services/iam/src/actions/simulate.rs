//! The policy simulator: evaluates a principal's policies, and those in the request, against hypothetical requests.
//!
//! Source: `SimulatePrincipalPolicy` in the IAM API reference, and recorded responses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use levada_host::auth::access::context_of_principal;
use levada_host::{Failure, Host};
use levada_identity::{HeldPolicy, Principal};
use levada_policy::iam::{self, Policy};

use crate::call::{Call, Result, split_principal};
use crate::shapes::{
    self, ErrorKind, PolicyEvaluationDecisionType as Decision, PolicySourceType,
    SimulateCustomPolicyRequest as Input,
};

/// AWS's default for `MaxItems`.
const PAGE_ITEMS_DEFAULT: u32 = 100;
/// A page ends early at this total [`Policy::cost`], because it is computed without yielding.
const PAGE_COST_MAX: usize = 50_000_000;
/// A page also ends once its results may be this large, at about [`RESULT_ITEM_BYTES`] for each statement or key that they
/// list.
const PAGE_BYTES_MAX: usize = 4 * 1024 * 1024;
const RESULT_ITEM_BYTES: usize = 512;
/// The total length of the policies in a request.
const DOCUMENTS_CHARS_MAX: usize = 65_536;

/// A policy, with the id and type under which results cite it.
struct Source {
    id: String,
    kind: PolicySourceType,
    document: String,
    policy: Arc<Policy>,
}

impl From<HeldPolicy> for Source {
    fn from(stored: HeldPolicy) -> Self {
        Self {
            id: stored.name().to_owned(),
            kind: PolicySourceType::IamPolicy,
            document: stored.document,
            policy: stored.policy,
        }
    }
}

impl Source {
    fn parse(id: String, kind: PolicySourceType, document: &str) -> Result<Self> {
        let policy = match kind {
            PolicySourceType::IamPolicy => Policy::parse_identity(document),
            PolicySourceType::ResourcePolicy => Policy::parse(document),
        };
        Ok(Self {
            policy: Arc::new(policy.map_err(|error| invalid(format!("{id}: {error}")))?),
            id,
            kind,
            document: document.to_owned(),
        })
    }

    fn parse_list(member: &str, documents: &[String]) -> Result<Vec<Self>> {
        let parse = |(number, document): (usize, &String)| {
            let id = format!("{member}.{number}");
            Self::parse(id, PolicySourceType::IamPolicy, document)
        };
        (1..).zip(documents).map(parse).collect()
    }
}

/// The policies and condition keys that all simulated requests share.
struct Simulation {
    principal: Option<Principal>,
    identity: Vec<Source>,
    boundary: Option<Source>,
    resource: Option<Source>,
    context: iam::Context,
}

pub(super) fn context_keys(
    call: &Call,
    principal: Option<&str>,
    input: &Input,
) -> Result<shapes::GetContextKeysForPolicyResponse> {
    let context_key_names = Some(Simulation::new(call, principal, input)?.missing_keys());
    Ok(shapes::GetContextKeysForPolicyResponse { context_key_names })
}

/// Evaluates a page of the product of actions and resources.
pub(super) fn run(
    call: &Call,
    principal: Option<&str>,
    input: &Input,
) -> Result<shapes::SimulatePolicyResponse> {
    let mut simulation = Simulation::new(call, principal, input)?;
    simulation.context.insert_now(call.tx.now_ms());
    for entry in input.context_entries.iter().flatten() {
        let key = entry.context_key_name.as_deref().unwrap_or_default();
        let values = entry.context_key_values.clone().unwrap_or_default();
        simulation.context.set(key, values);
    }
    let any_resource = ["*".to_owned()];
    let resources = match input.resource_arns.as_deref() {
        None | Some([]) => &any_resource,
        Some(resources) => resources,
    };
    let total = input.action_names.len() * resources.len();
    let start = input.marker.as_deref().map_or(Ok(0), str::parse::<usize>);
    let start = start.map_err(|_| invalid("Marker must come from an earlier response."))?;

    let missing = simulation.missing_keys();
    for key in missing
        .iter()
        .filter(|key| is_of_other_aws_service(call.host, key))
    {
        simulation.context.insert_empty(key);
    }
    let policies = || simulation.sources().map(|source| &*source.policy);
    let members = policies().map(Policy::statement_count).sum::<usize>() + missing.len();
    let result_bytes = members * RESULT_ITEM_BYTES + missing.iter().map(String::len).sum::<usize>();

    let (account, names) = match (&input.caller_arn, &simulation.principal) {
        (Some(arn), _) => (
            split_principal(arn, call.caller.account).0,
            vec![arn.clone()],
        ),
        (None, Some(principal)) => {
            let partition = call.partition();
            let names = vec![principal.arn(partition), principal.principal_arn(partition)];
            (principal.account, names)
        }
        (None, None) => (call.caller.account, Vec::new()),
    };
    let owner = input.resource_owner.as_ref();
    let is_foreign = owner.is_some_and(|arn| split_principal(arn, account).0 != account);
    let caller = iam::Caller::Aws {
        account: &account.to_string(),
        names: &names.iter().map(String::as_str).collect::<Vec<_>>(),
    };

    let (mut results, mut page_cost) = (Vec::new(), 0);
    for index in (start..total).take(input.max_items.unwrap_or(PAGE_ITEMS_DEFAULT) as usize) {
        let request = iam::Request {
            caller,
            action: &input.action_names[index / resources.len()],
            resource: &resources[index % resources.len()],
            context: &simulation.context,
        };
        let costs = policies().map(|policy| policy.cost(&request));
        let cost = costs.fold(0, usize::saturating_add);
        if cost > iam::EVALUATION_COST_MAX {
            let message = "The policies and context values are too large to evaluate together. Shorten either.";
            return Err(invalid(message));
        }
        results.push(simulation.evaluate(&request, is_foreign, &missing));
        page_cost += cost;
        if page_cost >= PAGE_COST_MAX || results.len() * result_bytes >= PAGE_BYTES_MAX {
            break;
        }
    }
    let end = start + results.len();
    Ok(shapes::SimulatePolicyResponse {
        evaluation_results: Some(results),
        is_truncated: Some(end < total),
        marker: (end < total).then(|| end.to_string()),
    })
}

/// Whether a key belongs to a service that Levada lacks. A simulation treats it as absent, because no real request can differ.
fn is_of_other_aws_service(host: &Host, key: &str) -> bool {
    let prefix = key.split(':').next().unwrap_or_default();
    !prefix.contains('.')
        && !host.services().any(|service| {
            service.api().signing_name.eq_ignore_ascii_case(prefix)
                || service
                    .condition_keys()
                    .iter()
                    .any(|own| own.shares_service(key))
        })
}

impl Simulation {
    fn new(call: &Call, principal: Option<&str>, input: &Input) -> Result<Self> {
        let boundaries = input.permissions_boundary_policy_input_list.as_deref();
        let (policies, boundaries) = (&input.policy_input_list, boundaries.unwrap_or_default());
        let resource = input.resource_policy.as_ref();
        let documents = policies.iter().chain(boundaries).chain(resource);
        if documents.map(String::len).sum::<usize>() > DOCUMENTS_CHARS_MAX {
            return Err(invalid(format!(
                "The policies may have at most {DOCUMENTS_CHARS_MAX} characters in total."
            )));
        }
        let (principal, stored) = match principal {
            Some(arn) => stored_policies(call, arn)?,
            None => (None, Vec::new()),
        };
        let (stored_boundary, stored): (Vec<_>, Vec<_>) =
            stored.into_iter().partition(|policy| policy.is_boundary);
        let mut identity: Vec<_> = stored.into_iter().map(Source::from).collect();
        identity.extend(Source::parse_list("PolicyInputList", policies)?);
        let mut boundaries = Source::parse_list("PermissionsBoundaryPolicyInputList", boundaries)?;
        boundaries.extend(stored_boundary.into_iter().map(Source::from));
        let resource = resource.map(|document| {
            let id = "ResourcePolicy".to_owned();
            Source::parse(id, PolicySourceType::ResourcePolicy, document)
        });
        Ok(Self {
            context: match &principal {
                Some(principal) => context_of_principal(principal, call.partition()),
                None => iam::Context::new(),
            }
            .declaring(call.host.access.declared_keys()),
            principal,
            identity,
            boundary: boundaries.into_iter().next(),
            resource: resource.transpose()?,
        })
    }

    fn sources(&self) -> impl Iterator<Item = &Source> {
        self.identity
            .iter()
            .chain(&self.boundary)
            .chain(&self.resource)
    }

    /// The condition keys that the policies use and the context lacks.
    fn missing_keys(&self) -> Vec<String> {
        let keys = self
            .sources()
            .flat_map(|source| source.policy.context_keys());
        let missing: BTreeSet<&str> = keys.filter(|key| !self.context.has(key)).collect();
        missing.into_iter().map(str::to_owned).collect()
    }

    fn evaluate(
        &self,
        request: &iam::Request<'_>,
        is_foreign: bool,
        missing: &[String],
    ) -> shapes::EvaluationResult {
        let identity = self.identity.iter().map(|source| source.policy.clone());
        let policies = iam::Policies {
            is_root: self.principal.as_ref().is_some_and(Principal::is_root),
            is_foreign,
            identity: &identity.collect::<Vec<_>>(),
            boundary: self.boundary.as_ref().map(|source| &*source.policy),
            session: None,
            resource: self.resource.as_ref().map(|source| &*source.policy),
        };
        let (decision, matched) = match policies.authorize(request) {
            Ok(()) => (Decision::Allowed, self.matched_statements(request, false)),
            Err(denial) if denial.is_explicit => (
                Decision::ExplicitDeny,
                self.matched_statements(request, true),
            ),
            Err(_) => (Decision::ImplicitDeny, Vec::new()),
        };
        let boundary_detail = policies.boundary.map(|boundary| {
            let is_allowed = boundary.evaluate(request).outcome == iam::Outcome::Allow;
            shapes::PermissionsBoundaryDecisionDetail {
                allowed_by_permissions_boundary: Some(is_allowed),
            }
        });
        shapes::EvaluationResult {
            eval_action_name: request.action.to_owned(),
            eval_resource_name: Some(request.resource.to_owned()),
            eval_decision: decision,
            matched_statements: Some(matched.clone()),
            missing_context_values: Some(missing.to_vec()),
            organizations_decision_detail: Some(shapes::OrganizationsDecisionDetail {
                allowed_by_organizations: Some(true),
            }),
            permissions_boundary_decision_detail: boundary_detail.clone(),
            eval_decision_details: Some(BTreeMap::new()),
            resource_specific_results: Some(vec![shapes::ResourceSpecificResult {
                eval_resource_name: request.resource.to_owned(),
                eval_resource_decision: decision,
                matched_statements: Some(matched),
                missing_context_values: Some(missing.to_vec()),
                permissions_boundary_decision_detail: boundary_detail,
            }]),
        }
    }

    /// The Deny statements, or the Allow statements, that match the request.
    fn matched_statements(
        &self,
        request: &iam::Request<'_>,
        denies: bool,
    ) -> Vec<shapes::Statement> {
        let matches = |statement: &iam::StatementResult| {
            statement.mismatch.is_none() && statement.denies == denies
        };
        let position = |at: iam::TextPosition| shapes::Position {
            line: Some(at.line.into()),
            column: Some(at.column.into()),
        };
        let mut matched = Vec::new();
        for source in self.sources() {
            let statements = source.policy.evaluate(request).considered;
            if !statements.iter().any(matches) {
                continue;
            }
            let spans = iam::statement_positions(&source.document);
            for (statement, (start, end)) in statements.iter().zip(spans) {
                matched.extend(matches(statement).then(|| shapes::Statement {
                    source_policy_id: Some(source.id.clone()),
                    source_policy_type: Some(source.kind),
                    start_position: Some(position(start)),
                    end_position: Some(position(end)),
                }));
            }
        }
        matched
    }
}

/// The policies of a user, role or group. A group is not a principal.
fn stored_policies(call: &Call, arn: &str) -> Result<(Option<Principal>, Vec<HeldPolicy>)> {
    let (account, name) = split_principal(arn, call.caller.account);
    if account != call.caller.account {
        let message = format!("The entity {arn} cannot be found.");
        return Err(ErrorKind::NoSuchEntity.error(message).into());
    }
    if name.starts_with("group/") {
        let group = name.rsplit('/').next().unwrap_or_default();
        return Ok((None, call.tx.policies_of_group(group)?));
    }
    let entity = call.tx.principal_policies(name)?;
    Ok((Some(entity.principal), entity.policies))
}

fn invalid(message: impl Into<String>) -> Failure {
    ErrorKind::InvalidInput.error(message.into()).into()
}
