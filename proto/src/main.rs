//! Generates the Rust code for `levada/v1/*.proto` in the crates that use it. Run it with `cargo xtask fix`.
//!
//! The generated code is committed, so building the broker needs neither `protoc` nor a protobuf compiler crate. A test
//! here fails if the committed code is out of date.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

use prost_build::Config;

/// The crates with generated code, as paths under `crates/`.
const CRATES: [&str; 4] = ["core/engine", "core/rpc", "core/replica", "core/router"];

fn main() -> Result<(), Box<dyn Error>> {
    let crates = root().join("../crates");
    compile(|name| crates.join(name).join("generated"))
}

/// Writes each crate's code into the directory that `directory_of` returns for it.
fn compile(directory_of: impl Fn(&str) -> PathBuf) -> Result<(), Box<dyn Error>> {
    let [engine, rpc, replica, router] = CRATES.map(directory_of);
    for directory in [&engine, &rpc, &replica, &router] {
        fs::create_dir_all(directory)?;
    }
    let read = |file: &str| protox::compile([format!("levada/v1/{file}.proto")], [root()]);

    Config::new()
        .bytes(["."])
        .btree_map(["."])
        // These variants are several times larger than the others, and would otherwise increase the size of every send.
        .boxed(".levada.v1.Command.kind.catalog")
        .boxed(".levada.v1.Outcome.kind.catalog")
        .boxed(".levada.v1.StreamRow.table")
        .out_dir(&engine)
        .compile_fds(read("command")?)?;
    tonic_prost_build::configure()
        .bytes(".")
        .btree_map(".")
        .out_dir(&rpc)
        .compile_fds(read("peer")?)?;
    Config::new()
        .bytes(["."])
        .btree_map(["."])
        .out_dir(&replica)
        .compile_fds(read("raft")?)?;
    let mut files = read("cluster")?;
    // The types of the log's commands are generated in the engine crate.
    files
        .file
        .retain(|file| file.package() == "levada.v1.cluster");
    Config::new()
        .bytes(["."])
        .btree_map([
            ".levada.v1.cluster.HealthGossip",
            ".levada.v1.cluster.ReportReply.memory_wait_ms",
        ])
        .extern_path(".levada.v1.Outcome", "::levada_engine::proto::Outcome")
        .out_dir(&router)
        .compile_fds(files)?;
    Ok(())
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn committed_code_matches_the_proto_files() {
        let scratch = tempfile::tempdir().unwrap();
        compile(|name| scratch.path().join(name)).unwrap();
        for name in CRATES {
            for file in fs::read_dir(scratch.path().join(name)).unwrap() {
                let file = file.unwrap();
                let committed = root()
                    .join("../crates")
                    .join(name)
                    .join("generated")
                    .join(file.file_name());
                assert!(
                    fs::read(&committed).is_ok_and(|code| code == fs::read(file.path()).unwrap()),
                    "{} is out of date with proto/: run `cargo xtask fix`",
                    committed.display()
                );
            }
        }
    }
}
