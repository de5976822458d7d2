//! Checks that a user's program or protocol repeats a run, and explains where it does not.
//!
//! ```text
//!   seed ──▶ this thread's child ──▶ a b c d …
//!        └─▶ a new child         ──▶ a b x y …    the first differing event, and likely causes
//! ```
//!
//! A new process has other addresses and none of the state that earlier runs left behind, so it
//! exposes dependencies that a rerun in the same process would miss.

mod reports;

pub(super) use self::reports::ReportHasher;
use super::{block::PanicCatcher, shrink::CapturedRun};
use crate::{
    engine::{
        events::{custom::DecodedValue, named::NamedEvent},
        observe::work::Work,
        sim::cancel::CANCELLED_MESSAGE,
    },
    protocols::blocks::program::with_fresh_child,
    search::prelude::*,
    vocabulary::{blueprint::server::with_fresh_copies, sentences::describe_event},
};

/// The usual reasons that a program behaves differently in two runs of one seed.
pub(super) const LIKELY_CAUSES: &str = "likely causes: state in a library that outlives a \
    run, the order of a set of objects, an address such as `id(x)`, files, process ids, or real entropy, clocks, threads or \
    sockets (in Python, those of an extension module)";

const PROTOCOL_CAUSES: &str = "likely causes: the order of a `HashMap` or `HashSet`, a `static` that \
    outlives a run, an address, or real entropy, clocks or threads, also in a library";

const BYTES_CAUSES: &str = "likely causes: a timestamp, a salt or an id in that file; fix it, or \
    let `KeyValue` tolerate such bytes with the setting `varying_bytes: true`";

/// The number of reruns that search for a difference. The order of a small set is often the same.
const RERUNS_MAX: usize = 8;

const SQL_CAUSES: &str = "likely causes: the real clock, as in 'now'::timestamptz or in SQL that a routine \
    builds, transaction or process ids, or the random bytes of an extension";

/// The maximum number of characters shown of an event's text.
const TEXT_MAX: usize = 160;
/// The number of characters shown before and after the start of a difference.
const CONTEXT: usize = 30;

/// Runs a seed of a scenario with a program twice, and describes the first difference, if any.
pub(crate) fn find(plan: &Plan, seed: Seed, catch: &PanicCatcher) -> Option<String> {
    if !plan.catalog.uses_processes() {
        return None;
    }
    if !plan.catalog.traced_program.is_empty() {
        super::repetition::warn_unless_run_repeats(plan, seed, catch);
        return None;
    }
    let record = || {
        let captured = CapturedRun::of(plan, seed, catch);
        (captured.panic.as_deref() != Some(CANCELLED_MESSAGE)).then_some(captured)
    };
    let one = record()?;
    let other = with_fresh_child(|| with_fresh_copies(record))?;
    let requests = differing_requests(&one.run, &other.run);
    if let Some([Executed { sql: statement, .. }, _]) =
        requests.filter(|[one, other]| one.request == other.request)
    {
        return Some(format!(
            "the SQL is not deterministic: two runs get different results from `{statement}`; {SQL_CAUSES}"
        ));
    }
    // A trace abbreviates statements, and a description clips the trace's text.
    let statements = requests.map(|requests| requests.map(|request| request.whole));
    let difference = if let Some(event) = differing_event(plan, &one.run, &other.run, statements) {
        event
    } else if let Some(difference) = differing_report(plan, &one.run, &other.run) {
        difference
    } else if one.fingerprints() != other.fingerprints() {
        "two runs have the same events but different failures".to_owned()
    } else {
        return None;
    };
    Some(match plan.catalog.runs_program {
        true => format!("the program is not deterministic: {difference}; {LIKELY_CAUSES}"),
        false => format!("the SQL is not deterministic: {difference}; {SQL_CAUSES}"),
    })
}

/// Repeats a recorded run until a rerun has other events, and describes the first of them.
pub(crate) fn locate(
    plan: &Plan,
    run: &Run,
    rerun: &mut dyn FnMut() -> Option<Run>,
) -> Option<String> {
    let mut reruns = std::iter::from_fn(rerun).take(RERUNS_MAX);
    let other = reruns.find(|other| other.hash != run.hash && !run.is_unrecorded())?;
    let event = differing_event(plan, run, &other, None)?;
    let causes = if plan.catalog.runs_program {
        LIKELY_CAUSES
    } else if differs_in_written_bytes(run, &other) {
        BYTES_CAUSES
    } else {
        PROTOCOL_CAUSES
    };
    Some(format!("{} is not deterministic: {event}; {causes}", plan.protocol))
}

