//! CloudFormation stacks, with their resources, outputs, events and templates.

use maud::{Html, html};
use serde::Deserialize;

use super::header;
use crate::api::{CLOUDFORMATION, Params};
use crate::documents::PageError;
use crate::layout::{Page, copyable_command, empty};
use crate::view::View;
use crate::widgets::{arn_link, document, link, pagination, section, table, text, timestamp};

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Stacks {
    stacks: Vec<Stack>,
    next_token: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Stack {
    stack_name: String,
    stack_id: String,
    stack_status: String,
    stack_status_reason: String,
    description: String,
    creation_time: String,
    last_updated_time: Option<String>,
    outputs: Vec<NamedValue>,
    parameters: Vec<NamedValue>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct NamedValue {
    #[serde(alias = "OutputKey", alias = "ParameterKey")]
    key: String,
    #[serde(alias = "OutputValue", alias = "ParameterValue")]
    value: String,
    export_name: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ResourceStates {
    #[serde(alias = "StackEvents", alias = "StackResourceSummaries")]
    items: Vec<ResourceState>,
    next_token: Option<String>,
}

/// The state of a resource, currently or at the time of an event.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ResourceState {
    timestamp: String,
    logical_resource_id: String,
    physical_resource_id: String,
    resource_type: String,
    resource_status: String,
    resource_status_reason: String,
}

fn status(status: &str) -> Html {
    let is_failure = status.contains("FAILED") || status.contains("ROLLBACK");
    html! { span.badge.refused[is_failure].good[!is_failure && status.ends_with("COMPLETE")] { (status) } }
}

impl ResourceState {
    fn label(&self) -> Html {
        html! { (text(&self.logical_resource_id)) div.hint { (self.resource_type) } }
    }

    fn status(&self) -> Html {
        html! { (status(&self.resource_status)) div.hint { bdi { (self.resource_status_reason) } } }
    }

    fn link(&self, view: &View<'_>) -> Html {
        let id = self.physical_resource_id.as_str();
        let (list, name) = match self.resource_type.as_str() {
            _ if id.is_empty() || self.resource_status == "DELETE_COMPLETE" => return text(id),
            "AWS::SQS::Queue" => ("queues", id.rsplit('/').next().unwrap_or(id)),
            "AWS::Kinesis::Stream" => ("streams", id),
            "AWS::KinesisFirehose::DeliveryStream" => ("delivery", id),
            "AWS::Lambda::Function" => ("functions", id),
            "AWS::S3::Bucket" => ("buckets", id),
            "AWS::Logs::LogGroup" => ("logs", id),
            "AWS::CloudWatch::Alarm" => ("alarms", id),
            "AWS::IAM::Role" => ("roles", id),
            "AWS::IAM::User" => ("users", id),
            "AWS::Events::Rule" => {
                let (bus, name) = id.rsplit_once('|').unwrap_or(("", id));
                return link(&view.link(&["rules", name], &[("bus", bus)]), name);
            }
            _ => return arn_link(view, id),
        };
        link(&view.link(&[list, name], &[]), name)
    }
}

pub(crate) async fn all(view: &View<'_>) -> Result<Page, PageError> {
    let params = Params::default().optional("NextToken", view.query.get("after"));
    let list: Stacks = CLOUDFORMATION.call(view, "DescribeStacks", params).await?;
    let rows = list.stacks.iter().map(|stack| {
        [
            link(
                &view.link(&["stacks", &stack.stack_name], &[]),
                &stack.stack_name,
            ),
            status(&stack.stack_status),
            timestamp(
                stack
                    .last_updated_time
                    .as_ref()
                    .unwrap_or(&stack.creation_time),
            ),
            text(&stack.description),
        ]
    });
    let body = html! {
        h1 { "Stacks" }
        @if list.stacks.is_empty() {
            (empty("No stacks found in this account and region. Deploy one with SAM, CDK or the AWS CLI:", &[view.aws(&["cloudformation", "deploy", "--stack-name", "shop", "--template-file", "template.yaml"])]))
        } @else {
            (table(["Stack", "Status", "Updated", "Description"], rows, ""))
        }
        (pagination(view, &["stacks"], &[], list.next_token.as_deref()))
    };
    Ok(Page::new(
        "Stacks",
        "stacks",
        view.aws(&["cloudformation", "describe-stacks"]),
        body,
    )
    .live())
}

async fn describe(view: &View<'_>, name: &str) -> Result<Stack, PageError> {
    let params = Params::of("StackName", name);
    let mut list: Stacks = match CLOUDFORMATION.call(view, "DescribeStacks", params).await {
        // CloudFormation reports a missing stack as a validation error, and the name is the only parameter.
        Err(error) if error.status == 400 => Stacks::default(),
        list => list?,
    };
    list.stacks.pop().ok_or_else(|| PageError {
        status: 404,
        why: format!("the stack {name} does not exist"),
    })
}

async fn states(view: &View<'_>, action: &str, name: &str) -> Result<ResourceStates, PageError> {
    CLOUDFORMATION
        .call(
            view,
            action,
            Params::of("StackName", name).optional("NextToken", view.query.get("after")),
        )
        .await
}

fn tab(view: &View<'_>, stack: &Stack, command: &str, content: &Html) -> Page {
    let name = &stack.stack_name;
    let body = html! { (header::resource(view, "stacks", name, &html! { "stack " (status(&stack.stack_status)) })) (content) };
    Page::new(
        name,
        "stacks",
        view.aws(&["cloudformation", command, "--stack-name", name]),
        body,
    )
}

pub(crate) async fn one(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let stack = describe(view, name).await?;
    let resources = states(view, "ListStackResources", name).await.map(|list| {
        let rows = list
            .items
            .iter()
            .map(|resource| [resource.label(), resource.link(view), resource.status()]);
        html! {
            (table(["Logical ID", "Resource", "Status"], rows, "This stack has no resources."))
            (pagination(view, &["stacks", name], &[], list.next_token.as_deref()))
        }
    });
    let outputs = stack.outputs.iter().map(|output| {
        [
            text(&output.key),
            copyable_command(&output.value),
            text(&output.export_name),
        ]
    });
    let parameters = stack
        .parameters
        .iter()
        .map(|parameter| [text(&parameter.key), text(&parameter.value)]);
    let content = html! {
        dl.facts.card {
            dt { "Stack ID" } dd { (copyable_command(&stack.stack_id)) }
            @if !stack.stack_status_reason.is_empty() { dt { "Status reason" } dd { (text(&stack.stack_status_reason)) } }
            dt { "Description" } dd { (text(&stack.description)) }
            dt { "Created" } dd { (timestamp(&stack.creation_time)) }
            @if let Some(updated) = &stack.last_updated_time { dt { "Updated" } dd { (timestamp(updated)) } }
        }
        (section("Resources", &html! {}, resources))
        h2 { "Outputs" }
        (table(["Output", "Value", "Export name"], outputs, "This stack has no outputs."))
        h2 { "Parameters" }
        (table(["Parameter", "Value"], parameters, "This stack has no parameters."))
    };
    Ok(tab(view, &stack, "describe-stacks", &content).live())
}

pub(crate) async fn events(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    let stack = describe(view, name).await?;
    let events = states(view, "DescribeStackEvents", name).await?;
    let rows = events
        .items
        .iter()
        .map(|event| [timestamp(&event.timestamp), event.label(), event.status()]);
    let content = html! {
        (table(["Time", "Logical ID", "Status"], rows, "This stack has no events."))
        (pagination(view, &["stacks", name, "events"], &[], events.next_token.as_deref()))
    };
    Ok(tab(view, &stack, "describe-stack-events", &content).live())
}

pub(crate) async fn template(view: &View<'_>, name: &str) -> Result<Page, PageError> {
    #[derive(Default, Deserialize)]
    #[serde(default, rename_all = "PascalCase")]
    struct Template {
        template_body: String,
    }
    let stack = describe(view, name).await?;
    let template: Template = CLOUDFORMATION
        .call(view, "GetTemplate", Params::of("StackName", name))
        .await?;
    Ok(tab(
        view,
        &stack,
        "get-template",
        &document(&template.template_body),
    ))
}
