//! Authorizes an action, and the roles, sources and destinations that its request names.

use levada_broker::{Queue, Stream};
use levada_host::auth::access::{AccessRequest, denial};
use levada_host::auth::resource::Arn;
use levada_host::table_streams::TableStream;
use levada_host::{Caller, Failure, Host};
use levada_wire::AwsError;
use levada_wire::lambda::LATEST;

use crate::error::invalid;
use crate::model::function::Function;
use crate::model::name::ResourceKey;
use crate::model::policy::URL_AUTH_TYPE_KEY;
use crate::shapes::{Action, DestinationConfig, FunctionSettings, FunctionUrlAuthType, Request};
use crate::{bucket_destination, destination};

/// Whether the action affects only the named version or alias, so that permission on its ARN suffices.
fn is_scoped_to(action: Action, qualifier: &str) -> bool {
    match action {
        Action::Invoke | Action::InvokeAsync => true,
        Action::AddPermission
        | Action::RemovePermission
        | Action::GetPolicy
        | Action::GetFunction
        | Action::GetFunctionCode
        | Action::GetFunctionConfiguration
        | Action::DeleteFunction
        | Action::CreateFunctionUrlConfig
        | Action::GetFunctionUrlConfig
        | Action::UpdateFunctionUrlConfig
        | Action::DeleteFunctionUrlConfig
        | Action::PutFunctionEventInvokeConfig
        | Action::GetFunctionEventInvokeConfig
        | Action::UpdateFunctionEventInvokeConfig
        | Action::DeleteFunctionEventInvokeConfig
        | Action::PutProvisionedConcurrencyConfig
        | Action::GetProvisionedConcurrencyConfig
        | Action::DeleteProvisionedConcurrencyConfig
        | Action::PutRuntimeManagementConfig
        | Action::GetRuntimeManagementConfig => qualifier != LATEST,
        _ => false,
    }
}

/// Where the value of the condition key `lambda:FunctionUrlAuthType` comes from.
enum AuthTypeSource {
    Request(Option<FunctionUrlAuthType>),
    StatementId(String),
    StoredUrl,
}

/// Authorizes one caller's action.
pub(super) struct Authorizer<'a> {
    host: &'a Host,
    caller: &'a Caller,
    action: Action,
    auth_type: AuthTypeSource,
}

impl<'a> Authorizer<'a> {
    pub(super) const fn new(host: &'a Host, caller: &'a Caller, action: Action) -> Self {
        Self {
            host,
            caller,
            action,
            auth_type: AuthTypeSource::Request(None),
        }
    }

    pub(super) fn for_request(host: &'a Host, caller: &'a Caller, request: &Request) -> Self {
        let auth_type = match request {
            Request::AddPermission(input) => AuthTypeSource::Request(input.function_url_auth_type),
            Request::RemovePermission(input) => {
                AuthTypeSource::StatementId(input.statement_id.clone())
            }
            Request::CreateFunctionUrlConfig(input) => {
                AuthTypeSource::Request(Some(input.auth_type))
            }
            Request::UpdateFunctionUrlConfig(input) if input.auth_type.is_some() => {
                AuthTypeSource::Request(input.auth_type)
            }
            Request::GetFunctionUrlConfig(_)
            | Request::UpdateFunctionUrlConfig(_)
            | Request::DeleteFunctionUrlConfig(_)
            | Request::ListFunctionUrlConfigs(_) => AuthTypeSource::StoredUrl,
            _ => AuthTypeSource::Request(None),
        };
        Self {
            auth_type,
            ..Self::new(host, caller, request.action())
        }
    }

    /// The action's name in IAM policies.
    fn iam_action(&self) -> String {
        let name = match self.action {
            Action::Invoke => "InvokeFunction",
            Action::GetFunctionCode => "GetFunction",
            Action::GetLayerCode | Action::GetLayerVersionByArn => "GetLayerVersion",
            Action::GetHostedFunction | Action::GetHostedPackage | Action::PutFunctionLogs => {
                "ServeFunction"
            }
            other => other.name(),
        };
        format!("lambda:{name}")
    }

