//! The judge: a level holds if its edges close no circle, in some order of versions.
//!
//! ```text
//!   direct anomalies? ──▶ edges ──▶ knots? ──none──▶ holds
//!                           ▲         │ lists: the order is known ─────────────────▶ violated
//!                           │         │ else: a search for an order, in windows if the log is long
//!                           └─ found ─┘         └──none is legal──▶ the fewest of them ──▶ violated
//! ```
//!
//! What breaks a level is named by the weakest level that it breaks too.

use super::{
    Isolation, Level, Ruling,
    constraints::Settled,
    direct,
    edges::{Edge, Orders, Web},
    log::{Access, Kind, Log, NONE, Outcome},
    proof::{Anomaly, cycle, shown},
    search::{Clock, Found, WORK_MAX, order},
    windows::{Pass, Windows},
};

/// Judges a level.
pub fn judge(log: &Log, level: Level) -> Isolation {
    let counts = counting(log);
    let exercised = exercised(log, &counts);
    let committed = counts.iter().filter(|counts| **counts).count();
    let mut note = format!("{committed} transactions, {exercised} reads checked");
    let judged = Judge { log, counts };
    let mut ruling = judged.ruling(level);
    if matches!(ruling, Ruling::Violated(_)) {
        let mut kept = None;
        for weaker in Level::ALL.into_iter().filter(|weaker| *weaker < level) {
            match judged.ruling(weaker) {
                Ruling::Holds => kept = Some(weaker),
                Ruling::Violated(anomaly) => {
                    ruling = Ruling::Violated(anomaly);
                    break;
                }
                Ruling::Unknown(_) | Ruling::NotExercised => {}
            }
        }
        if let Some(kept) = kept {
            note = format!("{note}; {} holds", kept.name());
        }
    } else if exercised == 0 && ruling == Ruling::Holds {
        ruling = Ruling::NotExercised;
    }
    Isolation { level, ruling, exercised, note }
}

/// Who has committed: those who were told so, and those whose writes somebody who was has read.
fn counting(log: &Log) -> Vec<bool> {
    let committed =
        |transaction: &super::log::Transaction| transaction.outcome == Outcome::Committed;
    let mut counts: Vec<bool> = log.transactions.iter().map(committed).collect();
    for version in seen(log) {
        let writer = log.versions[version as usize].writer;
        if writer != NONE && log.transactions[writer as usize].outcome == Outcome::Unknown {
            counts[writer as usize] = true;
        }
    }
    counts
}

/// Every version that was read.
fn seen(log: &Log) -> impl Iterator<Item = u32> {
    let of_lists = log.objects.iter().flat_map(|object| object.longest.iter().copied());
    let of_registers = log.accesses.iter().filter_map(|access| match *access {
        Access::Read { version, .. } if version != NONE => Some(version),
        _ => None,
    });
    of_lists.chain(of_registers)
}

/// How many reads there are of objects that somebody writes.
fn exercised(log: &Log, counts: &[bool]) -> u64 {
    let mut is_written = vec![false; log.objects.len()];
    for version in &log.versions {
        is_written[version.object as usize] |= version.writer != NONE;
    }
    let reads = |number: u32| {
        let is_read = |access: &&Access| match **access {
            Access::List { object, .. } | Access::Read { object, .. } => {
                is_written[object as usize]
            }
            Access::Write(_) => false,
        };
        log.steps(number).iter().filter(is_read).count() as u64
    };
    (0..counts.len() as u32).filter(|number| counts[*number as usize]).map(reads).sum()
}

/// The sizes of windows, in transactions: the larger one is tried where the smaller one decides nothing.
const WINDOWS: [usize; 2] = [512, 4_096];

/// So many knots are searched for a violation that no window contains.
const KNOTS_MAX: usize = 64;

/// The work that may be spent to see whether a proof can do with less.
const LESS_MAX: u64 = WORK_MAX / 200;

/// What a level goes by.
fn way(level: Level) -> (Level, Clock) {
    let in_time = level == Level::StrictSerializable;
    (level, if in_time { Clock::Counts } else { Clock::Ignored })
}

/// Why nothing can be said, and what to do.
fn open(log: &Log, count: usize) -> String {
    let more = match log.kind {
        Kind::RwRegister => {
            "let each transaction read what it writes over, or record lists (list-append), which tell \
             the order"
        }
        Kind::ListAppend => "read each list once more at the end",
    };
    format!("the log leaves the order of versions open for {count} transactions: {more}")
}

