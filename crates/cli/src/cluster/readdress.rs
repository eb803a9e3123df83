//! `levada cluster readdress`.

use std::path::PathBuf;

use clap::Args;
use levada_server::config::member_address;

use crate::display::print;
use crate::error::Error;

/// Options of `levada cluster readdress`.
#[derive(Args)]
pub(crate) struct Options {
    /// The node's data directory.
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// The old and the new peer address (HOST:PORT) of each member that has moved.
    #[arg(value_name = "OLD=NEW", required = true, value_parser = parse_change)]
    changes: Vec<(String, String)>,
}

fn parse_change(text: &str) -> Result<(String, String), String> {
    let (old, new) = text.split_once('=').ok_or("expected OLD=NEW")?;
    let parse = |text: &str| member_address(text.trim()).map_err(|what| format!("expected {what}"));
    Ok((parse(old)?, parse(new)?))
}

pub(super) fn run(options: &Options) -> Result<(), Error> {
    let (node, members) =
        levada_server::readdress(&options.data, &options.changes).map_err(Error::Message)?;
    let mut addresses: Vec<String> = members.values().map(|at| format!("{at:?}")).collect();
    addresses.sort();
    Ok(print(&format!(
        "this node's address is {}\nnext: run the same command on the other nodes, then start each with peers.members = [{}]\n",
        members.get(&node).map_or("unknown", String::as_str),
        addresses.join(", ")
    ))?)
}