    const fn request<'r>(&self, action: &'r str, resource: &'r str) -> AccessRequest<'r> {
        AccessRequest {
            action,
            resource,
            owner: self.caller.account,
            keys: &[],
            tags: None,
        }
    }

    /// Authorizes the action on a resource other than a function, such as a layer.
    pub(super) fn resource(&self, arn: &str) -> Result<(), AwsError> {
        self.host
            .access
            .permit(self.caller, self.request(&self.iam_action(), arn))
    }

    /// Authorizes running uploaded code with the credentials of its role.
    pub(super) fn function_host(&self) -> Result<(), AwsError> {
        self.host
            .access
            .permit_account(self.caller, "lambda:HostFunctions")?;
        self.host.check_code_may_run()
    }

    /// Authorizes the tags of a new resource, if the request has any.
    pub(super) fn initial_tags(&self, arn: &str) -> Result<(), AwsError> {
        self.host
            .access
            .permit_tag_on_create(self.caller, "lambda:TagResource", arn)
    }

    /// Authorizes adding a layer version to a function.
    pub(super) fn layer(&self, arn: &str) -> Result<(), AwsError> {
        self.host.access.permit_dependent_action(
            self.caller,
            None,
            self.request("lambda:GetLayerVersion", arn),
        )
    }

    /// Authorizes the action on a function, or on its version or alias.
    pub(super) fn function(
        &self,
        key: &ResourceKey,
        qualifier: Option<&str>,
    ) -> Result<(), AwsError> {
        let (access, caller) = (&self.host.access, self.caller);
        let function = caller
            .depends_on_tags()
            .then(|| Function::find(self.host.broker(), key))
            .flatten();
        let auth_type =
            self.url_auth_type(function.as_ref(), qualifier.filter(|name| *name != LATEST));
        let condition = auth_type.map(|value| (URL_AUTH_TYPE_KEY, value));
        let unqualified = AccessRequest {
            action: &self.iam_action(),
            resource: &key.arn(),
            owner: caller.account,
            keys: condition.as_slice(),
            tags: function.as_ref().map(|function| &function.tags),
        };
        let Some(qualifier) = qualifier else {
            return access.permit(caller, unqualified);
        };
        let qualified = AccessRequest {
            resource: &format!("{}:{qualifier}", key.arn()),
            ..unqualified
        };
        if is_scoped_to(self.action, qualifier) {
            return access.permit(caller, qualified);
        }
        // Other actions need permission on the function, but a Deny on the qualified ARN still applies.
        if !caller.is_report_only()
            && let Err(denied) = access.check(caller, None, qualified)
            && denied.is_explicit
        {
            let message = denial(caller, qualified.action, qualified.resource, denied);
            return Err(AwsError::access_denied(message));
        }
        access.permit(caller, unqualified)
    }

