//! The slices of runs with opaque statements, as on a real server, and with a delayed commit.
//!
//! The stories of other runs are tested through the command, in `tests/command/story`.

mod storage;
mod users;

use super::{Story, lines::clip_middle};
use crate::{
    base::{fields::Fields, ids::Seed, text::source::EditedText},
    engine::observe::{outline::NO_TEXT, trace::Recording, work::Work},
    scenario::{load::load, registry::Registry, run::Run},
};

/// Leaves only the text, the kind and the tables of each action, and the request of each task.
fn make_opaque(run: &mut Run) {
    let request =
        |fields: &Fields| fields.iter().filter(|(name, _)| name.as_str() == "request").collect();
    run.record
        .work
        .retain(|note| !matches!(note.work, Work::Reached { .. } | Work::Returned { .. }));
    for note in &mut run.record.work {
        if let Work::Replied { returned, .. } = &mut note.work {
            *returned = None;
        }
    }
    for note in &mut run.record.work {
        match &mut note.work {
            Work::Began { action, .. } => {
                (action.reads, action.writes) = (Vec::new(), Vec::new());
                action.fields = request(&action.fields);
            }
            Work::Started { fields, .. } => *fields = request(fields),
            _ => {}
        }
    }
}

#[test]
fn the_outline_of_a_run_tells_a_clock_jump_as_its_full_recording_does() {
    let name = "scenarios/quorum/skewed_clocks_lose_the_later_write.ron";
    let text = std::fs::read_to_string(format!("{}/{name}", env!("CARGO_MANIFEST_DIR")));
    let text = EditedText::new(text.expect("the scenario exists"));
    let plan = load(&Registry::built_in(), "skewed", &text).expect("the scenario loads");
    let run = plan.runner().run_outlined(Seed(1), NO_TEXT);
    let story = Story::about(&run, &run.judgements[0], super::Faults::Except(&[]));
    let story = story.expect("a write is lost").lines().join("\n");
    assert!(story.contains("c1's clock jumped by -700ms"), "{story}");
}

#[test]
fn a_long_step_is_clipped_between_words() {
    let line = "ran SELECT id FROM blood_unit WHERE free ORDER BY expires_on";
    assert_eq!(clip_middle(line, 40), "ran SELECT id FROM … BY expires_on");
    assert_eq!(clip_middle(&"x".repeat(20), 10), "xxxxx…xxxx");
}

#[test]
fn opaque_checkouts_show_their_accesses_of_the_rules_table_and_no_others() {
    let noise = r#"Sql("SELECT id FROM baskets"), Sql("INSERT INTO baskets (line) VALUES (1)"),"#
        .repeat(10);
    let text = format!(
        r#"Scenario(
            title: "Two checkouts of the last item",
            protocol: System(
                databases: {{"db": (schema: "
                    CREATE TABLE stock (id int PRIMARY KEY, free int); INSERT INTO stock VALUES (1, 1);
                    CREATE TABLE baskets (id serial PRIMARY KEY, line int);
                ")}},
                services: {{"web": (database: "db", handlers: [(on: Request("buy"), do: [Transaction([
                    {noise} Sql("SELECT free FROM stock WHERE id = 1"), If(when: "$free < 1", then: [Refuse("gone")]),
                    {noise} Sql("UPDATE stock SET free = free - 1 WHERE id = 1"), {noise}
                ])])])}},
            ),
            workload: Calls([(to: "web.buy", clients: 2, think: "0ms", operations_max: 1)]),
            checks: [Rules({{"covered": Finally(no_rows: "SELECT id FROM stock WHERE free < 0")}})],
            run: (for: "2s"),
        )"#
    );
    let plan =
        load(&Registry::built_in(), "opaque", &EditedText::new(text)).expect("the scenario loads");
    let mut run = plan.runner().run(Seed(1), Recording::Full);
    make_opaque(&mut run);
    let story = Story::of(&run).expect("the stock is oversold").lines().join("\n");
    for step in ["ran SELECT free FROM stock", "ran UPDATE stock", "committed an update of stock"] {
        assert_eq!(story.matches(step).count(), 2, "{step}:\n{story}");
    }
    assert!(!story.contains("baskets"), "{story}");
}

#[test]
fn a_hold_that_expires_during_a_lock_wait_is_told_with_the_wait_and_both_holds() {
    let text = r#"Scenario(
        title: "Tickets",
        protocol: System(
            databases: {"db": (preset: PostgreSql, schema: "
                CREATE TABLE events (id int PRIMARY KEY, sold int NOT NULL);
                INSERT INTO events VALUES (1, 0);
                CREATE TABLE holds (seat int PRIMARY KEY, expires timestamptz NOT NULL);
                CREATE TABLE bookings (id serial PRIMARY KEY, seat int NOT NULL);
                CREATE INDEX ON bookings (seat);
            ")},
            services: {"shop": (instances: 2, database: "db", handlers: [
                (on: Request("buy"), do: [
                    Sql("INSERT INTO holds VALUES ($seat, now() + interval '30 seconds') ON CONFLICT (seat) DO UPDATE SET expires = excluded.expires WHERE holds.expires < now()"),
                    If(when: "$rows = 0", then: [Refuse("held")]),
                    Sql("SELECT id FROM bookings WHERE seat = $seat"),
                    If(when: "$rows > 0", then: [Refuse("sold")]),
                    Transaction([
                        Sql("INSERT INTO bookings (seat) VALUES ($seat)"),
                        Sql("UPDATE events SET sold = sold + 1 WHERE id = 1"),
                    ]),
                ]),
            ])},
        ),
        workload: Calls([(to: "shop.buy", rate: "1/s", until: "80s", fields: {"seat": Between(1, 30)})]),
        checks: [Rules({"once": Always(no_rows: "SELECT seat FROM bookings GROUP BY seat HAVING count(*) > 1")})],
        chaos: (mode: Aimed),
        run: (for: "100s"),
    )"#;
    let plan = load(&Registry::built_in(), "tickets", &EditedText::new(text.to_owned()))
        .expect("the scenario loads");
    let run = plan.runner().run(Seed(27), Recording::Full);
    let story = Story::of(&run).expect("a seat is sold twice").lines().join("\n");
    for (step, count) in [
        ("was paused", 1),
        ("waited 32s for a lock", 1),
        ("ran INSERT INTO holds", 2),
        ("ran SELECT id FROM bookings", 2),
        ("committed an insert into bookings", 2),
    ] {
        assert_eq!(story.matches(step).count(), count, "{step}:\n{story}");
    }
}