struct Judge<'l> {
    log: &'l Log,
    counts: Vec<bool>,
}

impl Judge<'_> {
    fn ruling(&self, level: Level) -> Ruling {
        let log = self.log;
        if let Some(version) = seen(log).find(|v| log.versions[*v as usize].is_ambiguous) {
            let version = log.versions[version as usize];
            let key = log.names.text(log.objects[version.object as usize].key);
            let value = log.names.text(version.value);
            let why = "which of them a read has seen is not known. Let every write have a value of its own: \
                       a balance with the number of its transfer, such as \"100 after 7\"";
            return Ruling::Unknown(format!("{key} held {value} more than once, and {why}"));
        }
        if let Some(direct) = direct::first(log, &self.counts, level) {
            return Ruling::Violated(Box::new(shown(log, direct)));
        }
        let mut orders = self.orders();
        let is_known = match log.kind {
            Kind::ListAppend => level != Level::SnapshotIsolation,
            Kind::RwRegister => log.is_ordered || level <= Level::ReadCommitted,
        };
        let web = Web::new(log, &self.counts, &orders, level);
        let knots = web.knots();
        if knots.is_empty() {
            return Ruling::Holds;
        }
        if is_known {
            return Ruling::Violated(Box::new(cycle(log, &web, &knots)));
        }
        drop(web);
        let all: Vec<u32> =
            (0..self.counts.len() as u32).filter(|n| self.counts[*n as usize]).collect();
        let unknown = Ruling::Unknown(open(log, all.len()));
        if all.len() > WINDOWS[0]
            && let Some(ruling) = self.in_windows(&mut orders, level)
        {
            return ruling;
        }
        match self.sought(&all, level) {
            Found::Order(found) => adopt(log, &mut orders, &found),
            Found::Nothing => return Ruling::Violated(Box::new(self.fewest(all, &orders, level))),
            Found::GaveUp => return unknown,
        }
        if self.knots(&orders, level).is_empty() { Ruling::Holds } else { unknown }
    }

    /// The verdict on a long log, if windows or the knots that they leave decide it.
    fn in_windows(&self, orders: &mut Orders, level: Level) -> Option<Ruling> {
        let windows = Windows::new(self.log, &self.counts);
        let has_no_order =
            |set: &Vec<u32>| matches!(order(self.log, set, way(level), LESS_MAX), Found::Nothing);
        for size in WINDOWS {
            let violating = match windows.pass(way(level), size) {
                Pass::Violated(set) => Some(set),
                Pass::Order(found) => {
                    adopt(self.log, orders, &found);
                    let knots = self.knots(orders, level);
                    if knots.is_empty() {
                        return Some(Ruling::Holds);
                    }
                    let smallest = knots.iter().take(KNOTS_MAX);
                    smallest.map(|knot| windows.widened(knot, Settled::NOTHING)).find(has_no_order)
                }
            };
            if let Some(set) = violating {
                return Some(Ruling::Violated(Box::new(self.fewest(set, orders, level))));
            }
        }
        None
    }

    /// An order of transactions. One that real time allows too is found soonest, and keeps every level.
    fn sought(&self, set: &[u32], level: Level) -> Found {
        let serial = (Level::StrictSerializable, Clock::Counts);
        let mut ways = vec![serial];
        if level == Level::SnapshotIsolation {
            ways.push((level, Clock::Counts));
        }
        for way in ways {
            let found = order(self.log, set, way, WORK_MAX / 4);
            if matches!(found, Found::Order(_)) || way.0 == level && level == serial.0 {
                return found;
            }
        }
        order(self.log, set, (level, Clock::Ignored), WORK_MAX)
    }

    /// The transactions of each knot that an order of versions leaves, the smallest knot first.
    fn knots(&self, orders: &Orders, level: Level) -> Vec<Vec<u32>> {
        let web = Web::new(self.log, &self.counts, orders, level);
        let of_knot =
            |knot: &Vec<u32>| knot.iter().filter_map(|node| web.transaction(*node)).collect();
        let mut knots: Vec<Vec<u32>> = web.knots().iter().map(of_knot).collect();
        knots.sort_by_key(Vec::len);
        knots
    }

    /// Versions in the order in which their transactions ended; what lists tell comes first.
    fn orders(&self) -> Orders {
        let log = self.log;
        let mut orders: Orders =
            log.objects.iter().map(|object| object.longest[..].into()).collect();
        let mut is_known = vec![false; log.versions.len()];
        orders.iter().flatten().for_each(|version| is_known[*version as usize] = true);
        let end = |number: &u32| {
            let writer = &log.transactions[*number as usize];
            (writer.ended.unwrap_or(writer.invoked).rank, *number)
        };
        let counting = (0..self.counts.len() as u32).filter(|n| self.counts[*n as usize]);
        let mut writers: Vec<u32> = counting.collect();
        writers.sort_unstable_by_key(end);
        for access in writers.iter().flat_map(|number| log.steps(*number)) {
            let Access::Write(version) = *access else { continue };
            if !std::mem::replace(&mut is_known[version as usize], true) {
                orders[log.versions[version as usize].object as usize].push(version);
            }
        }
        orders
    }

    /// The proof from as few transactions as suffice: parts are let go, ever smaller ones.
    fn fewest(&self, mut set: Vec<u32>, orders: &Orders, level: Level) -> Anomaly {
        let mut part = set.len().div_ceil(2);
        loop {
            let (mut from, before) = (0, set.len());
            while from < set.len() {
                let to = (from + part).min(set.len());
                let less = [&set[..from], &set[to..]].concat();
                if matches!(order(self.log, &less, way(level), LESS_MAX), Found::Nothing) {
                    set = less;
                } else {
                    from = to;
                }
            }
            if part == 1 && set.len() == before {
                break;
            }
            part = part.div_ceil(2);
        }
        let mut counts = vec![false; self.counts.len()];
        set.iter().for_each(|number| counts[*number as usize] = true);
        let orders = self.kindest(&set, &counts, orders, level);
        let web = Web::new(self.log, &counts, &orders, level);
        let mut anomaly = cycle(self.log, &web, &web.knots());
        anomaly.sentence += ", and every other order of versions breaks it as well";
        anomaly
    }

    /// Versions in an order that the next weaker level allows: what is still wrong then is what this
    /// level adds, and has its name.
    fn kindest(&self, set: &[u32], counts: &[bool], orders: &Orders, level: Level) -> Orders {
        let weaker = [Level::Serializable, Level::SnapshotIsolation].into_iter();
        let found = weaker
            .filter(|weaker| *weaker < level)
            .find_map(|weaker| order(self.log, set, way(weaker), LESS_MAX).order());
        let mut orders = orders.clone();
        let found = found.unwrap_or_else(|| {
            followed(&Web::new(self.log, counts, &orders, Level::ReadCommitted), set)
        });
        adopt(self.log, &mut orders, &found);
        orders
    }
}

