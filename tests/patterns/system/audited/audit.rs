//! A naive audit: looks up each acknowledged write, event and effect in the final state.
//!
//! ```text
//!   an acknowledged stamp ──▶ is it stored?  ──▶ did each subscriber finish with its event?
//!   an effect's stamps    ──▶ are they stored?        a table's last stamps ══ its view's
//! ```
//!
//! It compares field values, and knows nothing of commit positions, event ids or intents.

use super::{
    design::{Design, Nesting, Output, Stage, Success},
    outcome::{Event, Outcome},
};
use serde_json::Value;
use splitbrain::base::time::Time;
use std::collections::BTreeMap;

/// Work that starts later may still be in progress at the end.
const CUTOFF: Time = Time::from_millis(4_500);

/// Recomputes the five `EndToEnd` properties from a run's events and final state, independently of
/// the checker. Returns each property's name and its first violation, if any.
pub(super) fn first_violations(
    design: &Design,
    outcome: &Outcome,
) -> [(&'static str, Option<String>); 5] {
    let audit = Audit { design, outcome };
    let first = |check: &dyn Fn(&Stage) -> Option<String>| design.stages.iter().find_map(check);
    [
        (
            "end_to_end.writes_kept",
            first(&|stage| audit.lost_write(stage).or_else(|| audit.success_without_write(stage))),
        ),
        (
            "end_to_end.events_delivered",
            first(&|stage| audit.lost_event(stage)).or_else(|| audit.lost_webhook()),
        ),
        (
            "end_to_end.no_orphans",
            first(&|stage| {
                audit.effect_without_write(stage).or_else(|| audit.event_without_write(stage))
            }),
        ),
        ("end_to_end.sagas_end", first(&|stage| audit.unfinished_saga(stage))),
        ("end_to_end.views_match", first(&|stage| audit.stale_view(stage))),
    ]
}

/// Returns whether a relayed write was lost and then made again with the same stamp. The audit cannot
/// tell from which of the two commits its event stems.
pub(super) fn has_ambiguous_event(design: &Design, outcome: &Outcome) -> bool {
    let audit = Audit { design, outcome };
    let is_relayed =
        |stage: &&Stage| matches!(stage.output, Some(Output::Outbox | Output::Capture));
    design.stages.iter().filter(is_relayed).any(|stage| {
        audit.stored_writes(stage).iter().any(|write| audit.has_lost_commit(stage, write))
    })
}

struct Audit<'a> {
    design: &'a Design,
    outcome: &'a Outcome,
}

fn is_before_cutoff(event: &Event) -> bool {
    event.at <= CUTOFF
}

fn array_items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

