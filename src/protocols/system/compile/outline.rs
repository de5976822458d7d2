//! Describes each handler and action for the blueprint.
//!
//! ```text
//!   settings ──of──▶ handlers, lists, actions ──as SQL is resolved──▶ tables, fields, texts
//! ```
//!
//! `describe` is the one place that says what an action does, for all tools above the compiler.

use crate::{
    base::text::source::Span,
    protocols::system::{
        model::{
            Model,
            control::is_field,
            values::{Reason, VERSION, qualified},
        },
        prelude::*,
        settings::{
            Action, Assignments, Condition, HandlerSettings, Operand, ServiceSettings, Settings,
            Trigger, place::Place,
        },
    },
    sql::{Expression, Schema, Statement, TextSource, Texts, canonical_expression, intervals},
    vocabulary::blueprint::{
        actions::{self, ActionKind, Callee, Code, Handler, ListRole, RowAccess, TriggerKind},
        events::EventKind,
        sql_text::SqlText,
        texts::{TextFlows, TextOrdering, TextTest},
    },
};

#[derive(Default)]
pub(super) struct Outline {
    pub(super) code: Code,
    pub(super) texts: TextFlows,
    /// The intervals in SQL and conditions, and the delays of jobs.
    pub(super) durations: Vec<(Duration, Span)>,
}

/// A list within a handler or an action: its role, its field or else the first argument, and its actions.
type Nested<'s> = (ListRole, Option<&'static str>, &'s [Action]);

impl Outline {
    /// The model must have its components.
    pub(super) fn of(settings: &Settings, model: &Model, root: Place<'_>) -> Self {
        let mut outline = Self::default();
        for (name, service) in settings.services.iter() {
            let handlers = root.field("services").entry(name).field("handlers");
            for (index, handler) in service.handlers.iter().enumerate() {
                let path = format!("protocol.services.{name}.handlers[{index}]");
                outline.add_handler((name, service), handler, path, model, handlers.item(index));
            }
        }
        outline
    }

