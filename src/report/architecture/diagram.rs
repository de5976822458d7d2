//! Draws an architecture as inline SVG.
//!
//! ```text
//!   ┌─(1, 4–6)──────(✖ ≠)┐     the story's steps · the faults that hit it
//!   │ orders_db          │
//!   │ database × 3       │
//!   └────────────────────┘
//! ```
//!
//! Tooltips have the full names, the nodes that each fault hit and the operations on each link.

use super::layout::{BOX, Layout};
use crate::{
    base::order::Order as _,
    engine::faults::{FaultAction, script::RandomDecision},
    report::{
        event_format::symbol,
        prelude::*,
        story::waterfall::Waterfall,
        svg::{PathKind, Point, point},
        text::{clip, display_width},
    },
    vocabulary::blueprint::architecture::{Architecture, Component, ComponentKind, Link, LinkKind},
};

/// The markup that explains the lines and marks.
pub(super) const LEGEND: &str = "<p class=\"legend\"><span><i class=\"call\"></i>call</span> \
    <span><i class=\"transaction\"></i>transaction</span> \
    <span><i class=\"feed\"></i>outbox, change stream or publish</span> \
    <span><i class=\"subscription\"></i>subscription</span> \
    <span><i class=\"webhook\"></i>webhook</span> \
    <span>✖ crashed</span> <span>‖ paused</span> <span>≠ partitioned</span> \
    <span>~ other fault</span> <span>1, 2, …: the story's steps</span></p>";

/// The characters that fit into a box: of its name, of its kind, and of the numbers on its badge.
const NAME_COLUMNS: usize = 14;
const KIND_COLUMNS: usize = 20;
const BADGE_COLUMNS: usize = 14;

/// A fault that hit a node.
struct Hit {
    node: NodeId,
    kind: TraceKind,
    verb: &'static str,
}

pub(super) fn draw(
    run: &Run,
    architecture: &Architecture,
    spans: &RunSpans,
    waterfall: Option<&Waterfall>,
) -> String {
    let layout = Layout::of(architecture);
    let hits = hits(run, spans);
    let links: Vec<String> =
        architecture.links.iter().map(|it| describe(architecture, it)).collect();
    let mut svg = SvgWriter::open(layout.size, "architecture", "Architecture", &links.join("; "));
    for (link, title) in architecture.links.iter().zip(&links) {
        draw_link(&mut svg, link.kind, title, &layout.route(link));
    }
    for (index, component) in architecture.components.iter().enumerate() {
        let nodes = run.catalog.nodes_of(component.role).unwrap_or_default();
        let own: Vec<&Hit> = hits.iter().filter(|hit| nodes.contains(&hit.node)).collect();
        let steps = waterfall.and_then(|it| it.steps_at(&nodes, component.name));
        let numbers = number_ranges(steps.as_deref().unwrap_or_default());
        let kind = kind_label(component, nodes.len());
        let mut title = vec![format!("{}: {kind}", component.name)];
        title.extend(own.iter().map(|hit| format!("{} {}", run.catalog.node(hit.node), hit.verb)));
        title.extend((!numbers.is_empty()).then(|| format!("steps {numbers}")));
        svg.group(
            if steps.is_none() { "component" } else { "component visited" },
            &title.join("; "),
        );
        let corner = layout.corners[index];
        let is_storage = matches!(component.kind, ComponentKind::Database | ComponentKind::View);
        svg.rect("body", corner, BOX, if is_storage { 12.0 } else { 3.0 });
        svg.text(
            "name",
            point(corner.x + 8.0, corner.y + 20.0),
            &clip(component.name, NAME_COLUMNS),
        );
        svg.text("kind", point(corner.x + 8.0, corner.y + 35.0), &clip(&kind, KIND_COLUMNS));
        let mut marks: Vec<char> = own.iter().map(|hit| symbol(hit.kind)).collect();
        marks.dedup();
        let marks = marks.iter().map(char::to_string).collect::<Vec<_>>().join(" ");
        let numbers = clip(&numbers, BADGE_COLUMNS);
        draw_badge(&mut svg, "badge", point(corner.x + 4.0, corner.y), &numbers);
        let left = corner.x + BOX.x - 4.0 - badge_width(&marks);
        draw_badge(&mut svg, "fault-badge", point(left, corner.y), &marks);
        svg.end_group();
    }
    svg.close()
}

