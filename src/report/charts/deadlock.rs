//! Draws a deadlock as its cycle in the wait-for graph.
//!
//! ```text
//!       ╭──⑤──╮        t1  ① what it did before
//!     (t1)    (t2)         ⑤ what it waits for
//!       ╰──④──╯        t2  …
//! ```
//!
//! The transactions stand on a ring, and their texts beside it, so any length of cycle fits. The
//! cycle comes from the notes of a full recording, or from the waits that violate `no_deadlock`.
//!
//! Limits: one cycle per run, preferably one of the story.

use super::{Chart, cell};
use crate::{
    base::ids::{OpId, TxnId},
    checkers::trackers::lock_waits::{first_deadlock, lock_waits},
    engine::observe::work::LockWait,
    report::{
        causality::{
            deadlocks::{Cycle, unbroken},
            spans::simulated_until,
        },
        event_format::OperationFormatter,
        labels,
        picture::{Badge, CLEARANCE, Colour, FONT_SIZE, MARGIN, Picture, Width},
        prelude::*,
        story::waterfall::lock_cycle,
        svg::{PathKind, Point, point},
    },
};
use std::f64::consts::{PI, TAU};

/// Longer cycles are not drawn.
pub(in crate::report) const MEMBERS_MAX: usize = 8;
const NODE_RADIUS: f64 = 24.0;

/// A transaction that waits for the next one of its cycle.
pub(in crate::report) struct Waiter {
    /// A few characters, for the ring.
    pub(in crate::report) name: String,
    pub(in crate::report) title: String,
    pub(in crate::report) since: Time,
    /// What it did before, with the steps of the story that tell it.
    pub(in crate::report) actions: Vec<(Option<Badge>, String)>,
    pub(in crate::report) wait: (Option<Badge>, String),
    /// The failure that ended the wait.
    pub(in crate::report) failure: Option<(Option<Badge>, String)>,
}

impl Waiter {
    fn lines(&self) -> impl Iterator<Item = &(Option<Badge>, String)> {
        self.actions.iter().chain([&self.wait]).chain(&self.failure)
    }
}

pub(in crate::report) struct Deadlock {
    members: Vec<(Waiter, Colour)>,
    /// Whether the story is about it.
    pub(in crate::report) is_told: bool,
}

impl Deadlock {
    /// The members have the colours of their steps.
    pub(in crate::report) fn of(run: &Run, steps: &[Step]) -> Option<Self> {
        let (cycle, is_told) = lock_cycle(run, steps)
            .or_else(|| unbroken_cycle(run, steps))
            .or_else(|| lasting_cycle(run, steps))?;
        let members = cycle.into_iter().enumerate().map(|(nth, waiter)| {
            let badge = waiter.lines().find_map(|(badge, _)| *badge);
            let colour = badge.map(|badge| Colour::of_step(steps, &steps[badge.number - 1]));
            (waiter, colour.unwrap_or(Colour::nth(nth)))
        });
        Some(Self { members: members.collect(), is_told })
    }

    fn title(&self) -> String {
        let names: Vec<&str> = self.members.iter().map(|(waiter, _)| &*waiter.name).collect();
        format!("Deadlock: {} waits for {}", names.join(" waits for "), names[0])
    }

    fn description(&self) -> String {
        let waits = self.members.iter().map(|(own, _)| format!("{}: {}", own.title, own.wait.1));
        waits.collect::<Vec<_>>().join("; ")
    }

    pub(in crate::report) fn inline(&self) -> [String; 2] {
        Picture::inline(&self.title(), &self.description(), &|picture| self.draw(picture))
    }

    pub(super) fn chart(&self) -> Chart {
        let title = format!("{} (n = {} transactions)", self.title(), self.members.len());
        let mut picture = Picture::new(Width::Wide);
        picture.heading(&self.title());
        self.draw(&mut picture);
        let mut csv = "transaction,waits_for,deadlocked_ns,what\n".to_owned();
        let closed =
            self.members.iter().map(|(waiter, _)| waiter.since).fold(Time::ZERO, Time::max);
        for (nth, (waiter, _)) in self.members.iter().enumerate() {
            let next = &self.members[(nth + 1) % self.members.len()].0;
            let [own, next, what] =
                [&waiter.title, &next.title, &waiter.wait.1].map(|text| cell(text));
            csv += &format!("{own},{next},{},{what}\n", closed.as_nanos());
        }
        Chart { svg: picture.document(&title, &self.description(), ""), title, csv }
    }

