//! The files of the playground's page, embedded at compile time.
//!
//! `book/playground/build.sh` writes the same files for the static build.

use crate::report::page::viewer_module;
use std::borrow::Cow;

/// The name and the text of each file in `page/`.
const PAGE: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/playground.rs"));

/// Returns the media type and the text of the file at a URL relative to the page.
pub(crate) fn file(name: &str) -> Option<(&'static str, Cow<'static, str>)> {
    let name = if name.is_empty() { "index.html" } else { name };
    let text = match name {
        "report/viewer.js" => viewer_module().into(),
        "report/page.css" => include_str!("../report/page/page.css").into(),
        "report/parts.css" => include_str!("../report/page/parts.css").into(),
        _ => PAGE.iter().find(|(known, _)| *known == name)?.1.into(),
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
