//! `AWS::Serverless::Connector`: the policy that lets one resource use another.

use serde_json::{Value, json};

use super::expansion::{Expansion, Source};
use super::fields::{
    Fields, allow, arn_of, invoke_permission, policy_document, reference, service_policy,
};

const BUCKET: &str = "AWS::S3::Bucket";
const BUS: &str = "AWS::Events::EventBus";
const FUNCTION: &str = "AWS::Lambda::Function";
const QUEUE: &str = "AWS::SQS::Queue";
const RULE: &str = "AWS::Events::Rule";
const TABLE: &str = "AWS::DynamoDB::Table";
const TOPIC: &str = "AWS::SNS::Topic";

/// Turns the `Connectors` attribute of each resource into connector resources.
pub(super) fn extract_embedded(out: &mut Expansion<'_>) {
    let embedded: Vec<_> = out
        .resources
        .iter_mut()
        .filter_map(|(id, resource)| {
            Some((id.clone(), resource.as_object_mut()?.remove("Connectors")?))
        })
        .collect();
    for (id, connectors) in embedded {
        let result = extract(out, &id, connectors);
        out.report(&id, result);
    }
}

fn extract(out: &mut Expansion<'_>, id: &str, connectors: Value) -> Result<(), String> {
    for (name, connector) in Fields::new(connectors, "Connectors")?.0 {
        let mut attributes = Fields::new(connector, &name)?;
        let mut properties = attributes.object("Properties")?;
        let source = properties.object("SourceReference")?.with("Id", id);
        out.add(
            &format!("{id}{name}"),
            "AWS::Serverless::Connector",
            attributes,
            properties.with("Source", source),
        );
    }
    Ok(())
}

/// A connector's source or destination.
struct Endpoint {
    kind: String,
    arn: Value,
    queue_url: Value,
    role_name: Option<Value>,
}

impl Endpoint {
    fn parse(out: &Expansion<'_>, value: Value) -> Result<Self, String> {
        let mut fields = Fields::new(value, "A source or destination")?;
        let (role_name, queue_url) = (fields.optional("RoleName"), fields.take("QueueUrl"));
        let endpoint = if let Value::String(id) = fields.take("Id") {
            let resource = out
                .resources
                .get(&id)
                .ok_or_else(|| format!("resource {id} does not exist"))?;
            let role = [
                "/Properties/Role/Fn::GetAtt",
                "/Properties/Targets/0/RoleArn/Fn::GetAtt",
            ]
            .into_iter()
            .find_map(|path| resource.pointer(path));
            let role_id =
                role.and_then(|role| role.get(0).unwrap_or(role).as_str()?.split('.').next());
            let kind = out.type_of(&id).to_owned();
            Self {
                arn: if kind == TOPIC {
                    reference(&id)
                } else {
                    arn_of(&id)
                },
                kind,
                queue_url: reference(&id),
                role_name: role_name.or_else(|| role_id.map(reference)),
            }
        } else {
            let kind = match fields.required("Type")?.as_str().unwrap_or_default() {
                "AWS::Serverless::Function" => FUNCTION.to_owned(),
                "AWS::Serverless::SimpleTable" => TABLE.to_owned(),
                other => other.to_owned(),
            };
            Self {
                kind,
                arn: fields.take("Arn"),
                queue_url,
                role_name,
            }
        };
        fields.finish().map(|()| endpoint)
    }

    /// The service of the endpoint's resource type, for example `sqs`.
    fn service(&self) -> String {
        self.kind
            .split("::")
            .nth(1)
            .unwrap_or_default()
            .to_ascii_lowercase()
    }
}

pub(super) fn expand(
    out: &mut Expansion<'_>,
    connector: &Source,
    mut properties: Fields,
) -> Result<(), String> {
    let source = Endpoint::parse(out, properties.required("Source")?)?;
    let (destinations, permissions) = (
        properties.list("Destination"),
        properties.list("Permissions"),
    );
    if destinations.is_empty() || !(1..=2).contains(&permissions.len()) {
        return Err(
            "a connector requires a Destination, and Permissions with Read, Write or both"
                .to_owned(),
        );
    }
    let is_numbered = destinations.len() > 1;
    for (index, destination) in destinations.into_iter().enumerate() {
        if out.is_full() {
            break;
        }
        let (suffix, kind, policy) =
            connect(&source, &Endpoint::parse(out, destination)?, &permissions)?;
        let number = if is_numbered {
            format!("Destination{index}")
        } else {
            String::new()
        };
        out.add(
            &format!("{}{suffix}{number}", connector.id),
            kind,
            connector.attributes.clone(),
            policy,
        );
    }
    properties.finish()
}