    fn draw(&self, picture: &mut Picture) {
        let radius = (15.0 * self.members.len() as f64).max(66.0);
        let top = picture.y;
        let size = 2.0 * (radius + NODE_RADIUS + MARGIN);
        let is_wide = picture.form == Width::Wide;
        let left = if is_wide { size + 3.0 * MARGIN } else { MARGIN };
        picture.y += if is_wide { 0.0 } else { size };
        for (waiter, colour) in &self.members {
            picture.y += 12.0;
            picture.text_block(left, &waiter.title, *colour);
            for (badge, text) in waiter.lines() {
                picture.step(left + 2.0 * CLEARANCE, badge.map(|badge| (badge, *colour)), text);
            }
        }
        picture.y = picture.y.max(top + size);
        let centre = match is_wide {
            true => point(MARGIN + size / 2.0, top.midpoint(picture.y)),
            false => point(picture.width / 2.0, top + size / 2.0),
        };
        self.draw_ring(&mut picture.svg, centre, radius);
        picture.footnote("An arrow leads from a transaction to the one that it waits for.");
    }

    fn draw_ring(&self, svg: &mut SvgWriter, centre: Point, radius: f64) {
        const SEGMENTS: u8 = 16;
        let at = |angle: f64, radius: f64| {
            point(centre.x + radius * libm::cos(angle), centre.y + radius * libm::sin(angle))
        };
        let sector = TAU / self.members.len() as f64;
        let gap = (NODE_RADIUS + 4.0) / radius;
        svg.text("tinted middle strong red", point(centre.x, centre.y + 4.0), "deadlock");
        for (nth, (waiter, colour)) in self.members.iter().enumerate() {
            let angle = PI + sector * nth as f64;
            let from = angle + gap;
            let tip = angle + sector - gap;
            let to = tip - 10.0 / radius;
            let along =
                |nth: u8| at(from + (to - from) * f64::from(nth) / f64::from(SEGMENTS), radius);
            let arc: Vec<Point> = (0..=SEGMENTS).map(along).collect();
            svg.path(&colour.on("curve"), &arc, PathKind::Open);
            let head = [at(to, radius - 5.0), at(tip, radius), at(to, radius + 5.0)];
            svg.path(&colour.on("solid"), &head, PathKind::Closed);
            let node = at(angle, radius);
            svg.circle(&colour.on("mark"), node, NODE_RADIUS);
            let name = labels::shorten(&waiter.name, 1.15 * FONT_SIZE, 2.0 * NODE_RADIUS);
            svg.text("middle strong", point(node.x, node.y + 4.0), &name);
            if let Some(badge) = waiter.wait.0 {
                badge.draw(svg, at(from.midpoint(to), radius), *colour);
            }
        }
    }
}

/// Returns the first deadlock that a store noted and none of whose transactions succeeded, and
/// whether one of them is in the story.
fn unbroken_cycle(run: &Run, steps: &[Step]) -> Option<(Vec<Waiter>, bool)> {
    let Cycle { note, waits: cycle } = unbroken(run).find(|it| it.waits.len() <= MEMBERS_MAX)?;
    let mut waiters = Vec::new();
    for (nth, LockWait { op, key, is_held }) in cycle.iter().enumerate() {
        let next = TxnId::from(cycle[(nth + 1) % cycle.len()].op);
        let reason = if *is_held { "holds" } else { "requested earlier" };
        let wait = format!("waits for the lock of key {key}, which {next} {reason}");
        waiters.push(waiter(run, steps, *op, note.at, (None, wait))?);
    }
    let is_told = waiters.iter().any(|waiter| waiter.actions[0].0.is_some());
    Some((waiters, is_told))
}

/// Returns the deadlock that violates `no_deadlock`, which can span several nodes.
fn lasting_cycle(run: &Run, steps: &[Step]) -> Option<(Vec<Waiter>, bool)> {
    let limit = run.finding("no_deadlock").deadline?.limit;
    let cycle = first_deadlock(&mut lock_waits(&run.signals, simulated_until(run)), limit)?;
    let mut waiters = Vec::new();
    for wait in &cycle {
        let node = run.catalog.node(wait.node);
        let text =
            format!("waits at {node} for the lock of key {}, behind {}", wait.key, wait.blocker);
        let is_wait = |step: &Step| (step.at, step.node) == (wait.began.at, Some(wait.node));
        let badge = Badge::select(steps, &is_wait).last().copied();
        waiters.push(waiter(run, steps, wait.waiter.into(), wait.began.at, (badge, text))?);
    }
    (waiters.len() <= MEMBERS_MAX).then_some((waiters, true))
}

fn waiter(
    run: &Run,
    steps: &[Step],
    op: OpId,
    since: Time,
    wait: (Option<Badge>, String),
) -> Option<Waiter> {
    let entry = run.history.iter().find(|entry| entry.op == op)?;
    let badge = Badge::select(steps, &|step| step.operation == Some(op)).first().copied();
    let request = OperationFormatter::of(run).format_request(entry);
    let name = TxnId::from(op).to_string();
    Some(Waiter {
        title: format!("transaction {name}"),
        name,
        since,
        actions: vec![(badge, format!("{} requested {request}", entry.client))],
        wait,
        failure: None,
    })
}