/// Returns whether two runs first differ in the bytes of the same write to a file.
fn differs_in_written_bytes(one: &Run, other: &Run) -> bool {
    let first = one.entries.iter().zip(&other.entries).find(|(one, other)| one.word != other.word);
    first.is_some_and(|(one, other)| one.kind == TraceKind::FileWrite && one.text == other.text)
}

/// Like [`locate`], for a seed that has not been recorded yet.
pub(super) fn locate_in_seed(plan: &Plan, seed: Seed, catch: &PanicCatcher) -> Option<String> {
    let mut record = || {
        let captured = CapturedRun::of(plan, seed, catch);
        (captured.panic.as_deref() != Some(CANCELLED_MESSAGE)).then_some(captured.run)
    };
    locate(plan, &record()?, &mut record)
}

/// Describes the first event in which two runs differ. `texts` replace those of the two events.
fn differing_event(
    plan: &Plan,
    one: &Run,
    other: &Run,
    texts: Option<[&str; 2]>,
) -> Option<String> {
    let entries = &one.entries;
    let others = &other.entries;
    let same = entries.iter().zip(others).take_while(|(one, other)| one.word == other.word).count();
    if same == entries.len().max(others.len()) {
        return None;
    }

    let [first, second] = [entries, others].map(|entries| describe(plan, entries.get(same)));
    let own_texts = [entries, others].map(|entries| entries.get(same).map_or("", |it| &*it.text));
    let event = format!("two runs first differ at event #{}", same + 1);
    Some(match around_difference(texts.unwrap_or(own_texts)).filter(|_| first == second) {
        Some([one, other]) => {
            format!("{event}, {first}: it has `{one}` in one, `{other}` in the other")
        }
        None if first == second => format!("{event}, {first}, in bytes that are not shown"),
        None => format!("{event}: {first} in one, {second} in the other"),
    })
}

/// A request to a server, with the digests of its bytes and of its answer.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Executed<'a> {
    sql: &'a str,
    whole: &'a str,
    request: u64,
    answer: u64,
}

/// Returns the first requests to a server that differ, or that get different answers.
fn differing_requests<'a>(one: &'a Run, other: &'a Run) -> Option<[Executed<'a>; 2]> {
    let [ones, others] = [one, other].map(|run| {
        run.record.work.iter().filter_map(|note| match note.work {
            Work::Executed { ref sql, ref whole, digests: [request, answer] } => {
                Some(Executed { sql, whole, request, answer })
            }
            _ => None,
        })
    });
    ones.zip(others).find(|(one, other)| one != other).map(Into::into)
}

/// Returns the part of each text around their first difference, if they have one.
fn around_difference(texts: [&str; 2]) -> Option<[String; 2]> {
    let [one, other] = texts;
    let same = one.chars().zip(other.chars()).take_while(|(one, other)| one == other).count();
    let excerpt =
        |text: &str| text.chars().skip(same.saturating_sub(CONTEXT)).take(2 * CONTEXT).collect();
    (one != other).then(|| texts.map(excerpt))
}

fn differing_report(plan: &Plan, one: &Run, other: &Run) -> Option<String> {
    let [ones, others] = [one, other].map(|run| reports::reported(&run.signals));
    let is_same = |(one, other): &(&DecodedValue, &DecodedValue)| {
        (one.signal.at, &one.said) == (other.signal.at, &other.said)
    };
    let same = ones.iter().zip(&others).take_while(is_same).count();
    let [first, second] = [&ones, &others].map(|values| {
        let Some(value) = values.get(same) else { return "nothing".to_owned() };
        let text = NamedEvent::decode(&value.said).map_or("a value".to_owned(), |event| {
            let fields = event.fields.iter().map(|(name, value)| (name, value));
            describe_event(event.name.as_str(), fields)
        });
        let node = plan.catalog.node(value.node);
        let at = value.signal.at;
        format!("`{text:.TEXT_MAX$}` ({node}, at {at})")
    });
    (same < ones.len().max(others.len()))
        .then(|| format!("two runs emit different events: {first} in one, {second} in the other"))
}

fn describe(plan: &Plan, entry: Option<&TraceEntry>) -> String {
    let Some(TraceEntry { at, kind, who, peer, text, .. }) = entry else {
        return "the end".to_owned();
    };
    let mut place = plan.catalog.endpoint(*who);
    if who != peer {
        let preposition = match kind {
            TraceKind::Deliver | TraceKind::End => "from",
            _ => "to",
        };
        place += &format!(" {preposition} {}", plan.catalog.endpoint(*peer));
    }
    let text: String = text.chars().take(TEXT_MAX).collect();
    let event = format!("{} {text}", format!("{kind:?}").to_lowercase());
    format!("`{}` ({place}, at {at})", event.trim_end())
}
