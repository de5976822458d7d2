//! Resolves function calls, aggregates, casts and the names of types.
//!
//! ```text
//!   count(*) + 1 ──▶ the query's aggregates: [count]     the expression: column 0 of their slot + 1
//! ```

use super::{Typed, expression::unify_results, folded, written_type};
use crate::sql::{
    Problem, Value,
    deviations::BindStep,
    plan::{Aggregate, Fold},
    prelude::*,
    schema::objects::Kind,
    tokens::range_of,
    types::with_offset_colon,
};
use sqlparser::ast::{self, DataType, Expr as Tree, FunctionArg, FunctionArgExpr};
use std::{cmp::Ordering, ops::Range};

const FUNCTIONS: &str = "the functions are count, sum, min, max, coalesce, nullif, greatest, least, \
                         lower, upper, now, gen_random_uuid, pg_advisory_xact_lock, \
                         pg_try_advisory_xact_lock, and generate_series in FROM";

impl Resolver<'_, '_> {
    pub(super) fn function(&mut self, call: &ast::Function) -> Resolved<Typed> {
        let name = self.simple_name(&call.name)?;
        let range = range_of(name.span);
        let name = folded(name);
        let (arguments, is_distinct) = self.call_arguments(call, &name, &range)?;
        let fold = match name.as_str() {
            "count" => Fold::Count,
            "sum" => Fold::Sum,
            "min" => Fold::Min,
            "max" => Fold::Max,
            _ => {
                let typed = self.scalar_function(&name, arguments, &range)?;
                self.refuse_any(&[
                    (is_distinct, "DISTINCT outside an aggregate"),
                    (call.filter.is_some(), "FILTER outside an aggregate"),
                ])?;
                return Ok(Typed { range, ..typed });
            }
        };
        let Some(slot) = self.scope().aggregate_slot.take() else {
            let help =
                "use an aggregate in the select list, HAVING or ORDER BY, and do not nest it";
            return Err(Problem::new(range, format!("`{name}` is not allowed here"), help));
        };
        let mut argument = match arguments {
            [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)]
                if fold == Fold::Count && !is_distinct =>
            {
                Typed {
                    value: Expr::Constant(Value::Int(1)),
                    kind: Type::Int4,
                    range: range.clone(),
                }
            }
            [_] => self.arguments(arguments, &range)?.swap_remove(0),
            _ => {
                return Err(Problem::new(
                    range,
                    format!("`{name}` takes one argument"),
                    "pass one",
                ));
            }
        };
        if let Some(filter) = &call.filter {
            // An aggregate ignores NULL.
            let Typed { kind, range, .. } = argument.clone();
            let operands =
                vec![self.condition(filter)?.value, argument.value, Expr::Constant(Value::Null)];
            argument = Typed { value: Expr::Call(Function::Case, operands), kind, range };
        }
        self.scope().aggregate_slot = Some(slot);
        let ordered =
            if matches!(fold, Fold::Min | Fold::Max) { argument.kind } else { Type::Unknown };
        let argument = if ordered == argument.kind { argument.ranked() } else { argument };
        let (index, kind) = self.aggregate(fold, argument, is_distinct, &name)?;
        Ok(Typed { value: Expr::Column((slot, index)), kind, range }.labelled(ordered))
    }

    /// Returns the arguments, and whether they follow DISTINCT.
    pub(super) fn call_arguments<'t>(
        &self,
        call: &'t ast::Function,
        name: &str,
        range: &Range<usize>,
    ) -> Resolved<(&'t [FunctionArg], bool)> {
        if call.over.is_some() {
            return Err(self.refuse("OVER", "use GROUP BY or a correlated subquery"));
        }
        let is_plain = call.within_group.is_empty()
            && call.null_treatment.is_none()
            && !call.uses_odbc_syntax
            && matches!(call.parameters, ast::FunctionArguments::None);
        match &call.args {
            ast::FunctionArguments::None if is_plain => Ok((&[], false)),
            ast::FunctionArguments::List(list) if is_plain && list.clauses.is_empty() => Ok((
                &list.args,
                list.duplicate_treatment == Some(ast::DuplicateTreatment::Distinct),
            )),
            _ => Err(Problem::unsupported(
                range.clone(),
                &format!("this form of `{name}`"),
                FUNCTIONS,
            )),
        }
    }

    pub(super) fn arguments(
        &mut self,
        list: &[FunctionArg],
        at: &Range<usize>,
    ) -> Resolved<Vec<Typed>> {
        let resolve = |argument: &FunctionArg| match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(tree)) => self.expression(tree),
            _ => Err(Problem::unsupported(
                at.clone(),
                "a named argument or `*`",
                "pass plain values",
            )),
        };
        list.iter().map(resolve).collect()
    }

    fn setting(&mut self, list: &[FunctionArg], at: &Range<usize>) -> Resolved<Typed> {
        let has_transaction = !self.is_dynamic() && self.schema_part.is_none();
        let name = match &self.arguments(list, at)?[..] {
            [Typed { value: Expr::Constant(name), .. }] if has_transaction => name.to_string(),
            _ => String::new(),
        };
        let is_default = name == "default_transaction_isolation";
        if !is_default && name != "transaction_isolation" {
            let help = "a statement can read 'transaction_isolation' and its default";
            return Err(Problem::unsupported(at.clone(), "this call of `current_setting`", help));
        }
        Ok(Typed::call(Function::IsolationLevel { is_default }, Vec::new(), Type::Text))
    }

    fn scalar_function(
        &mut self,
        name: &str,
        list: &[FunctionArg],
        at: &Range<usize>,
    ) -> Resolved<Typed> {
        let (function, kind, counts) = match name {
            "now" | "current_timestamp" => (Function::Now, Type::Timestamp, 0..=0),
            "current_date" if list.is_empty() => {
                let now = Typed::call(Function::Now, Vec::new(), Type::Timestamp);
                return Ok(now.wrap(Function::Cast(Declared::Plain(Type::Date)), Type::Date));
            }
            "current_setting" => return self.setting(list, at),
            "gen_random_uuid" => (Function::RandomUuid, Type::Uuid, 0..=0),
            "coalesce" => (Function::Coalesce, Type::Unknown, 1..=usize::MAX),
            "nullif" => (Function::NullIf, Type::Unknown, 2..=2),
            "greatest" => (Function::Extreme(Ordering::Greater), Type::Unknown, 1..=usize::MAX),
            "least" => (Function::Extreme(Ordering::Less), Type::Unknown, 1..=usize::MAX),
            "lower" => (Function::Lower, Type::Text, 1..=1),
            "upper" => (Function::Upper, Type::Text, 1..=1),
            "pg_advisory_xact_lock" => (Function::AdvisoryLock { waits: true }, Type::Void, 1..=2),
            "pg_try_advisory_xact_lock" => {
                (Function::AdvisoryLock { waits: false }, Type::Bool, 1..=2)
            }
            _ => {
                let what = format!("the function `{name}`");
                return Err(Problem::unsupported(at.clone(), &what, FUNCTIONS));
            }
        };
        if !counts.contains(&list.len()) {
            let message = format!("`{name}` cannot take {} arguments", list.len());
            return Err(Problem::new(at.clone(), message, "check its arguments"));
        }
        let mut arguments = self.arguments(list, at)?;
        if kind == Type::Unknown && function != Function::NullIf {
            self.check_alternatives(&arguments);
        }
        if function == Function::Coalesce {
            let (arguments, kind) = unify_results(arguments)?;
            return Ok(Typed::call(function, arguments, kind));
        }
        if kind == Type::Unknown {
            return choice(function, arguments);
        }
        if kind == Type::Text {
            return Ok(arguments.swap_remove(0).of_type(kind)?.wrap(function, kind));
        }
        if let Function::AdvisoryLock { .. } = function {
            self.allow_lock(name, at)?;
            let width = if arguments.len() == 1 { Type::Int8 } else { Type::Int4 };
            arguments =
                arguments.into_iter().map(|key| integer(key, width)).collect::<Resolved<_>>()?;
        }
        Ok(Typed::call(function, arguments, kind))
    }

    pub(super) fn allow_lock(&mut self, what: &str, at: &Range<usize>) -> Resolved<()> {
        self.takes_locks = true;
        if self.is_dynamic() || self.schema_part.is_some() {
            let message = format!("{what} takes a lock, which only a handler's statement can do");
            return Err(Problem::new(at.clone(), message, "remove it"));
        }
        Ok(())
    }

    /// Returns the aggregate's position in its query, and its type.
    fn aggregate(
        &mut self,
        fold: Fold,
        mut argument: Typed,
        is_distinct: bool,
        name: &str,
    ) -> Resolved<(usize, Type)> {
        let mut places = Vec::new();
        argument.value.places(&self.plan.selects, &mut places);
        let is_own = |slot| self.scope().bindings.iter().any(|binding| binding.slot == slot);
        if !places.is_empty() && !places.iter().map(|place| place.0).any(is_own) {
            let what = "an aggregate over only an outer query's columns";
            return Err(Problem::unsupported(argument.range, what, "move it to that query"));
        }
        let kind = match (fold, argument.kind) {
            (Fold::Count, _) | (Fold::Sum, Type::Int2 | Type::Int4) => Type::Int8,
            (Fold::Sum, Type::Int8) if !self.is_dynamic() => {
                argument = argument.wrap(Function::Coerce(Type::Numeric), Type::Numeric);
                Type::Numeric
            }
            (Fold::Min | Fold::Max, Type::Unknown | Type::Text) => Type::Text,
            (Fold::Min | Fold::Max, kind @ (Type::Date | Type::Timestamp)) => kind,
            (_, kind @ Type::Opaque(_)) => {
                let what = format!("`{name}` of the type {kind}");
                return Err(Problem::unsupported(
                    argument.range,
                    &what,
                    "use ORDER BY and LIMIT 1, or another column",
                ));
            }
            (_, kind) if kind.is_number() || matches!(kind, Type::Interval | Type::Dynamic) => kind,
            (_, kind) => {
                let message = format!("function {name}({kind}) does not exist");
                return Err(argument.problem(message, "cast the argument"));
            }
        };
        let argument = if is_distinct { argument.comparable()? } else { argument }.value;
        let aggregate = Aggregate { fold, argument, is_distinct };
        let aggregates = &mut self.scope().aggregates;
        let known = aggregates.iter().position(|known| *known == aggregate);
        aggregates.extend(known.is_none().then_some(aggregate));
        Ok((known.unwrap_or(aggregates.len() - 1), kind))
    }

    /// Resolves a cast, or a literal that is preceded by its type.
    pub(super) fn conversion(&mut self, tree: &Tree) -> Resolved<Typed> {
        use ast::CastKind::{Cast, DoubleColon};
        let (mut operand, data_type) = match tree {
            Tree::Cast { kind: Cast | DoubleColon, expr, data_type, format: None } => {
                (self.expression(expr)?, data_type)
            }
            Tree::TypedString(ast::TypedString { data_type, value, uses_odbc_syntax: false }) => {
                (self.literal(value, "")?, data_type)
            }
            Tree::Interval(interval) => return self.interval(interval),
            _ => return Err(self.refuse_expression(tree)),
        };
        let target = self.declared(data_type, operand.range.clone())?;
        let kind = target.base();
        operand.computable()?;
        if operand.kind != Type::Unknown {
            Typed { kind, ..operand.clone() }.computable()?;
        }
        if !operand.kind.is_castable_to(kind) {
            let message = format!("cannot cast type {} to {kind}", operand.kind);
            return Err(operand.problem(message, "change the expression"));
        }
        if kind == Type::Timestamp {
            self.read_compact_offset(&mut operand);
        }
        if kind == Type::Text
            && operand.kind.is_number()
            && self.version.has(Correction::NumbersInTextStayText)
        {
            // The result of a concatenation stays a text when it becomes a field.
            let empty =
                Typed { value: Expr::Constant(Value::interned("")), kind, ..operand.clone() };
            operand = Typed::call(Function::Concatenate, vec![operand, empty], kind);
        }
        if operand.kind != Type::Unknown {
            return Ok(operand.wrap(Function::Cast(target), kind));
        }
        let literal = operand.coerced(kind)?;
        let is_plain = target == Declared::Plain(kind);
        Ok(if is_plain { literal } else { literal.wrap(Function::Cast(target), kind) })
    }

    /// Makes the operand of a cast to a timestamp accept an offset such as `+0530`.
    fn read_compact_offset(&self, operand: &mut Typed) {
        match &operand.value {
            Expr::Parameter(index) => self.add_bind_step(BindStep::Timestamp(*index)),
            Expr::Constant(Value::Text(text)) if self.version.has(Correction::CompactOffsets) => {
                let Some(text) = with_offset_colon(text) else { return };
                operand.value = Expr::Constant(Value::text(&text));
                self.deviations.borrow_mut().warnings.retain(|own| own.range != operand.range);
            }
            _ => self.check_offset(operand),
        }
    }

    fn interval(&mut self, interval: &ast::Interval) -> Resolved<Typed> {
        let text = self.expression(&interval.value)?;
        let has_fields = interval.leading_field.is_some()
            || interval.leading_precision.is_some()
            || interval.last_field.is_some()
            || interval.fractional_seconds_precision.is_some();
        if has_fields || text.kind != Type::Unknown {
            let help = "write interval '5 minutes', or $count * interval '1 minute'";
            return Err(Problem::unsupported(text.range, "this form of interval", help));
        }
        text.coerced(Type::Interval)
    }

    /// `near` is the column or the operand that precedes the type.
    pub(in crate::sql) fn declared(
        &self,
        name: &DataType,
        near: Range<usize>,
    ) -> Resolved<Declared> {
        use {DataType::*, ast::ExactNumberInfo as Digits};
        let numeric = |precision: u64, scale: i64| {
            let is_valid = (1..=1_000).contains(&precision) && (0..=33).contains(&scale);
            is_valid
                .then_some(Declared::Numeric { precision: precision as u32, scale: scale as u32 })
        };
        let plain = |kind| Some(Declared::Plain(kind));
        let declared = match name {
            SmallInt(None) | Int2(None) => plain(Type::Int2),
            Int(None) | Integer(None) | Int4(None) => plain(Type::Int4),
            BigInt(None) | Int8(None) => plain(Type::Int8),
            Numeric(digits) | Decimal(digits) | Dec(digits) => match *digits {
                Digits::None => plain(Type::Numeric),
                Digits::Precision(precision) => numeric(precision, 0),
                Digits::PrecisionAndScale(precision, scale) => numeric(precision, scale),
            },
            Text | Varchar(None) | CharacterVarying(None) | CharVarying(None) => plain(Type::Text),
            Varchar(Some(length)) | CharacterVarying(Some(length)) | CharVarying(Some(length)) => {
                match *length {
                    ast::CharacterLength::IntegerLength {
                        length: length @ 1..=10_485_760,
                        unit: None,
                    } => Some(Declared::Varchar(length as usize)),
                    _ => None,
                }
            }
            Bool | Boolean => plain(Type::Bool),
            Timestamp(None | Some(6), _) => plain(Type::Timestamp),
            Timestamp(Some(digits @ 0..6), _) => Some(Declared::Timestamp(*digits as u32)),
            Date => plain(Type::Date),
            Custom(name, modifiers) if modifiers.is_empty() => {
                let kinds = self.objects.kinds(&self.qualified_name(name)?.0);
                kinds
                    .iter()
                    .find_map(|kind| if let Kind::Type(own) = kind { plain(*own) } else { None })
            }
            Interval { fields: None, precision: None } => plain(Type::Interval),
            Uuid => plain(Type::Uuid),
            JSONB => plain(Type::Json),
            _ => None,
        };
        declared.ok_or_else(|| {
            let name = written_type(name);
            let found = self.tokens.find(near.end, &name.replace('(', " "));
            let help = "the types are smallint, int, bigint, serial, bigserial, numeric, text, \
                        varchar, boolean, date, timestamp, timestamptz, interval, uuid, jsonb and enums";
            Problem::unsupported(found.unwrap_or(near), &format!("the type `{name}`"), help)
        })
    }
}

