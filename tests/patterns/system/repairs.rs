//! The main repair of an incident works alone.
//!
//! Some repaired scenarios have a further measure against crashes, which would hide the original bug.

use crate::pattern::{plan, text, violates};
use splitbrain::{base::ids::Seed, checkers::Verdict};

type Replacement<'a> = (&'a str, &'a str);

#[test]
#[ignore = "slow"]
fn the_main_repair_alone_prevents_the_original_violation() {
    let insert = r#"Sql("INSERT INTO orders (id) VALUES ($order)"),"#;
    let (checkout, inserts_first) =
        (r#""checkout"), do: ["#, format!(r#""checkout"), do: [{insert}"#));
    let incidents: [(&str, &str, &[Replacement<'_>]); 5] = [
        (
            "early_webhook",
            "rules.orders_are_paid",
            &[(insert, ""), (checkout, inserts_first.as_str())],
        ),
        ("job_table", "rules.sent_once", &[("LIMIT 1", "LIMIT 1 FOR UPDATE SKIP LOCKED")]),
        (
            "missed_truncation",
            "rules.later_orders_are_picked",
            &[("truncation: false", "truncation: true")],
        ),
        (
            "poll_limit",
            "rules.uploaded_once",
            &[("consumer: (", r#"consumer: (max_poll_interval: "10min", "#)],
        ),
        (
            "skewed_lock",
            "rules.paid_once",
            &[("$expiry", "now() + interval '30 seconds'"), ("$clock", "now()")],
        ),
    ];
    for (name, property, changes) in incidents {
        let judge = |text: &str| plan(name, text, &[]).runner().judge(Seed(1)).1;
        let failing = text(&format!("system/{name}"));
        assert!(violates(property, &judge(&failing)), "{name}");
        let repaired = changes.iter().fold(failing, |text, (old, new)| text.replace(old, new));
        let result = judge(&repaired).into_iter().find(|result| result.property == property);
        assert_eq!(result.map(|result| result.verdict), Some(Verdict::Holds), "{name}");
    }
}
