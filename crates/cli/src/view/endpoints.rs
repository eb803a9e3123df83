//! `levada api-destinations` and `levada remotes`: inspect endpoints outside the cluster, and pause the pipes that use them.

use clap::Subcommand;
use levada_admin_model::endpoints::{ApiDestination, ApiDestinationList, Remote, RemoteList};
use levada_admin_model::routes::Switch;
use levada_client::JsonService;
use serde_json::json;

use super::routes::{self, Listing, Target};
use super::schedule_pipe_shared::{confirmation, facts};
use super::{VALUE_CHARS_MAX, format_document, table_of};
use crate::display::{one_line, print};
use crate::document::parse;
use crate::error::Error;

const DESTINATIONS: &str = "api-destinations";
const REMOTES: &str = "remotes";

#[derive(Subcommand)]
pub(crate) enum DestinationCommand {
    /// List API destinations with their states, backlogs and last errors.
    #[command(
        visible_alias = "search",
        after_help = "Examples:
  levada api-destinations list
  levada api-destinations search shop"
    )]
    List(Listing),
    /// Show a destination's endpoint, connection and rate limit, and the rules and pipes that use it.
    #[command(after_help = "Example:\n  levada api-destinations show shop")]
    Show(Target),
    /// Stop the pipes that use a destination. Their records wait in their sources.
    ///
    /// A disabled rule discards events, so rules keep running. If an enabled rule uses the destination, the exit status is 1.
    #[command(after_help = "Example:\n  levada api-destinations pause shop")]
    Pause(Target),
    /// Start all stopped pipes that use a destination.
    #[command(after_help = "Example:\n  levada api-destinations resume shop")]
    Resume(Target),
    /// Delete a destination that no rule or pipe uses. Its connection is retained.
    #[command(after_help = "Example:\n  levada api-destinations delete shop")]
    Delete(Target),
}

#[derive(Subcommand)]
pub(crate) enum RemoteCommand {
    /// List the remotes that the account may use, with their backlogs and last errors.
    #[command(
        visible_alias = "search",
        after_help = "Example:\n  levada remotes list"
    )]
    List(Listing),
    /// Show a remote's endpoint, and the account's pipes that use it in any region.
    #[command(after_help = "Example:\n  levada remotes show central")]
    Show(Target),
    /// Stop the account's pipes that use a remote. Their records wait in their sources.
    #[command(after_help = "Example:\n  levada remotes pause central")]
    Pause(Target),
    /// Start all of the account's stopped pipes that use a remote.
    #[command(after_help = "Example:\n  levada remotes resume central")]
    Resume(Target),
    /// Explain how to remove a remote from the configuration file. Changes nothing, and exits with status 1.
    #[command(after_help = "Example:\n  levada remotes delete central")]
    Delete(Target),
}

pub(crate) async fn run_destinations(command: DestinationCommand) -> Result<(), Error> {
    let out = match command {
        DestinationCommand::List(listing) => {
            let group = (DESTINATIONS, "API destinations");
            listing.run(group, list_destinations).await?
        }
        DestinationCommand::Show(target) => {
            let document = target.load(DESTINATIONS).await?;
            format_document(&target.args.common, &document, show_destination)?
        }
        DestinationCommand::Pause(target) => target.switch(DESTINATIONS, Switch::Pause).await?,
        DestinationCommand::Resume(target) => target.switch(DESTINATIONS, Switch::Resume).await?,
        DestinationCommand::Delete(target) => delete_destination(&target).await?,
    };
    Ok(print(&out)?)
}

pub(crate) async fn run_remotes(command: RemoteCommand) -> Result<(), Error> {
    let out = match command {
        RemoteCommand::List(listing) => listing.run((REMOTES, "remotes"), list_remotes).await?,
        RemoteCommand::Show(target) => format_document(
            &target.args.common,
            &target.load(REMOTES).await?,
            show_remote,
        )?,
        RemoteCommand::Pause(target) => target.switch(REMOTES, Switch::Pause).await?,
        RemoteCommand::Resume(target) => target.switch(REMOTES, Switch::Resume).await?,
        RemoteCommand::Delete(target) => {
            target.load(REMOTES).await?;
            return Err(Error::Message(Remote::REMOVAL.to_owned()));
        }
    };
    Ok(print(&out)?)
}

fn list_destinations(document: &ApiDestinationList) -> String {
    let columns = [
        "destination",
        "state",
        "endpoint",
        "routes",
        "backlog",
        "last error",
    ];
    table_of(columns, &document.api_destinations, |destination| {
        let [routes, backlog, error] = routes::totals(&destination.usage);
        let endpoint = one_line(&destination.endpoint, VALUE_CHARS_MAX);
        let state = destination.state().to_owned();
        [
            destination.name.clone(),
            state,
            endpoint,
            routes,
            backlog,
            error,
        ]
    })
}

fn show_destination(destination: &ApiDestination) -> String {
    let mut out = facts([
        ("destination", Some(destination.name.clone())),
        ("ARN", Some(destination.arn.clone())),
        ("description", destination.description.clone()),
        ("state", Some(destination.state().to_owned())),
        (
            "endpoint",
            Some(format!("{} {}", destination.method, destination.endpoint)),
        ),
        ("connection", Some(destination.connection.clone())),
        ("authorization", destination.authorization_type.clone()),
        ("rate limit", Some(format!("{}/s", destination.rate_limit))),
    ]);
    if !destination.is_active {
        out += &format!("\n{}\n", ApiDestination::INACTIVE);
    }
    out + &routes::table(&destination.usage, "no rule or pipe uses this destination")
}

async fn delete_destination(target: &Target) -> Result<String, Error> {
    let destination: ApiDestination = parse(&target.load_own(DESTINATIONS).await?)?;
    if let Some(obstacle) = destination.deletion_obstacle() {
        return Err(Error::Message(obstacle));
    }
    let (client, input) = (
        target.args.client().await?,
        json!({ "Name": destination.name }),
    );
    client
        .json(JsonService::Events, "DeleteApiDestination", &input)
        .await?;
    Ok(confirmation(
        &target.args,
        "deleted",
        "destination",
        &destination.name,
    ))
}

fn list_remotes(document: &RemoteList) -> String {
    let columns = [
        "remote",
        "state",
        "endpoint",
        "routes",
        "backlog",
        "last error",
    ];
    table_of(columns, &document.remotes, |remote| {
        let [routes, backlog, error] = routes::totals(&remote.usage);
        let state = remote.usage.state().to_owned();
        [
            remote.name.clone(),
            state,
            remote.endpoint.clone(),
            routes,
            backlog,
            error,
        ]
    })
}

fn show_remote(remote: &Remote) -> String {
    let out = facts([
        ("remote", Some(remote.name.clone())),
        ("state", Some(remote.usage.state().to_owned())),
        ("endpoint", Some(remote.endpoint.clone())),
        (
            "ARN prefix",
            Some(format!("{}{}:", Remote::ARN_PREFIX, remote.name)),
        ),
    ]);
    out + &routes::table(&remote.usage, "no pipe of this account uses this remote")
}