/// An order of transactions in which each follows those that it read from, or wrote behind.
fn followed(web: &Web, set: &[u32]) -> Vec<u32> {
    let (mut left, mut order) = (set.to_vec(), Vec::new());
    while !left.is_empty() {
        let follows = |edge: &Edge, number: u32| edge.to == number && left.contains(&edge.from);
        let is_next = |number: &u32| !web.edges.iter().any(|edge| follows(edge, *number));
        let place = left.iter().position(is_next).unwrap_or(0);
        order.push(left.remove(place));
    }
    order
}

/// Versions take the places that their transactions have in an order.
fn adopt(log: &Log, orders: &mut Orders, found: &[u32]) {
    let mut places: Vec<(u32, u32)> = found.iter().copied().zip(0..).collect();
    places.sort_unstable();
    let place = |version: u32| {
        let writer = log.versions[version as usize].writer;
        places.binary_search_by_key(&writer, |(number, _)| *number).ok().map(|at| places[at].1)
    };
    for (object, order) in log.objects.iter().zip(orders) {
        let rest = &mut order[object.longest.len()..];
        let at: Vec<usize> = (0..rest.len()).filter(|at| place(rest[*at]).is_some()).collect();
        let mut moved: Vec<u32> = at.iter().map(|at| rest[*at]).collect();
        moved.sort_by_key(|version| place(*version));
        at.iter().zip(moved).for_each(|(at, version)| rest[*at] = version);
    }
}
