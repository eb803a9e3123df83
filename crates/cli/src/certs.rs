//! `levada certs`: credentials for TLS between nodes.

use std::path::PathBuf;

use clap::Subcommand;

use crate::display::print;
use crate::error::Error;

/// What can be done with certificates.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// Create the shared secret with which the nodes of a cluster authenticate each other.
    #[command(after_help = "Example:
  levada certs secret --out peer.secret

Copy the file to every node, and set peers.secret_file to its path. Anyone who has the secret can join the
cluster and read all its data.")]
    Secret {
        /// File to create.
        #[arg(long, value_name = "FILE", default_value = "peer.secret")]
        out: PathBuf,
    },
    /// Create node certificates for mutual TLS. Also creates a certificate authority (CA) if the
    /// output directory has none.
    #[command(after_help = "Example:
  levada certs create --out certs node-1 node-2 node-3

Copy ca.pem and the node's certificate and key to each node, and set peers.tls.ca, peers.tls.certificate
and peers.tls.key to their paths. Store ca.key securely: anyone who has it can issue node certificates.")]
    Create {
        /// Node names, used to name the certificate and key files.
        #[arg(required = true, value_parser = name)]
        nodes: Vec<String>,
        /// Output directory for the certificates and keys.
        #[arg(long, value_name = "DIR", default_value = "certs")]
        out: PathBuf,
        /// DNS name to put in every node certificate; must match the peers.tls.name setting.
        #[arg(long, default_value = levada_server::PEER_NAME_DEFAULT, value_parser = name)]
        name: String,
        /// Validity period of the certificates, in days.
        #[arg(long, default_value_t = 3_650, value_parser = clap::value_parser!(u32).range(1..=36_500))]
        days: u32,
    },
}

/// Accepts a name that is valid as both a file name and a host name.
fn name(text: &str) -> Result<String, String> {
    let is_fit = |c: char| c.is_ascii_alphanumeric() || "-.".contains(c);
    if text.is_empty() || !text.chars().all(is_fit) || text.starts_with(['.', '-']) || text == "ca"
    {
        return Err(
            "a name must start with a letter or digit, contain only letters, digits, hyphens and \
             dots, and not be \"ca\""
                .to_owned(),
        );
    }
    Ok(text.to_owned())
}

/// Runs the command.
pub(crate) async fn run(command: Command) -> Result<(), Error> {
    let made = match command {
        Command::Secret { out } => levada_server::create_peer_secret(&out).map(|()| vec![out]),
        Command::Create {
            nodes,
            out,
            name,
            days,
        } => levada_server::create_certificates(&out, &nodes, &name, days),
    };
    let made = made.map_err(|error| Error::Message(error.to_string()))?;
    let lines: String = made
        .iter()
        .map(|path| format!("{}\n", path.display()))
        .collect();
    Ok(print(&lines)?)
}