/// The suffix of the logical ID, the type and the properties of the generated resource.
fn connect(
    source: &Endpoint,
    destination: &Endpoint,
    permissions: &[Value],
) -> Result<(&'static str, &'static str, Value), String> {
    let only_writes = permissions.iter().all(|permission| permission == "Write");
    let resource_policy =
        |action| service_policy(&source.service(), &source.arn, action, &destination.arn);
    Ok(match (source.kind.as_str(), destination.kind.as_str()) {
        (RULE | TOPIC, QUEUE) if only_writes => (
            "QueuePolicy",
            "AWS::SQS::QueuePolicy",
            json!({"Queues": [destination.queue_url], "PolicyDocument": resource_policy("sqs:SendMessage")}),
        ),
        (RULE, TOPIC) if only_writes => (
            "TopicPolicy",
            "AWS::SNS::TopicPolicy",
            json!({"Topics": [destination.arn], "PolicyDocument": resource_policy("sns:Publish")}),
        ),
        (BUCKET | RULE | TOPIC, FUNCTION) if only_writes => (
            "WriteLambdaPermission",
            "AWS::Lambda::Permission",
            invoke_permission(&source.service(), &source.arn, &destination.arn).into(),
        ),
        _ => (
            "Policy",
            "AWS::IAM::ManagedPolicy",
            role_policy(source, destination, permissions)?,
        ),
    })
}

fn role_policy(
    source: &Endpoint,
    destination: &Endpoint,
    permissions: &[Value],
) -> Result<Value, String> {
    // A function polls its source queue or table.
    let (principal, resource) = if [QUEUE, TABLE].contains(&source.kind.as_str()) {
        (destination, source)
    } else {
        (source, destination)
    };
    let arns = match resource.kind.as_str() {
        BUCKET => json!([resource.arn, {"Fn::Join": ["", [resource.arn, "/*"]]}]),
        TABLE if source.kind == TABLE => json!({"Fn::Join": ["", [resource.arn, "/stream/*"]]}),
        TABLE => json!([resource.arn, {"Fn::Join": ["", [resource.arn, "/index/*"]]}]),
        _ => resource.arn.clone(),
    };
    let mut statements = Vec::new();
    for permission in permissions {
        let actions = match (
            source.kind.as_str(),
            destination.kind.as_str(),
            permission.as_str().unwrap_or_default(),
        ) {
            (FUNCTION, BUCKET, "Read") => {
                "GetObject GetObjectAcl GetObjectVersion ListBucket ListBucketMultipartUploads ListBucketVersions ListMultipartUploadParts"
            }
            (FUNCTION, BUCKET, "Write") => {
                "AbortMultipartUpload DeleteObject DeleteObjectVersion PutObject"
            }
            (FUNCTION | RULE, BUS, "Write") => "PutEvents",
            (FUNCTION, FUNCTION, "Write") => "InvokeAsync InvokeFunction",
            (FUNCTION, QUEUE, "Read") | (QUEUE, FUNCTION, "Read") => {
                "GetQueueAttributes ReceiveMessage"
            }
            (FUNCTION, QUEUE, "Write") => {
                "ChangeMessageVisibility DeleteMessage PurgeQueue SendMessage"
            }
            (QUEUE, FUNCTION, "Write") => "DeleteMessage",
            (FUNCTION, TABLE, "Read") => "BatchGetItem ConditionCheckItem GetItem Query Scan",
            (FUNCTION, TABLE, "Write") => "BatchWriteItem DeleteItem PutItem UpdateItem",
            (TABLE, FUNCTION, "Read") => "DescribeStream GetRecords GetShardIterator ListStreams",
            (FUNCTION, TOPIC, "Write") => "Publish",
            (from, to, _) => {
                return Err(format!(
                    "a connector from {from} to {to} with the permission {permission} is not supported"
                ));
            }
        };
        statements.push(allow(&resource.service(), actions, &arns));
    }
    let role = principal
        .role_name
        .as_ref()
        .ok_or("the connector's role is not in the template; specify RoleName")?;
    Ok(json!({"Roles": [role], "PolicyDocument": policy_document(&statements)}))
}
