//! The files of the playground's page.
//!
//! `book/playground/build.sh` writes the same files for the static build.

use crate::{
    base::assets::{PLAYGROUND, REPORT},
    report::page::viewer_module,
};
use std::borrow::Cow;

/// Returns the media type and the text of the file at a URL relative to the page.
pub(crate) fn file(name: &str) -> Option<(&'static str, Cow<'static, str>)> {
    let name = if name.is_empty() { "index.html" } else { name };
    let text = match name {
        "report/viewer.js" => viewer_module().into(),
        "report/page.css" | "report/parts.css" | "report/waterfall.css" => {
            REPORT.get(name.strip_prefix("report/")?)?.into()
        }
        _ => PLAYGROUND.get(name)?.into(),
    };
    let media_type = match name.rsplit_once('.')?.1 {
        "html" => "text/html",
        "js" => "text/javascript",
        "css" => "text/css",
        "svg" => "image/svg+xml",
        _ => "text/plain",
    };
    Some((media_type, text))
}