impl Audit<'_> {
    /// Returns the events whose name has this prefix and one of these suffixes.
    fn events(&self, prefix: &str, suffixes: &[&str]) -> Vec<&Event> {
        let matches = |Event { name, .. }: &&Event| {
            name.starts_with(prefix) && suffixes.iter().any(|ending| name.ends_with(ending))
        };
        self.outcome.events.iter().filter(matches).collect()
    }

    /// Returns the events whose name is `prefix` followed by the stage's index.
    fn stage_events(&self, prefix: &str, stage: &Stage) -> Vec<&Event> {
        self.events(&format!("{prefix}{}", stage.index), &[""])
    }

    /// Returns the events that were published to this pipeline stage's topic.
    fn published(&self, stage: &Stage) -> Vec<&Event> {
        self.events(&format!("topic{}", stage.index), stage.event_names())
    }

    /// Describes the first charge whose webhook was never handled, if any. Webhook ids count the
    /// charges in order, from 1.
    fn lost_webhook(&self) -> Option<String> {
        let stages = self.design.stages.iter().filter(|stage| stage.has_webhook);
        let names: Vec<String> = stages.map(|stage| format!("api.charge{}", stage.index)).collect();
        let effects = self.outcome.events.iter().filter(|event| names.contains(&event.name));
        let handled = self.events("hooks.", &[".succeeded"]);
        let mut due = effects.zip(1_u64..).filter(|(effect, _)| is_before_cutoff(effect));
        let (lost, _) =
            due.find(|(_, id)| find_by_field(&handled, "event_id", &(*id).into()).is_none())?;
        Some(format!("no webhook was handled for {lost:?}"))
    }

    /// Returns the writes in a stage's database: on the primary, or else on the replica that an
    /// operator would promote.
    fn stored(&self, stage: &Stage) -> &[Value] {
        let prefix = format!("db{}_", stage.database);
        let replicas = self.outcome.nodes.iter().filter(|(name, _)| name.starts_with(&prefix));
        let best = replicas.map(|(_, data)| data).max_by_key(|data| {
            (data["is_primary"].as_bool(), data["term"].as_u64(), data["entries"].as_u64())
        });
        best.map_or(&[], |data| array_items(&data["writes"]))
    }

    fn is_stored(&self, stage: &Stage, write: &Event) -> bool {
        let stamp = stage.stamp_field();
        let is_same = |record: &Value| {
            record["name"] == write.name && record["fields"][&stamp] == write.fields[&stamp]
        };
        self.stored(stage).iter().any(is_same)
    }

    /// Returns whether a write was committed more often than it appears in the final database.
    /// Counts are compared because a retry can repeat a lost write under the same write id.
    fn has_lost_commit(&self, stage: &Stage, write: &Event) -> bool {
        let stamp = stage.stamp_field();
        let is_same = |name: &Value, fields: &Value| {
            *name == write.name && fields[&stamp] == write.fields[&stamp]
        };
        let stored =
            self.stored(stage).iter().filter(|record| is_same(&record["name"], &record["fields"]));
        let commits = self.acknowledged_writes(stage).into_iter();
        commits.filter(|record| is_same(&record.name.as_str().into(), &record.fields)).count()
            > stored.count()
    }

    fn acknowledged_writes(&self, stage: &Stage) -> Vec<&Event> {
        [self.stage_events("table", stage), self.events(&stage.service_name(), &[".saga.started"])]
            .concat()
    }

    /// Returns the acknowledged writes that are still in the database at the end of the run.
    fn stored_writes(&self, stage: &Stage) -> Vec<&Event> {
        let mut writes = self.acknowledged_writes(stage);
        writes.retain(|write| self.is_stored(stage, write));
        writes
    }

    /// Describes the first acknowledged write that is missing from the final database, if any.
    fn lost_write(&self, stage: &Stage) -> Option<String> {
        let lost = self
            .acknowledged_writes(stage)
            .into_iter()
            .find(|record| self.has_lost_commit(stage, record));
        lost.map(|write| format!("not stored: {write:?}"))
    }

    /// Describes the first request that reported success although its write is not in the database.
    /// Requests that the application rejected are ignored.
    fn success_without_write(&self, stage: &Stage) -> Option<String> {
        stage.write?;
        let (input, persisted) = (stage.input_field(), self.stored_writes(stage));
        let is_refusal = |success: &Event| match success.fields["reason"].as_str() {
            Some("already_exists") => {
                !matches!(stage.success, Success::AfterAbort | Success::AfterSavepoint)
            }
            reason => matches!(reason, Some("not_found" | "requirement" | "refused")),
        };
        let successes = self.events(&stage.service_name(), &[".succeeded"]);
        let mut due =
            successes.into_iter().filter(|event| is_before_cutoff(event) && !is_refusal(event));
        let empty = due
            .find(|success| find_by_field(&persisted, &input, &success.fields[&input]).is_none())?;
        Some(format!("nothing is stored for {empty:?}"))
    }

    /// Returns the writes and published events that this pipeline stage's subscribers must receive.
    fn events_requiring_delivery(&self, stage: &Stage) -> Vec<&Event> {
        let published = [self.published(stage), self.stage_events("sent", stage)].concat();
        let mut writes = self.stored_writes(stage);
        if stage.nesting == Nesting::If {
            writes.retain(|write| integer_field(write, &stage.input_field()) % 3 != 0);
        }
        match stage.output {
            None => Vec::new(),
            // An event of a branch or loop is owed once it is published, even if its write is lost.
            Some(Output::PublishAfter)
                if matches!(stage.nesting, Nesting::If | Nesting::ForEach) =>
            {
                [writes, published].concat()
            }
            Some(Output::Outbox | Output::Capture | Output::PublishAfter) => writes,
            Some(Output::PublishFirst) => published,
            Some(Output::PublishAfterCall) => {
                let mut refusals = self.stage_events("failed", stage);
                refusals.retain(|failure| failure.fields["reason"] == "refused");
                let input = stage.input_field();
                let stamp = stage.stamp_field();
                // The refusal of a retry does not excuse the rest of a loop that had begun to send.
                writes.retain(|write| {
                    find_by_field(&refusals, &input, &write.fields[&input]).is_none()
                        || find_by_field(&published, &stamp, &write.fields[&stamp]).is_some()
                });
                [writes, published].concat()
            }
        }
    }

    /// Describes the first event that one of this stage's subscribers never processed, if any.
    fn lost_event(&self, stage: &Stage) -> Option<String> {
        let identity = stage.event_id_field();
        let services = self.design.consumers(stage.index).map(|consumer| {
            let finished = self.events(&consumer.service_name(), &[".succeeded", ".refused"]);
            (consumer.service_name(), finished, consumer.input_field())
        });
        let view = stage.view.map(|_| {
            let name = format!("view{}_", stage.index);
            let finished = self.events(&name, &[".updated", ".ignored"]);
            (name, finished, identity.clone())
        });
        let required = self.events_requiring_delivery(stage);
        services.chain(view).find_map(|(subscriber, finished, field)| {
            let mut due = required.iter().copied().filter(|event| is_before_cutoff(event));
            let is_missing = |value: &Value| find_by_field(&finished, &field, value).is_none();
            let lost = due.find(|event| event_ids(stage, event).iter().any(is_missing))?;
            Some(format!("{subscriber} got no event for {lost:?}"))
        })
    }

    /// Describes the first published event or external API call that was caused by a write which is
    /// missing from the final database.
    fn effect_without_write(&self, stage: &Stage) -> Option<String> {
        let (stamp, persisted) = (stage.stamp_field(), self.stored_writes(stage));
        let effects = self.design.stages.iter().flat_map(|other| {
            [self.published(other), self.events("api.", &[&format!("charge{}", other.index)])]
        });
        let mut stamped = effects.flatten().filter(|effect| !effect.fields[&stamp].is_null());
        // Each commit of a captured row is published, so two copies stem from both commits.
        let published = self.published(stage);
        let is_from_both = |write: &Event| {
            let copies =
                published.iter().filter(|record| record.fields[&stamp] == write.fields[&stamp]);
            stage.output == Some(Output::Capture)
                && self.has_lost_commit(stage, write)
                && copies.count() > 1
        };
        let orphan = stamped.find(|effect| {
            find_by_field(&persisted, &stamp, &effect.fields[&stamp]).is_none_or(is_from_both)
        })?;
        Some(format!("{stamp} is not stored: {orphan:?}"))
    }

    /// Describes the first event that was published ahead of a write which was never stored.
    fn event_without_write(&self, stage: &Stage) -> Option<String> {
        stage.write.filter(|_| stage.output == Some(Output::PublishFirst))?;
        let (identity, persisted) = (stage.write_id_field(), self.stored_writes(stage));
        let mut published =
            self.published(stage).into_iter().filter(|event| is_before_cutoff(event));
        let orphan = published.find(|record| {
            find_by_field(&persisted, &identity, &record.fields[&identity]).is_none()
        })?;
        Some(format!("nothing is stored for {orphan:?}"))
    }

    fn unfinished_saga(&self, stage: &Stage) -> Option<String> {
        let mut ends = self.events(&stage.service_name(), &[".saga.done", ".saga.undone"]);
        ends.retain(|end| self.is_stored(stage, end));
        let starts = self
            .events(&stage.service_name(), &[".saga.started"])
            .into_iter()
            .filter(|event| is_before_cutoff(event));
        let (stamp, mut persisted) =
            (stage.stamp_field(), starts.filter(|record| self.is_stored(stage, record)));
        let open = persisted
            .find(|start| find_by_field(&ends, &stamp, &start.fields[&stamp]).is_none())?;
        Some(format!("no end of {open:?}"))
    }

    /// Describes how this stage's materialized view differs from its source table, if it does.
    fn stale_view(&self, stage: &Stage) -> Option<String> {
        stage.view?;
        let (name, stamp) = (format!("view{}_1", stage.index), stage.stamp_field());
        let entry = |row: &Value| (row[stage.key_column()].as_i64(), row[&stamp].as_i64());
        let writes = self.stored_writes(stage);
        let mut table: BTreeMap<_, _> = writes.iter().map(|write| entry(&write.fields)).collect();
        let node = self.outcome.nodes.iter().find(|(node, _)| *node == name);
        let mut view: BTreeMap<_, _> =
            node.into_iter().flat_map(|(_, rows)| array_items(rows)).map(entry).collect();
        let seen = self.stage_events("view", stage);
        for write in writes.into_iter().filter(|write| !is_before_cutoff(write)) {
            if find_by_field(&seen, &stamp, &write.fields[&stamp]).is_none() {
                let (key, _) = entry(&write.fields);
                table.remove(&key);
                view.remove(&key);
            }
        }
        (table != view).then(|| format!("the table has {table:?}, and {name} has {view:?}"))
    }
}

fn integer_field(event: &Event, field: &str) -> i64 {
    event.fields[field].as_i64().expect("the field is a number")
}

/// Returns the ids that subscribers must see for this event or write: its own event id, or two
/// derived ids if the handler publishes in a loop.
fn event_ids(stage: &Stage, event: &Event) -> Vec<Value> {
    match &event.fields[stage.event_id_field()] {
        Value::Null if stage.nesting == Nesting::ForEach => [0, 1]
            .map(|part| (integer_field(event, &stage.input_field()) * 2 + part).into())
            .to_vec(),
        identity => vec![identity.clone()],
    }
}

/// Returns the first event whose `field` equals `value`.
fn find_by_field<'a>(events: &[&'a Event], field: &str, value: &Value) -> Option<&'a Event> {
    assert!(!value.is_null(), "the value for `{field}` is missing");
    events.iter().copied().find(|event| event.fields[field] == *value)
}
