//! What `levada tables`, `levada api-destinations` and `levada remotes` share: finding a resource, and showing, pausing and
//! resuming the routes that use it.

use clap::Args;
use http::Method;
use levada_admin_model::endpoints::{is_same_resource, name_in_arn};
use levada_admin_model::routes::{RouteSummary, StateRequest, Switch, Usage};
use levada_client::{QueryService, Request};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{AccountArgs, VALUE_CHARS_MAX, table_of};
use crate::display::{one_line, print};
use crate::document::{or_dash, parse};
use crate::error::Error;

/// The characters of an error message in a table.
const ERROR_CHARS_MAX: usize = 2 * VALUE_CHARS_MAX;

/// The arguments of `list`.
#[derive(Args)]
pub(crate) struct Listing {
    /// List only names that contain this text, ignoring case.
    text: Option<String>,
    #[command(flatten)]
    args: AccountArgs,
}

/// The arguments that select one resource.
#[derive(Args)]
pub(crate) struct Target {
    /// Name or ARN.
    name: String,
    #[command(flatten)]
    pub(super) args: AccountArgs,
}

/// The members that the documents of all three types share. A remote has no ARN.
#[derive(Deserialize)]
struct Resource {
    name: String,
    arn: Option<String>,
    usage: Usage,
}

impl Listing {
    /// `group` is the command's name, which is also the prefix of its admin operations.
    pub(super) async fn run<T: DeserializeOwned>(
        &self,
        (group, plural): (&str, &str),
        table: fn(&T) -> String,
    ) -> Result<String, Error> {
        let (args, key) = (&self.args, group.replace('-', "_"));
        let request = json!({ "text": self.text });
        let document = args.pages(&format!("{group}/list"), &key, &request).await?;
        if !args.common.json && document.get(&key) == Some(&json!([])) {
            let qualifier = self.text.as_ref().map_or("", |_| "matching ");
            args.print_empty_hint(&format!("{qualifier}{plural}"))
                .await?;
        }
        super::format_document(&args.common, &document, table)
    }
}

impl Target {
    pub(super) async fn load(&self, group: &str) -> Result<Value, Error> {
        self.load_with(group, json!({ "name": self.plain_name() }))
            .await
    }

    /// Loads the resource from the account in which AWS requests act. An operator token could select another one.
    pub(super) async fn load_own(&self, group: &str) -> Result<Value, Error> {
        let client = self.args.client().await?;
        let identity = client
            .query(QueryService::Sts, "GetCallerIdentity", &[])
            .await?;
        let request = json!({ "name": self.plain_name(), "access_key": identity.text("Account") });
        self.load_with(group, request).await
    }

    fn plain_name(&self) -> &str {
        name_in_arn(&self.name).unwrap_or(&self.name)
    }

    async fn load_with(&self, group: &str, request: Value) -> Result<Value, Error> {
        let document = self.args.query(&format!("{group}/show"), request).await?;
        let Resource { arn, .. } = parse(&document)?;
        match arn.filter(|_| self.name.starts_with("arn:")) {
            Some(arn) if !is_same_resource(&arn, &self.name) => Err(Error::Message(format!(
                "the ARN does not match {arn}; select its region with --region, and its account with --profile"
            ))),
            _ => Ok(document),
        }
    }

    /// Pauses or resumes the resource's routes. Fails if any route that should change does not.
    pub(super) async fn switch(&self, group: &str, switch: Switch) -> Result<String, Error> {
        let Resource { name, usage, .. } = parse(&self.load_own(group).await?)?;
        let (verb, state) = match switch {
            Switch::Pause => ("pause", "paused"),
            Switch::Resume => ("resume", "resumed"),
        };
        let (mut changed, mut errors) = (Vec::new(), usage.exceptions(switch));
        for (route, request) in usage.plan(switch) {
            match self.send(route, &request).await {
                Ok(()) => changed.push(route),
                Err(error) => errors.push(format!("failed to {verb} {}: {error}", route.label())),
            }
        }
        if usage.total == 0 && errors.is_empty() {
            errors.push(format!("nothing to {verb}: no route uses {name}"));
        }
        let out = if self.args.common.json {
            let arns = Vec::from_iter(changed.iter().map(|route| &route.arn));
            format!("{:#}\n", json!({ state: arns, "errors": errors }))
        } else if changed.is_empty() && errors.is_empty() {
            format!(
                "nothing to {verb}: the routes of {name} are {}\n",
                usage.state()
            )
        } else {
            let line =
                |route: &&RouteSummary| format!("{state} {} ({})\n", route.label(), route.region);
            changed.iter().map(line).collect()
        };
        if errors.is_empty() {
            return Ok(out);
        }
        print(&out)?;
        Err(Error::Message(errors.join("\n")))
    }

    async fn send(&self, route: &RouteSummary, change: &StateRequest) -> Result<(), Error> {
        let client = self.args.client().await?;
        let mut request = Request::rest(change.service, &change.path, change.body);
        request.method = change.method.parse().unwrap_or(Method::POST);
        let client = client.with_region(Some(route.region.clone()));
        client.send(&request).await?;
        Ok(())
    }
}

/// The cells of the columns `routes`, `backlog` and `last error`.
pub(super) fn totals(usage: &Usage) -> [String; 3] {
    let error = usage.last_error.as_ref();
    [
        usage.total.to_string(),
        or_dash(usage.backlog),
        or_dash(error.map(|error| one_line(&error.message, ERROR_CHARS_MAX))),
    ]
}

/// The table of a resource's routes, which follows its facts.
pub(super) fn table(usage: &Usage, placeholder: &str) -> String {
    let mut out = "\n".to_owned();
    if usage.routes.is_empty() {
        out += &format!("{placeholder}\n");
    } else {
        let columns = ["route", "region", "state", "backlog", "last error"];
        out += &table_of(columns, &usage.routes, |route| {
            let error = route.last_error.as_ref();
            [
                route.label(),
                route.region.clone(),
                route.state().to_owned(),
                or_dash(route.backlog),
                or_dash(error.map(|error| one_line(&error.message, ERROR_CHARS_MAX))),
            ]
        });
    }
    out.extend(usage.caveats().into_iter().map(|caveat| caveat + "\n"));
    out
}
