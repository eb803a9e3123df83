//! The entry point for `fuzz/harness`: runs the agent's parsers without opening a file or a connection.

use levada_client::{Credentials, Options};

use super::{checked, parse};
use crate::convert::convert;
use crate::split::Ending;

/// Parses a configuration, and splits and converts `content` as each flow would. Returns whether the configuration is valid.
pub fn convert_file(config: &str, content: &[u8]) -> bool {
    let config = parse(config).and_then(|mut written| {
        written.credentials_file = None;
        written.credentials = Some(Credentials::default());
        checked(written, Options::default(), |_| None)
    });
    for flow in config.iter().flat_map(|config| &config.flows) {
        let mut rest = content;
        for ending in [Ending::Open, Ending::Lines, Ending::Final] {
            while let Some(cut) = flow.splitter.next(rest, ending) {
                assert!(cut.len > 0, "the splitter made no progress");
                drop(convert(&flow.conversions, &rest[cut.body]));
                rest = &rest[cut.len..];
            }
        }
        assert!(rest.is_empty(), "the end of the file was lost");
    }
    config.is_ok()
}
