//! The files of the playground's page, for the server and for the static build.
//!
//! ```text
//!   playground/page/* ──────────────────────────────┐
//!   report/page/*.css ──────────────────────────────┼─▶ FILES
//!   report/page/*.js ──▶ createViewer(data) { … } ──┘
//! ```
//!
//! The report's scripts share one scope and draw one run. Inside a function, they draw a new run
//! for each call. The static build compiles this file alone, so it imports nothing.

/// The report's diagram, overview and chart scripts, as an ES module.
const VIEWER: &str = concat!(
    "export function createViewer(data) {\n",
    include_str!("../../report/page/data.js"),
    include_str!("../../report/page/words.js"),
    include_str!("../../report/page/scale.js"),
    include_str!("../../report/page/view.js"),
    include_str!("../../report/page/search.js"),
    include_str!("../../report/page/shapes.js"),
    include_str!("../../report/page/arrows.js"),
    include_str!("../../report/page/lifelines.js"),
    include_str!("../../report/page/diagram.js"),
    include_str!("../../report/page/minimap.js"),
    include_str!("../../report/page/charts.js"),
    include_str!("../../report/page/exports.js"),
    "}\n",
);

/// The relative URL and the content of each file.
pub(crate) const FILES: &[(&str, &str)] = &[
    ("actions.js", include_str!("actions.js")),
    ("activity.js", include_str!("activity.js")),
    ("backend.js", include_str!("backend.js")),
    ("charts.js", include_str!("charts.js")),
    ("chooser.js", include_str!("chooser.js")),
    ("cluster.css", include_str!("cluster.css")),
    ("cluster.js", include_str!("cluster.js")),
    ("diagram.js", include_str!("diagram.js")),
    ("dom.js", include_str!("dom.js")),
    ("editor.js", include_str!("editor.js")),
    ("faults.js", include_str!("faults.js")),
    ("fragment.js", include_str!("fragment.js")),
    ("geometry.js", include_str!("geometry.js")),
    ("index.html", include_str!("index.html")),
    ("keys.js", include_str!("keys.js")),
    ("layout.css", include_str!("layout.css")),
    ("main.js", include_str!("main.js")),
    ("overview.js", include_str!("overview.js")),
    ("panels.css", include_str!("panels.css")),
    ("player.js", include_str!("player.js")),
    ("searches.js", include_str!("searches.js")),
    ("session.js", include_str!("session.js")),
    ("settings.js", include_str!("settings.js")),
    ("sharing.js", include_str!("sharing.js")),
    ("signal.js", include_str!("signal.js")),
    ("state.js", include_str!("state.js")),
    ("steps.js", include_str!("steps.js")),
    ("tabs.js", include_str!("tabs.js")),
    ("terms.js", include_str!("terms.js")),
    ("theme.js", include_str!("theme.js")),
    ("trace.js", include_str!("trace.js")),
    ("transport.js", include_str!("transport.js")),
    ("report/page.css", include_str!("../../report/page/page.css")),
    ("report/parts.css", include_str!("../../report/page/parts.css")),
    ("report/viewer.js", VIEWER),
];
