//! Charts the leaders of a Raft cluster over time, and each node's log at the decisive moments.
//!
//! ```text
//!       (a) (b) (c) (d)              the logs at each moment: elections, the violation, the end
//!   n0  ▬1▬▬▬       ▬4▬▬             a bar per leader and term, and one while it is down
//!   n4        ▬3▬▬        ▬5▬▬▬▬
//! ```
//!
//! The chart reads only the named events of `vocabulary::raft`, so it appears for any implementation
//! that emits them.
//!
//! Limits: at most six moments. No event reports recovery, so an unsynced entry that a crash loses
//! stays in the picture until the node's next append or election, and a restarted node has no commit
//! index until it reports one.

mod log;
mod replay;
mod table;

use super::{
    Chart,
    caption::{Caption, violations},
    faults,
    frame::{axis_end, cell},
    lanes,
    scene::{EVENT, Group, Item, Scene},
};
use crate::report::{
    causality::spans::TimeSpan,
    picture::{Colour, Picture, Width},
    prelude::*,
    text::plural,
};
use replay::Replay;
use std::fmt::Write as _;

const DESCRIPTION: &str = "Above, the log of each node at the lettered moments: a cell per index, \
    coloured and labelled by term, and dashed until the node has committed it. Below, a bar for each \
    leader, labelled with its term.";

/// The logs and the leaders of a run.
pub(super) struct Logs<'a> {
    run: &'a Run,
    replay: Replay<'a>,
}

impl<'a> Logs<'a> {
    /// Returns `None` if the run has no event of Raft.
    pub(super) fn of(run: &'a Run) -> Option<Self> {
        Some(Self { run, replay: Replay::of(run)? })
    }

    pub(super) fn draw_table(&self, picture: &mut Picture, steps: &[Step]) {
        table::draw(picture, self.run, &self.replay, steps);
    }

    /// Returns a lane per leader, with a bar for each of its terms.
    fn leaders(&self) -> Scene {
        let mut scene = Scene::new("the logs and the leaders");
        for TimeSpan { subject: (node, term), since, until } in &self.replay.leaders {
            let style = ("leader, in the colour of its term", table::term_colour(*term));
            let bar = Item::bar(*since, until.unwrap_or(Time::MAX), format!("term {term}"), style);
            scene.add(Group::Nodes, self.run.catalog.node(*node), bar);
        }
        scene
    }
}

pub(super) fn raft_logs(run: &Run) -> Option<Chart> {
    let logs = Logs::of(run)?;
    let spans = RunSpans::of(run);
    let mut scene = logs.leaders();
    for TimeSpan { subject, since, until } in &spans.down {
        let bar =
            Item::bar(*since, until.unwrap_or(Time::MAX), String::new(), ("down", Colour::Red));
        scene.add(Group::Nodes, run.catalog.node(subject.node), bar);
    }
    for TimeSpan { since, until, .. } in &spans.partitions {
        let bar = Item::bar(
            *since,
            until.unwrap_or(Time::MAX),
            String::new(),
            ("partition", Colour::Grey),
        );
        scene.add(Group::Faults, "partitions", bar);
    }
    for (letter, moment) in ('a'..).zip(&logs.replay.moments) {
        scene.add(Group::Phases, "moments", Item::marker(moment.at, format!("({letter})"), EVENT));
    }
    scene.marker = violations(run).first().and_then(|violation| violation.marker(run));
    scene.is_linear = true;
    scene.include(Time::ZERO);
    scene.include(axis_end(run));
    scene.crop();
    let title = title(&logs.replay);
    let mut picture = Picture::new(Width::Wide);
    picture.heading(&title);
    logs.draw_table(&mut picture, &[]);
    lanes::draw(&mut picture, &scene, 0.0);
    Caption::of(run, &faults::of(run, &spans)).draw(&mut picture);
    let svg = picture.document(&title, DESCRIPTION, "");
    Some(Chart { title, svg, csv: to_csv(run, &logs.replay) })
}

fn title(replay: &Replay<'_>) -> String {
    let elections = plural(replay.leaders.len() as u64, "election");
    let finding = match (replay.violation, replay.leaders.iter().map(|it| it.subject.1).max()) {
        (Some(witness), _) => witness.sentence.clone(),
        (None, Some(term)) => {
            format!("Raft logs: committed up to index {} by term {term}", replay.commit_index_max)
        }
        (None, None) => "Raft logs: no leader was elected".to_owned(),
    };
    format!("{finding} (n = {elections})")
}

/// Returns a row per leader, then a row per moment, node and run of entries with the same term.
fn to_csv(run: &Run, replay: &Replay<'_>) -> String {
    let mut csv =
        "what,node,term,since_ns,until_ns,moment,role,commit_index,first_index,last_index\n"
            .to_owned();
    for TimeSpan { subject: (node, term), since, until } in &replay.leaders {
        let until = until.map_or_else(String::new, |until| until.as_nanos().to_string());
        let node = cell(run.catalog.node(*node));
        let since = since.as_nanos();
        _ = writeln!(csv, "leader,{node},{term},{since},{until},,,,,");
    }
    for (letter, moment) in ('a'..).zip(&replay.moments) {
        for (node, state) in replay.nodes.iter().zip(&moment.states) {
            let node = cell(run.catalog.node(*node));
            let at = moment.at.as_nanos();
            let role = match state.leader_term {
                Some(_) => "leader",
                None if state.is_down => "down",
                None => "follower",
            };
            let status = format!("{at},,{letter},{role},{}", state.commit_index);
            if state.log.last_index() == 0 {
                _ = writeln!(csv, "log,{node},,{status},,");
            }
            for (indexes, term) in state.log.runs() {
                let (first, last) = indexes.into_inner();
                _ = writeln!(csv, "log,{node},{term},{status},{first},{last}");
            }
        }
    }
    csv
}
