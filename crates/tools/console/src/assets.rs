//! Style sheets and scripts, served at content-hashed URLs so that browsers can cache them forever.

use bytes::Bytes;

use crate::request::{PageResponse, ROOT};

/// A file embedded in the binary.
pub(crate) struct Asset {
    name: &'static str,
    ending: &'static str,
    content_type: &'static str,
    text: &'static str,
}

pub(crate) const STYLE: Asset = Asset {
    name: "console",
    ending: "css",
    content_type: "text/css; charset=utf-8",
    text: concat!(
        include_str!("../assets/console.css"),
        include_str!("../assets/views.css")
    ),
};
pub(crate) const SCRIPT: Asset = Asset {
    name: "console",
    ending: "js",
    content_type: "text/javascript; charset=utf-8",
    text: include_str!("../assets/console.js"),
};
pub(crate) const FORMS: Asset = Asset {
    name: "forms",
    ending: "js",
    content_type: "text/javascript; charset=utf-8",
    text: include_str!("../assets/forms.js"),
};
/// Plays video. Only its page loads it.
pub(crate) const PLAYER: Asset = Asset {
    name: "player",
    ending: "js",
    content_type: "text/javascript; charset=utf-8",
    text: include_str!("../assets/player.js"),
};
pub(crate) const FIND: Asset = Asset {
    name: "find",
    text: include_str!("../assets/find.js"),
    ..SCRIPT
};
pub(crate) const CHARTS: Asset = Asset {
    name: "charts",
    text: include_str!("../assets/charts.js"),
    ..SCRIPT
};
pub(crate) const UPLOT_STYLE: Asset = Asset {
    name: "uplot",
    text: include_str!("../assets/vendor/uplot/uPlot.min.css"),
    ..STYLE
};
/// The chart library, preceded by its license.
pub(crate) const UPLOT: Asset = Asset {
    name: "uplot",
    text: concat!(
        "/*\n",
        include_str!("../assets/vendor/uplot/LICENSE"),
        "*/\n",
        include_str!("../assets/vendor/uplot/uPlot.iife.min.js")
    ),
    ..SCRIPT
};
pub(crate) const ICON: Asset = Asset {
    name: "icon",
    ending: "svg",
    content_type: "image/svg+xml",
    text: include_str!("../assets/icon.svg"),
};

impl Asset {
    fn file(&self) -> String {
        format!(
            "{}-{:016x}.{}",
            self.name,
            digest(self.text.as_bytes()),
            self.ending
        )
    }

    /// The asset's URL.
    pub(crate) fn address(&self) -> String {
        format!("{ROOT}/assets/{}", self.file())
    }
}

/// FNV-1a, which suffices to distinguish versions.
const fn digest(bytes: &[u8]) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    let mut at = 0;
    while at < bytes.len() {
        hash = (hash ^ bytes[at] as u64).wrapping_mul(0x0100_0000_01b3);
        at += 1;
    }
    hash
}

/// The file of this name, if there is one.
pub(crate) fn find(file: &str) -> Option<PageResponse> {
    let all = [
        STYLE,
        SCRIPT,
        FORMS,
        PLAYER,
        ICON,
        FIND,
        CHARTS,
        UPLOT_STYLE,
        UPLOT,
    ];
    let found = all.into_iter().find(|asset| asset.file() == file)?;
    Some(PageResponse {
        status: 200,
        content_type: found.content_type,
        body: Bytes::from_static(found.text.as_bytes()),
        location: None,
        is_constant: true,
    })
}
