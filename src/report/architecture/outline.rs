//! The diagram of an architecture as data, for the playground to draw with the state at its cursor.
//!
//! ```text
//!   Layout ──▶ { size, box, components: [name · kind · nodes · corner], links: [kind · points] }
//! ```

use super::{
    diagram::{describe, kind_label, link_class},
    layout::{BOX, Layout},
};
use crate::{
    report::{prelude::*, svg::Point},
    vocabulary::blueprint::architecture::{Component, ComponentKind, Link},
};
use serde_json::{Value, json};

/// Returns `None` if the protocol has no architecture.
pub(crate) fn outline(run: &Run) -> Option<Value> {
    let architecture = run.catalog.architecture()?;
    let layout = Layout::of(architecture);
    let pair = |point: &Point| json!([point.x, point.y]);
    let component = |(component, corner): (&Component, &Point)| {
        let nodes = run.catalog.nodes_of(component.role).unwrap_or_default();
        json!({
            "name": component.name,
            "kind": kind_label(component, 1),
            "is_topic": component.kind == ComponentKind::Topic,
            "is_storage": matches!(component.kind, ComponentKind::Database | ComponentKind::View),
            "nodes": nodes.iter().map(|node| node.0).collect::<Value>(),
            "corner": pair(corner),
        })
    };
    let link = |link: &Link| {
        json!({
            "from": link.from,
            "to": link.to,
            "kind": link_class(link.kind),
            "title": describe(architecture, link),
            "points": layout.route(link).iter().map(pair).collect::<Value>(),
        })
    };
    let components = architecture.components.iter().zip(&layout.corners);
    Some(json!({
        "size": pair(&layout.size),
        "box": pair(&BOX),
        "components": components.map(component).collect::<Value>(),
        "links": architecture.links.iter().map(link).collect::<Value>(),
    }))
}