    fn url_auth_type<'f>(
        &self,
        function: Option<&'f Function>,
        scope: Option<&str>,
    ) -> Option<&'f str> {
        match &self.auth_type {
            AuthTypeSource::Request(auth_type) => auth_type.map(FunctionUrlAuthType::name),
            AuthTypeSource::StatementId(id) => {
                function?.policy(scope).statement(id)?.url_auth_type()
            }
            AuthTypeSource::StoredUrl => Some(function?.url(scope)?.auth_type.name()),
        }
    }

    /// Authorizes the role and the dead-letter queue in a function's settings.
    pub(super) async fn settings(&self, settings: &FunctionSettings) -> Result<(), Failure> {
        let role = settings.role.as_deref().unwrap_or_default();
        self.host
            .on_behalf_of(self.caller)
            .pass_role(role, "lambda.amazonaws.com")?;
        self.destination(settings.dead_letter_arn()).await
    }

    pub(super) async fn destinations(
        &self,
        config: Option<&DestinationConfig>,
    ) -> Result<(), Failure> {
        self.destination(config.and_then(DestinationConfig::success_arn))
            .await?;
        let on_failure = config.and_then(DestinationConfig::failure_arn);
        match on_failure.and_then(bucket_destination::bucket_name) {
            Some(bucket) => bucket_destination::check(self.host, self.caller, bucket).await,
            None => self.destination(on_failure).await,
        }
    }

    /// Rejects a destination that the caller may not write to, or that cannot receive records.
    async fn destination(&self, arn: Option<&str>) -> Result<(), Failure> {
        let Some(arn) = arn else { return Ok(()) };
        if bucket_destination::bucket_name(arn).is_some() {
            return Err(invalid(format!(
                "The destination ARN {arn} is invalid: buckets are supported only as OnFailure destinations."
            )));
        }
        let is_invoke_config = matches!(
            self.action,
            Action::PutFunctionEventInvokeConfig | Action::UpdateFunctionEventInvokeConfig
        );
        if !is_invoke_config && matches!(destination::service_of(arn), "lambda" | "events") {
            return Err(invalid(format!(
                "The destination ARN {arn} is invalid: use a standard queue or a standard topic."
            )));
        }
        destination::check(self.host, self.caller, arn).await
    }

    /// Checks that the caller may consume a queue, because an event source mapping reads it on the caller's behalf.
    pub(super) fn source_queue(&self, queue: &Queue) -> Result<(), Failure> {
        let (host, caller) = (self.host, &self.caller.in_region(&queue.region));
        let policy = queue.attributes.get("Policy").map(String::as_str);
        let request = AccessRequest {
            owner: queue.account,
            tags: Some(&queue.tags),
            ..self.request("sqs:ReceiveMessage", &queue.arn)
        };
        host.access
            .check(caller, policy, request)
            .map_err(|_| source_denied("ReceiveMessage on SQS"))?;
        host.on_behalf_of(caller)
            .use_queue(queue, &["sqs:DeleteMessage"])
            .map_err(|_| source_denied("DeleteMessage on SQS"))?;
        host.ports
            .queues()?
            .check_key(host, caller, queue)
            .map_err(|error| invalid(error.message))
    }

    /// Like [`Self::source_queue`], for a table's stream. It has no policy, so only its own account can read it.
    pub(super) fn source_table(&self, stream: &Arn<'_>) -> Result<(), Failure> {
        let request = AccessRequest {
            owner: stream.account,
            ..self.request("dynamodb:GetRecords", stream.text)
        };
        self.host
            .access
            .check(&self.caller.in_region(&stream.region), None, request)
            .map_err(|_| source_denied("GetRecords on DynamoDB"))?;
        TableStream::find(self.host.broker(), stream).map_or(Ok(()), |table| {
            self.host
                .authorize_table_source_key(self.caller, &table.stream)
                .map_err(|error| invalid(error.message))
        })
    }

    /// Like [`Self::source_queue`], for a stream.
    pub(super) fn source_stream(&self, stream: &Stream, arn: &str) -> Result<(), Failure> {
        let (host, caller) = (self.host, &self.caller.in_region(&stream.region));
        let policy = Some(&*stream.row.policy).filter(|policy| !policy.is_empty());
        let request = AccessRequest {
            owner: stream.account,
            tags: Some(&stream.row.tags),
            ..self.request("kinesis:GetRecords", arn)
        };
        host.access
            .check(caller, policy, request)
            .map_err(|_| source_denied("GetRecords on Kinesis"))?;
        host.ports
            .streams()?
            .check_key(host, caller, stream)
            .map_err(|error| invalid(error.message))
    }
}

fn source_denied(operation: &str) -> Failure {
    invalid(format!(
        "The provided execution role does not have permissions to call {operation}"
    ))
}