/// Lists each kind of fault once per node that it hit, grouped by kind.
fn hits(run: &Run, spans: &RunSpans) -> Vec<Hit> {
    let disturbed = run.entries.iter().filter(|entry| entry.kind == TraceKind::Disturb);
    let by_kind: [(TraceKind, &str, Vec<NodeId>); 4] = [
        (TraceKind::Crash, "crashed", spans.down.iter().map(|it| it.subject.node).collect()),
        (TraceKind::Pause, "paused", spans.paused.iter().map(|it| it.subject).collect()),
        (
            TraceKind::Cut,
            "was partitioned",
            run.decisions
                .iter()
                .flat_map(|decision| match decision {
                    RandomDecision::Strike(injection) => partitioned_nodes(&injection.what),
                    _ => Vec::new(),
                })
                .collect(),
        ),
        (
            TraceKind::Disturb,
            "had another fault",
            disturbed.map(|entry| NodeId(entry.who.0)).collect(),
        ),
    ];
    let mut hits = Vec::new();
    for (kind, verb, mut nodes) in by_kind {
        nodes.order();
        nodes.dedup();
        hits.extend(nodes.into_iter().map(|node| Hit { node, kind, verb }));
    }
    hits
}

/// Returns the endpoints that a partition separates from its largest group.
pub(crate) fn partitioned_nodes(fault: &FaultAction) -> Vec<NodeId> {
    let FaultAction::Cut { groups, .. } = fault else { return Vec::new() };
    let members = || (0..).map(NodeId).zip(groups.iter().copied()).filter(|&(_, it)| it != u8::MAX);
    let size = |group: &u8| members().filter(|(_, other)| other == group).count();
    let largest = members().map(|(_, group)| group).max_by_key(size);
    members().filter(|&(_, group)| Some(group) != largest).map(|(node, _)| node).collect()
}

pub(super) fn kind_label(component: &Component, nodes: usize) -> String {
    let kind = match component.kind {
        ComponentKind::Gateway => "entry for clients",
        ComponentKind::Monitor => "elects leaders",
        ComponentKind::Service => "service",
        ComponentKind::Database => "database",
        ComponentKind::Cache => "cache",
        ComponentKind::Lease => "lease service",
        ComponentKind::External => "external API",
        ComponentKind::Relay => "outbox relay",
        ComponentKind::Connector => "connector",
        ComponentKind::Broker => "broker",
        ComponentKind::Topic => &format!("topic on {}", component.role),
        ComponentKind::Queue => "work queue",
        ComponentKind::View => "view",
    };
    if nodes == 1 { kind.to_owned() } else { format!("{kind} × {nodes}") }
}

pub(super) fn link_class(kind: LinkKind) -> &'static str {
    match kind {
        LinkKind::Call => "call",
        LinkKind::Transaction => "transaction",
        LinkKind::Feed => "feed",
        LinkKind::Subscription => "subscription",
        LinkKind::Webhook => "webhook",
    }
}

/// Formats a link as `shop → psp: call psp.charge, psp.refund`.
pub(super) fn describe(architecture: &Architecture, link: &Link) -> String {
    let [from, to] = [link.from, link.to].map(|index| architecture.components[index].name);
    let text = format!("{from} → {to}: {} {}", link_class(link.kind), link.names.join(", "));
    text.trim_end().to_owned()
}

fn draw_link(svg: &mut SvgWriter, kind: LinkKind, title: &str, points: &[Point]) {
    let [.., before, tip] = points else { return };
    let back = tip.x - 7.0_f64.copysign(tip.x - before.x);
    svg.group(link_class(kind), title);
    svg.path("wire", points, PathKind::Open);
    svg.path("head", &[*tip, point(back, tip.y - 4.0), point(back, tip.y + 4.0)], PathKind::Closed);
    svg.end_group();
}

fn badge_width(text: &str) -> f64 {
    10.0 + 5.6 * display_width(text) as f64
}

/// Draws a label that straddles the top edge of a box.
fn draw_badge(svg: &mut SvgWriter, class: &str, left: Point, text: &str) {
    if !text.is_empty() {
        let width = badge_width(text);
        svg.rect(class, point(left.x, left.y - 8.0), point(width, 14.0), 7.0);
        svg.text("numbers-on-badge", point(left.x + width / 2.0, left.y + 2.5), text);
    }
}

/// Formats ascending numbers as `1, 4–6`.
fn number_ranges(numbers: &[usize]) -> String {
    let range = |run: &[usize]| match run {
        [first, .., last] => format!("{first}–{last}"),
        _ => run[0].to_string(),
    };
    numbers.chunk_by(|one, next| one + 1 == *next).map(range).collect::<Vec<_>>().join(", ")
}