/// Resolves `nullif`, `greatest` or `least`.
fn choice(function: Function, arguments: Vec<Typed>) -> Resolved<Typed> {
    arguments.iter().try_for_each(Typed::computable)?;
    let first = arguments[0].kind;
    let (arguments, kind) = unify_results(arguments)?;
    // `nullif` has the type of the left operand of its `=`, which exists for mixed widths.
    let keeps_type = function == Function::NullIf
        && (first.is_integer() && kind.is_integer() || first == Type::Date);
    if function != Function::NullIf && matches!(kind, Type::Enum(_)) {
        let ranks = arguments.into_iter().map(Typed::ranked).collect();
        return Ok(Typed::call(function, ranks, Type::Int8).labelled(kind));
    }
    let typed = Typed::call(function, arguments, kind).comparable()?;
    Ok(if keeps_type { typed.wrap(Function::Coerce(first), first) } else { typed })
}

pub(super) fn like(operands: Vec<Typed>, ignores_case: bool) -> Resolved<Typed> {
    let mut texts = Vec::new();
    for operand in operands {
        texts.push(operand.of_type(Type::Text)?);
    }
    Ok(Typed::call(Function::Like { ignores_case }, texts, Type::Bool))
}

/// One operand may have any type that has a text.
pub(super) fn concatenation(left: Typed, right: Typed) -> Resolved<Typed> {
    if let Some(other) = [&left, &right].into_iter().find(|operand| !operand.kind.has_order()) {
        let what = format!("|| on values of type {}", other.kind);
        return Err(Problem::unsupported(other.range.clone(), &what, "concatenate texts"));
    }
    let has_text = left.kind.common(Type::Text).is_some();
    let right = if has_text { right } else { right.of_type(Type::Text)? };
    Ok(Typed::call(Function::Concatenate, vec![left, right], Type::Text))
}

/// Requires an integer of at most this width.
pub(super) fn integer(argument: Typed, width: Type) -> Resolved<Typed> {
    if argument.kind > width {
        let message = format!("this is of type {}, but {width} is needed", argument.kind);
        return Err(argument.problem(message, "change the expression, or add a cast"));
    }
    Ok(argument.coerced(width)?.wrap(Function::Cast(Declared::Plain(width)), width))
}
