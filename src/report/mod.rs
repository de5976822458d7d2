//! Renders a finished run as text, SVG, HTML and machine-readable data.
//!
//! ```text
//!             ┌─▶ screen ◀─ highlights     one-screen summary
//!             ├─▶ story                    a violation and the steps that led to it
//!             ├─▶ timeline                 one line per event
//!             ├─▶ space_time               space-time diagram
//!   Run ──────┼─▶ page                     interactive HTML report
//!             ├─▶ charts                   latency, time in doubt, ...
//!             ├─▶ json                     JSON summary
//!             └─▶ export, facts            history, ShiViz, Perfetto; input for `judge`
//!   Proof ──────▶ intervals                the calls that violate linearizability
//!   Anomaly ────▶ cycle                    a dependency cycle of transactions
//! ```
//!
//! Reports read a [`Run`](crate::scenario::run::Run) and return a `String`. They do not access
//! files, clocks or the environment, so equal runs produce identical output. Unlike the simulation,
//! they may use floats. Text and diagrams have no common document model, because they share only
//! event formatting and state spans. All pictures take their colours from `theme` and place their
//! labels with `labels`.

mod prelude;

pub mod screen;

pub mod highlights;

pub mod failure_summary;

pub mod timeline;

pub mod space_time;

pub mod charts;

pub mod heat_map;

pub mod page;

pub mod sweep_page;

pub mod json;

pub(crate) mod merged_log;
pub mod node_snapshot;

pub mod intervals;
pub mod side_by_side;

pub mod cycle;

pub mod export;

pub mod facts;

pub(crate) mod events;

pub(crate) mod causality;
pub(crate) mod diagnosis;
pub(crate) mod story;

pub(crate) mod panic;

pub(crate) mod architecture;

mod probes;

mod labels;
mod picture;
mod theme;

mod repeats;
mod svg;
pub(crate) mod text;

pub mod event_format;

#[cfg(test)]
pub(crate) mod fixture;
