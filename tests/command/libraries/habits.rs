//! What libraries do that a simulator must cope with: hash order, endless replies, state and `Instant`s.
//!
//! ```text
//!   one protocol, Habits(habit: …) ──▶ run · sweep · explore
//! ```

use super::assert_contains;
use crate::subprocess;
use serde::{Deserialize, Serialize};
use splitbrain::{
    base::text::source::EditedText, checkers::Verdict, prelude::*, scenario::load::load,
};
use std::{
    cell::Cell,
    fs,
    path::Path,
    sync::atomic::{AtomicU16, Ordering},
};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
enum Habit {
    /// From its 40th tick on, n1 sends to a peer that differs from run to run.
    #[default]
    ChoosesPeer,
    /// The nodes answer each refusal with a refusal, up to this number.
    Refuses(u32),
    /// Every tick updates the library, which an invariant reads.
    Counts,
    /// Every tick checks that the clock has advanced by the timer's delay.
    ReadsWallClock,
    ReadsMonotonicClock,
    /// A lease by the monotonic clock is asserted never to expire.
    OutlivesLease,
    /// n1 stores a request, and repeats its message to n2 until that is acknowledged.
    Replicates,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Config {
    habit: Habit,
    /// Whether the invariant fails from the start.
    is_broken: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Message {
    Version(u32),
    GoAway(u32),
    Copy(i64),
    Copied(i64),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Record {
    Value(i64),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Tick;

#[derive(Clone, Debug, Serialize)]
struct Habits {
    ticks: u32,
    library: Replayable<u32>,
    last_reading: Option<u64>,
    is_wrong: bool,
    waiting: Option<(OpId, i64)>,
}

const TICK: Duration = Duration::from_millis(10);
const LEASE: Duration = Duration::from_millis(300);

/// Stands in for the order of a `HashSet`, which might be equal in two runs by chance.
static BOOTS: AtomicU16 = AtomicU16::new(0);

thread_local! {
    static UPDATES: Cell<u32> = const { Cell::new(0) };
}

impl Habits {
    fn check_clock(&mut self, nanos: u64) {
        self.is_wrong |= self.last_reading.is_some_and(|last| nanos < last + TICK.as_nanos());
        self.last_reading = Some(nanos);
    }
}

impl Protocol for Habits {
    const NAME: &'static str = "Habits";
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Tick;
    type Step = NoSteps;

    fn topology(config: &Config) -> Vec<NodeSpec> {
        let peer = |name| NodeSpec::new(name, "peer");
        let has_clients = config.habit == Habit::Replicates;
        let first = if has_clients { peer("n1").serving_clients() } else { peer("n1") };
        vec![first, peer("n2"), peer("n3")]
    }

    fn new(_: &Config, _: NodeId) -> Self {
        let library = Replayable::new((), |()| 0);
        Self { ticks: 0, library, last_reading: None, is_wrong: false, waiting: None }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        match ctx.config().habit {
            _ if ctx.me() != NodeId(0) => {}
            Habit::Refuses(_) => ctx.send(NodeId(1), Message::GoAway(1)),
            _ => ctx.set_timer(TICK, Tick),
        }
    }

    fn on_timer(&mut self, Tick: Tick, ctx: &mut Ctx<'_, Self>) {
        self.ticks += 1;
        match ctx.config().habit {
            Habit::ChoosesPeer if self.ticks == 40 => {
                let peer = NodeId(1 + BOOTS.fetch_add(1, Ordering::Relaxed) % 2);
                ctx.send(peer, Message::Version(self.ticks));
            }
            Habit::Counts => self.library.update((), |count, ()| {
                UPDATES.set(UPDATES.get() + 1);
                *count += 1;
            }),
            Habit::ReadsWallClock => self.check_clock(ctx.now().as_nanos()),
            Habit::ReadsMonotonicClock => self.check_clock(ctx.monotonic_now().as_nanos()),
            Habit::OutlivesLease => {
                let now = ctx.monotonic_now().as_nanos();
                self.is_wrong |= *self.last_reading.get_or_insert(now) + LEASE.as_nanos() < now;
            }
            Habit::Replicates => {
                ctx.send(NodeId(1), Message::Copy(self.waiting.map_or(0, |(_, value)| value)));
            }
            Habit::ChoosesPeer | Habit::Refuses(_) => {}
        }
        ctx.set_timer(TICK, Tick);
    }

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_, Self>) {
        let Operation::Write { value, .. } = operation else { return };
        self.waiting = Some((op, value));
        self.apply(ctx.write_synced(Record::Value(value)));
        ctx.send(NodeId(1), Message::Copy(value));
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_, Self>) {
        match (message, ctx.config().habit) {
            (Message::GoAway(count), Habit::Refuses(max)) if count < max => {
                ctx.send(from, Message::GoAway(count + 1));
            }
            (Message::Copy(value), _) => ctx.send(from, Message::Copied(value)),
            (Message::Copied(value), _) => {
                if let Some((op, _)) = self.waiting.take_if(|(_, own)| *own == value) {
                    ctx.reply(op, Answer::Done);
                }
            }
            (Message::GoAway(_) | Message::Version(_), _) => {}
        }
    }

    fn apply(&mut self, _: Logged<Record>) {}

    fn invariants() -> Vec<Invariant<Self>> {
        vec![Invariant::always("sound", |cluster| {
            let is_counted = |node: &Self| {
                cluster.config().habit != Habit::Counts || *node.library == node.ticks
            };
            !cluster.config().is_broken
                && cluster.nodes().all(|node| !node.is_wrong && is_counted(&node))
        })]
    }
}

fn registry() -> Registry {
    Registry::built_in().with_protocol::<Habits>()
}

fn scenario(settings: &str, rest: &str) -> String {
    format!(
        r#"Scenario(title: "x", protocol: Habits({settings}), network: (latency: Fixed("2ms")),
           {rest} run: (for: "1s"))"#
    )
}

/// Runs a command on a scenario, checks its exit code and returns its output.
#[track_caller]
fn call(name: &str, scenario: &str, command: &str, code: i32) -> String {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("habits").join(name);
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("x.ron"), scenario).unwrap();
    let host = "libraries::habits::nondeterminism_is_located_at_its_first_differing_event";
    let output = subprocess::command(host, command).current_dir(folder).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{command}: {text}");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn holds(scenario: &str, seed: u64) -> bool {
    let plan = load(&registry(), "x", &EditedText::new(scenario)).unwrap();
    plan.runner().judge(Seed(seed)).1[0].verdict == Verdict::Holds
}

#[test]
fn nondeterminism_is_located_at_its_first_differing_event() {
    subprocess::serve("habits", &registry());
    let text = scenario("habit: ChoosesPeer", "");
    let located = ["`send Version(40)` (n1 to n2, at 400ms)", "(n1 to n3, at 400ms)", "`HashSet`"];
    assert_contains(&call("order", &text, "run x.ron --verify-determinism", 5), &located);
    assert_contains(&call("order", &text, "sweep x.ron -n 64 -j 1", 5), &located);
}

#[test]
fn an_endless_exchange_gets_a_warning_and_a_step_in_every_story() {
    let sentence = "n1 and n2 exchanged GoAway 500 times, until the end";
    let endless = scenario("habit: Refuses(1000000)", "");
    assert_contains(&call("endless", &endless, "run x.ron", 0), &["warning[SB0502]", sentence]);
    assert_contains(&call("endless", &endless, "sweep x.ron -n 2", 0), &[sentence]);

    let failing = scenario("habit: Refuses(1000000), is_broken: true", "");
    assert_contains(&call("endless", &failing, "run x.ron", 1), &[&format!("0.002s {sentence}")]);

    for finite in ["habit: Refuses(400)", "habit: Counts"] {
        assert!(!call("endless", &scenario(finite, ""), "run x.ron", 0).contains("exchanged"));
    }
}

#[test]
fn an_invariant_over_a_replayable_repeats_each_update_once() {
    UPDATES.set(0);
    assert!(holds(&scenario("habit: Counts", ""), 1));
    // Replaying the history for each of the 100 checks would take 5,050 more.
    assert_eq!(UPDATES.get(), 2 * 100);
}

const JUMP: &str =
    r#"faults: [(id: "jump", when: At("455ms"), do: JumpClock(node: "n1", by: "-300ms"))],"#;

#[test]
fn the_monotonic_clock_keeps_pace_with_timers_and_ignores_a_jump() {
    assert!(!holds(&scenario("habit: ReadsWallClock", JUMP), 1));
    let skewed = format!(r#"{JUMP} clocks: (offset_max: "50ms", drift_max: "100000ppm"),"#);
    for seed in 1..=5 {
        assert!(holds(&scenario("habit: ReadsMonotonicClock", &skewed), seed));
    }
}

#[test]
fn explore_lets_the_monotonic_clock_advance_but_never_go_back() {
    let explore = |habit: &str, code| {
        call("explore", &scenario(habit, JUMP), "explore x.ron --firings 3 --crashes 0", code)
    };
    assert_contains(&explore("habit: ReadsWallClock", 1), &["sound"]);
    assert_contains(&explore("habit: ReadsMonotonicClock", 0), &["exhausted"]);
    // Three firings take only 30 ms if they are punctual, but a timer may be late.
    assert_contains(&explore("habit: OutlivesLease", 1), &["sound"]);
}

#[test]
fn the_pass_of_a_protocol_without_facts_or_topics_tells_its_fault_and_the_recovery() {
    let rest = r#"workload: Requests([
            (at: "5ms", ask: Write(key: 0, value: 6)), (at: "105ms", ask: Write(key: 0, value: 7))]),
        faults: [(id: "crash", when: At("100ms"), do: Crash(node: "n2", down: "25ms"))],"#;
    let screen = call("pass", &scenario("habit: Replicates", rest), "run x.ron", 0);
    let steps = [
        "n2 crashed and was down for 25ms",
        "write 7 to key 0 (o2) → succeeded",
        "Value(7)",
        "Copy(7) from n1 to n2 was lost",
        "n2 sent Copied(7) to n1",
    ];
    assert_contains(&screen, &steps);
}