    fn add_handler(
        &mut self,
        (service, settings): (Symbol, &ServiceSettings),
        handler: &HandlerSettings,
        path: String,
        model: &Model,
        place: Place<'_>,
    ) {
        let first = self.code.actions.len();
        let lists = vec![
            (ListRole::Body, Some("do"), &handler.r#do[..]),
            (ListRole::OnFailure, Some("on_failure"), &handler.on_failure[..]),
        ];
        self.add_lists(lists, None, &path, model, place);
        let (trigger, timer) = match &handler.on {
            Trigger::Request(_) => (TriggerKind::Request, None),
            Trigger::Event(..) => (TriggerKind::Event, None),
            Trigger::Job(..) => (TriggerKind::Job, None),
            Trigger::Boot(_) => (TriggerKind::Boot, None),
            Trigger::Timer { every, until, fields, .. } => {
                fields.iter().for_each(|(name, value)| self.add_value(name, *value));
                (TriggerKind::Timer, Some((*every, *until)))
            }
        };
        self.code.handlers.push(Handler {
            name: qualified(service, handler.on.name()),
            service,
            path,
            span: place.field("on").extent(),
            trigger,
            timer,
            once_per: handler.once_per,
            has_outbox: settings.outbox.is_some(),
            actions: first..self.code.actions.len(),
        });
    }

    fn add_lists(
        &mut self,
        lists: Vec<Nested<'_>>,
        parent: Option<usize>,
        path: &str,
        model: &Model,
        place: Place<'_>,
    ) {
        for (role, field, actions) in lists {
            let (path, place) = match field {
                Some(field) => (format!("{path}.{field}"), place.field(field)),
                None => (format!("{path}[0]"), place.item(0)),
            };
            let first = self.code.actions.len();
            let handler = self.code.handlers.len();
            let range = first..first + actions.len();
            self.code.lists.push(actions::List {
                handler,
                parent,
                role,
                path: path.clone(),
                actions: range,
            });
            for (index, action) in actions.iter().enumerate() {
                self.add_action(action, model, place.item(index));
            }
            for (index, action) in actions.iter().enumerate() {
                let path = format!("{path}[{index}]");
                self.add_lists(
                    nested(action),
                    Some(first + index),
                    &path,
                    model,
                    place.item(index),
                );
            }
        }
    }

    fn add_action(&mut self, action: &Action, model: &Model, place: Place<'_>) {
        let index = self.code.actions.len();
        let kind = describe(action, model);
        let (reads, writes) = match (&kind, action) {
            (&ActionKind::Row { table, access: RowAccess::Write(_) }, _)
            | (_, &Action::Append { stream: table, .. }) => (Vec::new(), vec![table]),
            (&ActionKind::Row { table, .. }, _) => (vec![table], Vec::new()),
            _ => Default::default(),
        };
        let key =
            reads.iter().chain(&writes).filter_map(|table| Some(model.tables.get(table)?.key));
        let fields_read = key.collect();
        if let Action::Enqueue { after, .. } = *action {
            self.durations.extend(after.map(|length| (length, place.field("after").span())));
        }
        self.code.starts.insert(place.extent().start, index);
        self.code.actions.push(actions::Action {
            list: self.code.lists.len() - 1,
            span: place.extent(),
            name: Symbol::new(place.name()).as_str(),
            step: None,
            kind,
            statement: None,
            condition: None,
            is_by_key: false,
            exit: exit_of(action),
            reads,
            writes,
            fields_read,
            fields_written: Vec::new(),
        });
        self.add_operands(index, action);
    }

    /// Records the fields and texts in the arguments of an action without SQL.
    fn add_operands(&mut self, index: usize, action: &Action) {
        match action {
            Action::Insert(_, values)
            | Action::Update(_, values)
            | Action::Upsert(_, values)
            | Action::Set(values)
            | Action::Append { set: values, .. } => {
                values.iter().for_each(|(name, value)| self.assign(index, name, *value));
            }
            Action::Add { field, by, .. } => self.assign(index, *field, *by),
            Action::Require { field, is, .. } => {
                let action = &mut self.code.actions[index];
                action.fields_read.extend([*field].into_iter().chain(is.operand().field()));
                if let Condition::Is(Operand::Literal(Scalar::Text(text)))
                | Condition::IsNot(Operand::Literal(Scalar::Text(text))) = *is
                {
                    self.texts
                        .tests
                        .push((index, TextTest { name: *field, text, within: action.span }));
                }
            }
            Action::Call { idempotency_key, .. } => {
                self.code.actions[index].fields_read.extend(idempotency_key);
            }
            &(Action::Refuse(text) | Action::Fail(text)) => {
                let value = Reason::Refusal(text).field().map(Operand::Field);
                self.assign(
                    index,
                    "reason".into(),
                    value.unwrap_or(Operand::Literal(Scalar::Text(text))),
                );
            }
            _ => {}
        }
    }

    fn assign(&mut self, index: usize, name: Symbol, value: Operand) {
        let action = &mut self.code.actions[index];
        action.fields_read.extend(value.field());
        action.fields_written.push(name);
        match value {
            Operand::Literal(value) => self.add_value(name, value),
            Operand::Field(field) => self.texts.flows.push((name, TextSource::Name(field))),
            Operand::NegatedField(_) => {}
        }
    }

    /// Records that a column or a field can have this value.
    pub(super) fn add_value(&mut self, name: Symbol, value: Scalar) {
        self.texts.flows.extend(value.as_text().map(|text| (name, TextSource::Literal(text))));
    }

    /// Completes the action that has this statement, and returns its index.
    pub(super) fn add_statement(
        &mut self,
        text: &str,
        statement: &Statement,
        schema: &Schema,
        literal: Span,
    ) -> Option<usize> {
        let index = self.code.action_at(literal)?;
        let action = &mut self.code.actions[index];
        let name = |table: usize| schema.tables()[table].name;
        action.statement = Some(SqlText::new(text, literal));
        action.is_by_key = action.statement.as_ref().is_some_and(|sql| sql.is_by_key(schema));
        action.reads = statement.reads().into_iter().map(name).collect();
        action.writes = statement.writes().iter().map(|(table, _)| name(*table)).collect();
        action.writes.dedup();
        action.fields_read = statement.parameters().iter().map(|(field, _)| *field).collect();
        action.fields_written =
            statement.columns().iter().copied().filter(|column| is_field(*column)).collect();
        self.durations.extend(intervals(text).into_iter().map(|length| (length, literal)));
        self.add_texts(index, statement.texts(schema), literal);
        Some(index)
    }

    /// Completes the action that has this expression, and returns its index. `target` is the field
    /// that gets the value.
    pub(super) fn add_expression(
        &mut self,
        text: &str,
        expression: &Expression,
        target: Option<Symbol>,
        literal: Span,
    ) -> Option<usize> {
        let index = self.code.action_at(literal)?;
        let action = &mut self.code.actions[index];
        action.fields_read.extend(expression.parameters().iter().map(|(field, _)| *field));
        action.fields_written.extend(target);
        if matches!(action.kind, ActionKind::If) {
            action.condition = canonical_expression(text).ok();
        }
        if let (ActionKind::Let { times }, Some(field)) = (&mut action.kind, target)
            && expression.reads_clock()
        {
            times.extend(canonical_expression(text).ok().map(|sql| (field, sql)));
        }
        self.durations.extend(intervals(text).into_iter().map(|length| (length, literal)));
        self.add_texts(index, expression.texts(target), literal);
        Some(index)
    }

    fn add_texts(&mut self, index: usize, texts: Texts, within: Span) {
        self.texts.flows.extend(texts.flows);
        self.texts.null_comparisons.extend(texts.compares_with_null.then_some((index, within)));
        self.texts.stored.extend(texts.stored);
        self.texts
            .parameters
            .extend(texts.parameters.into_iter().map(|(field, needs)| (index, field, needs)));
        let ordering = |(name, other)| (index, TextOrdering { name, other, within });
        self.texts.orderings.extend(texts.orderings.into_iter().map(ordering));
        let test = |(name, text)| (index, TextTest { name, text, within });
        self.texts.tests.extend(texts.tests.into_iter().map(test));
    }
}

fn describe(action: &Action, model: &Model) -> ActionKind {
    let row = |table: Symbol, access| ActionKind::Row { table, access };
    let callee = |operation: Symbol, key: Option<Symbol>, has_fallback| Callee {
        operation,
        is_external: model.operations.get(&operation).is_some_and(|own| own.external().is_some()),
        has_idempotency_key: key.is_some(),
        has_fallback,
    };
    match *action {
        Action::Transaction(_) => ActionKind::Transaction,
        Action::OnStandby(_) => ActionKind::OnStandby,
        Action::Try { .. } => ActionKind::Try,
        Action::If { .. } => ActionKind::If,
        Action::CacheGet { .. } => ActionKind::CacheGet,
        Action::Sql(_) => ActionKind::Sql,
        Action::ForEach { .. } => ActionKind::ForEach,
        Action::Read(table) => row(table, RowAccess::Read),
        Action::ReadStandby(table) => row(table, RowAccess::StandbyRead),
        Action::Lock(table) => row(table, RowAccess::Lock),
        Action::Require { table: Some(table), .. } => row(table, RowAccess::Check),
        Action::Update(table, ref values) | Action::Upsert(table, ref values) => {
            row(table, RowAccess::Write(version_column(values)))
        }
        Action::Insert(table, _)
        | Action::Delete(table)
        | Action::Add { table: Some(table), .. } => row(table, RowAccess::Write(None)),
        Action::Let(_) => ActionKind::Let { times: Vec::new() },
        Action::Publish(channel, name) | Action::Enqueue { queue: channel, job: name, .. } => {
            ActionKind::Send { channel, name }
        }
        Action::Call { to, idempotency_key, .. } => {
            ActionKind::Call(callee(to, idempotency_key, false))
        }
        Action::Saga { ref steps, .. } => ActionKind::Saga(
            steps
                .iter()
                .map(|step| callee(step.call, step.idempotency_key, step.fallback.is_some()))
                .collect(),
        ),
        Action::Acquire(lease) => ActionKind::Acquire(lease),
        Action::Fence(lease) => ActionKind::Fence(lease),
        Action::CacheInvalidate(_) | Action::Reply => ActionKind::Effect,
        Action::Program { .. } => ActionKind::Program,
        Action::Compute(_) => ActionKind::Compute,
        Action::Emit(name) => ActionKind::Emit(name),
        Action::Require { table: None, .. } | Action::Refuse(_) | Action::Fail(_) => {
            ActionKind::Exit
        }
        Action::Add { table: None, .. }
        | Action::Set(_)
        | Action::Append { .. }
        | Action::Outbox(..)
        | Action::CacheFill(_)
        | Action::Release(_)
        | Action::Query(_) => ActionKind::Other,
    }
}

fn exit_of(action: &Action) -> Option<EventKind> {
    match action {
        Action::Fail(_) => Some(EventKind::Failed),
        Action::Refuse(_)
        | Action::Require { .. }
        | Action::Fence(_)
        | Action::Add { min: Some(_), .. }
        | Action::Add { max: Some(_), .. }
        | Action::Append { expected_version: true, .. } => Some(EventKind::Refused),
        _ => None,
    }
}

fn version_column(values: &Assignments) -> Option<Symbol> {
    let copy = values.iter().find(|(_, value)| **value == Operand::Field(*VERSION));
    copy.map(|(column, _)| column)
}

fn nested(action: &Action) -> Vec<Nested<'_>> {
    use ListRole::*;
    match action {
        Action::Transaction(body) | Action::OnStandby(body) => vec![(Body, None, body)],
        Action::If { then, r#else, .. } => {
            vec![(Then, Some("then"), then), (Else, Some("else"), r#else)]
        }
        Action::ForEach { r#do, .. } => vec![(Body, Some("do"), r#do)],
        Action::Try { r#do, on_failure, .. } => {
            vec![(Body, Some("do"), r#do), (OnFailure, Some("on_failure"), on_failure)]
        }
        Action::CacheGet { on_miss, .. } => vec![(OnMiss, Some("on_miss"), on_miss)],
        Action::Saga { done, undone, .. } => {
            vec![(SagaEnd, Some("done"), done), (SagaEnd, Some("undone"), undone)]
        }
        _ => Vec::new(),
    }
}
