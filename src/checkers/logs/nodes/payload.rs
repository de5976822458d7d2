//! Decodes the fact, request or response of a line by its name.
//!
//! ```text
//!   {"Voted":[7,"Yes"]}                 a variant of `Fact` or `Operation`, through serde
//!   {"Happened":{"stream":1,…}}         a protocol's own type, through its `CustomTypeInfo`
//!   {"PlaceOrder":{"customer":1,…}}     an order, which `Operation::Own` carries
//! ```
//!
//! `Moves` names both a `Fact` and a protocol's type; the field names decide.

use super::{
    hints,
    ids::{IdInterner, unquote_integer},
    schema::entries,
};
use crate::{
    base::{
        fields::{Fields, Scalar},
        ids::{NodeId, NodeSet, OpId},
        list::List,
        symbol::Symbol,
        text::diagnostic::suggest,
    },
    checkers::logs::records::{Number, RawValue},
    engine::events::{
        custom::{CustomField as _, CustomType as _, CustomTypeInfo, CustomValue, FieldType},
        facts::{Fact, LeftFaulty},
        named::EVENT,
        operations::Operation,
    },
    vocabulary::{
        orders::{OperatorDecision, OrderRequest},
        patterns::RefusedAfterSilence,
    },
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value as Json;

/// The types that the engine emits for any protocol.
pub(crate) const ENGINE_TYPES: [&CustomTypeInfo; 3] =
    [&CustomTypeInfo { name: "NamedEvent", ..*EVENT }, RefusedAfterSilence::INFO, LeftFaulty::INFO];

/// An [`OrderRequest`] as a log writes it.
#[derive(Serialize, Deserialize)]
pub(crate) enum NamedOrder {
    #[serde(rename = "PlaceOrder")]
    Place { customer: u32, item: u32, quantity: u32 },
    #[serde(rename = "CancelOrder")]
    Cancel { order: OpId },
    #[serde(rename = "DecideOrder")]
    Decide { order: OpId, retry: bool },
}

const ORDER_NAMES: [&str; 3] = ["PlaceOrder", "CancelOrder", "DecideOrder"];

impl From<OrderRequest> for NamedOrder {
    fn from(request: OrderRequest) -> Self {
        match request {
            OrderRequest::Place { customer, item, quantity } => {
                Self::Place { customer, item, quantity }
            }
            OrderRequest::Cancel { order } => Self::Cancel { order },
            OrderRequest::Decide { order, way } => {
                Self::Decide { order, retry: way == OperatorDecision::TryAgain }
            }
        }
    }
}

impl From<NamedOrder> for OrderRequest {
    fn from(order: NamedOrder) -> Self {
        match order {
            NamedOrder::Place { customer, item, quantity } => {
                Self::Place { customer, item, quantity }
            }
            NamedOrder::Cancel { order } => Self::Cancel { order },
            NamedOrder::Decide { order, retry } => {
                let way = if retry { OperatorDecision::TryAgain } else { OperatorDecision::Undo };
                Self::Decide { order, way }
            }
        }
    }
}

/// A decoded payload.
pub(crate) enum Payload<T> {
    /// A fact or request that all protocols share.
    Shared(T),
    /// A value of a protocol's own type.
    Custom(CustomValue),
}

/// The names that payloads refer to.
#[derive(Default)]
pub(crate) struct PayloadDecoder {
    pub(crate) nodes: Vec<String>,
    pub(crate) ids: IdInterner,
    /// The types that the log declares or has used. They take precedence over `known_types`.
    pub(crate) types: Vec<&'static CustomTypeInfo>,
    /// The types of all registered protocols.
    pub(crate) known_types: Vec<&'static CustomTypeInfo>,
}

impl PayloadDecoder {
    pub(crate) fn node_id(&mut self, name: &str) -> Result<NodeId, String> {
        let index = self.nodes.iter().position(|known| known == name).unwrap_or_else(|| {
            self.nodes.push(name.to_owned());
            self.nodes.len() - 1
        });
        u16::try_from(index).map(NodeId).map_err(|_| "there are more than 65,535 nodes".to_owned())
    }

    /// Resolves a node's name, which may be a number.
    pub(crate) fn node(&mut self, name: &RawValue<'_>) -> Result<NodeId, String> {
        match name {
            RawValue::Text(name) => self.node_id(name),
            RawValue::Number(number) => self.node_id(&number.to_string()),
            _ => Err(format!("expected the name of a node, found {name}")),
        }
    }

    pub(crate) fn fact(&mut self, payload: &RawValue<'_>) -> Result<Payload<Fact>, String> {
        if variant(payload).is_none() {
            return Err(format!(r#"expected one fact, like {{"Synced":1}}, found {payload}"#));
        }
        self.decode(payload, |decoder| {
            let mut fact = to_json(payload);
            if let Some(("RestsOn", RawValue::List(parts))) = variant(payload)
                && let [_, RawValue::List(nodes)] = &parts[..]
            {
                fact["RestsOn"][1] = serde_json::json!(decoder.node_set(nodes)?);
            }
            let fact = decoder.shared(fact)?;
            // An export of format 1 does not name its types, but citations should.
            if let Fact::Own { kind, .. } = fact
                && decoder.types.iter().all(|info| info.kind != kind)
            {
                decoder.types.extend(decoder.known_types.iter().find(|info| info.kind == kind));
            }
            Ok(fact)
        })
    }

    pub(crate) fn request(&mut self, payload: &RawValue<'_>) -> Result<Payload<Operation>, String> {
        self.decode(payload, |decoder| {
            if !variant(payload).is_some_and(|(name, _)| ORDER_NAMES.contains(&name)) {
                return decoder.shared(to_json(payload));
            }
            let order = OrderRequest::from(decoder.shared::<NamedOrder>(to_json(payload))?);
            Some(Operation::from(order))
                .filter(|operation| OrderRequest::of(*operation) == Some(order))
                .ok_or_else(|| "`item` must be below 2,147,483,648".to_owned())
        })
    }

    /// Decodes a server's response, which always has a protocol's own type.
    pub(crate) fn response(&mut self, payload: &RawValue<'_>) -> Result<CustomValue, String> {
        let (name, fields) = variant(payload)
            .ok_or_else(|| format!("expected a name with its fields, found {payload}"))?;
        let info = self.all_types().find(|info| info.name == name);
        self.custom(info.ok_or_else(|| hints::unknown_name(name, &self.type_names()))?, fields)
    }

    /// Decodes a type that all protocols share.
    pub(crate) fn shared<T: DeserializeOwned>(&mut self, mut payload: Json) -> Result<T, String> {
        self.ids.intern_payload(&mut payload);
        T::deserialize(&payload).map_err(|error| {
            self.ids.restore_ids(&hints::format_json_error(&error, &payload, &self.type_names()))
        })
    }

    fn all_types(&self) -> impl Iterator<Item = &'static CustomTypeInfo> {
        self.types.iter().chain(&self.known_types).copied().chain(ENGINE_TYPES)
    }

    fn type_names(&self) -> Vec<&'static str> {
        self.all_types().map(|info| info.name).collect()
    }

    fn node_set(&mut self, names: &[RawValue<'_>]) -> Result<NodeSet, String> {
        let nodes = names.iter().map(|name| self.node(name)).collect::<Result<Vec<_>, _>>()?;
        if nodes.iter().any(|node| node.0 > 63) {
            return Err("only the first 64 nodes can be participants of a commit".to_owned());
        }
        Ok(nodes.into_iter().collect())
    }

    fn decode<T>(
        &mut self,
        payload: &RawValue<'_>,
        shared: impl FnOnce(&mut Self) -> Result<T, String>,
    ) -> Result<Payload<T>, String> {
        let custom = variant(payload).and_then(|(name, fields)| {
            Some((self.all_types().find(|info| info.name == name)?, fields))
        });
        let Some((info, fields)) = custom else { return shared(self).map(Payload::Shared) };
        let given = entries(fields).unwrap_or_default();
        let is_field = |name: &str| info.fields.iter().any(|(field, _)| *field == name);
        let fitting = given.iter().filter(|(name, _)| is_field(name)).count();
        if fitting < given.len().max(info.fields.len()) {
            let result = shared(self);
            let is_shared_name = !result.as_ref().is_err_and(|error| hints::is_unknown_name(error));
            if result.is_ok() || is_shared_name && fitting == 0 {
                return result.map(Payload::Shared);
            }
        }
        self.custom(info, fields).map(Payload::Custom)
    }

    fn custom(
        &mut self,
        info: &'static CustomTypeInfo,
        fields: &RawValue<'_>,
    ) -> Result<CustomValue, String> {
        let mut numbers = List::new();
        self.encode_struct(info, fields, &mut numbers)?;
        if numbers.len() > usize::from(u16::MAX) {
            return Err(format!("`{}` has more than 65,535 values", info.name));
        }
        if !self.types.contains(&info) && !ENGINE_TYPES.contains(&info) {
            self.types.push(info);
        }
        Ok(CustomValue { kind: info.kind, numbers })
    }

    fn encode_struct(
        &mut self,
        info: &CustomTypeInfo,
        fields: &RawValue<'_>,
        numbers: &mut Vec<i64>,
    ) -> Result<(), String> {
        let names: Vec<&str> = info.fields.iter().map(|(name, _)| *name).collect();
        let usage = || format!("`{}` has the fields {}", info.name, names.join(", "));
        let given = entries(fields).map_err(|error| format!("{error}: {}", usage()))?;
        if let Some((unknown, _)) = given.iter().find(|(name, _)| !names.contains(name)) {
            return Err(match suggest(unknown, names.iter().copied()) {
                Some(near) => format!("`{}` has no `{unknown}`, did you mean `{near}`?", info.name),
                None => format!("{}, and no `{unknown}`", usage()),
            });
        }
        for (name, field) in info.fields {
            let value = match given.iter().find(|(given, _)| given == name) {
                Some((_, value)) => *value,
                None if matches!(field, FieldType::Maybe(_)) => &RawValue::Null,
                None => return Err(format!("`{name}` is missing: {}", usage())),
            };
            let is_negative = matches!(value, RawValue::Number(Number::Small(..0)));
            if is_negative && !self.ids.keeps_numbers && IdInterner::is_key_field(name) {
                return Err(format!(
                    "`{name}`: expected a nonnegative id or a string, found {value}"
                ));
            }
            self.encode(*field, IdInterner::is_id_field(info.name, name), value, numbers)
                .map_err(|error| format!("`{name}`: {error}"))?;
        }
        Ok(())
    }

    fn encode(
        &mut self,
        field: FieldType,
        is_id: bool,
        value: &RawValue<'_>,
        numbers: &mut Vec<i64>,
    ) -> Result<(), String> {
        let expected = |what: &str| format!("expected {what}, found {value}");
        match (field, value) {
            (FieldType::Word(info), _) => self.encode_struct(info, value, numbers)?,
            (FieldType::Maybe(_), RawValue::Null) => numbers.push(0),
            (FieldType::Maybe(item), _) => {
                numbers.push(1);
                self.encode(*item, is_id, value, numbers)?;
            }
            (FieldType::List(item), _) => {
                let items = value.as_list().ok_or_else(|| expected("a list"))?;
                numbers.push(items.len() as i64);
                items.iter().try_for_each(|one| self.encode(*item, is_id, one, numbers))?;
            }
            (FieldType::Node, _) => self.node(value)?.put(numbers),
            (FieldType::Name, _) => {
                Symbol::new(value.as_text().ok_or_else(|| expected("a string"))?).put(numbers);
            }
            (FieldType::Map, _) => map(value)?.put(numbers),
            _ => numbers.push(self.integer(field, is_id, value).map_err(expected)?),
        }
        Ok(())
    }

    /// Encodes an integer or id, or returns what was expected.
    fn integer(
        &mut self,
        field: FieldType,
        is_id: bool,
        value: &RawValue<'_>,
    ) -> Result<i64, &'static str> {
        let mut json = to_json(value);
        unquote_integer(&mut json);
        if is_id || matches!(field, FieldType::Operation | FieldType::Transaction) {
            self.ids.intern(&mut json);
        }
        let at_most = |max: u64| json.as_u64().filter(|it| *it <= max).map(u64::cast_signed);
        match field {
            FieldType::Number => json.as_i64().ok_or("an integer"),
            FieldType::Natural => at_most(u64::MAX).ok_or("a nonnegative integer"),
            FieldType::Client => at_most(u16::MAX.into()).ok_or("a number below 65,536"),
            _ => at_most(u32::MAX.into()).ok_or("a nonnegative integer or a string"),
        }
    }
}

fn map(object: &RawValue<'_>) -> Result<Fields, String> {
    let field = |(name, value): (&str, &RawValue<'_>)| {
        let scalar = Scalar::deserialize(to_json(value));
        Ok((Symbol::new(name), scalar.map_err(|error| format!("`{name}`: {error}"))?))
    };
    entries(object)?.into_iter().map(field).collect()
}

/// Splits `{"Name": content}`.
pub(super) fn variant<'v, 't>(payload: &'v RawValue<'t>) -> Option<(&'v str, &'v RawValue<'t>)> {
    let RawValue::Map(fields) = payload else { return None };
    let [(name, content)] = &fields[..] else { return None };
    Some((name.as_text()?, content))
}

/// Converts a value for serde. A number that serde would round becomes a text.
pub(crate) fn to_json(value: &RawValue<'_>) -> Json {
    match value {
        RawValue::Null => Json::Null,
        RawValue::Bool(truth) => Json::Bool(*truth),
        RawValue::Number(Number::Small(number)) => Json::from(*number),
        RawValue::Number(Number::Other(text)) => {
            let is_exact = |number: &serde_json::Number| number.to_string().as_str() == &**text;
            let exact = text.parse().ok().filter(is_exact).map(Json::Number);
            exact.unwrap_or_else(|| Json::from(&**text))
        }
        RawValue::Text(text) => Json::from(&**text),
        RawValue::List(items) => items.iter().map(to_json).collect(),
        RawValue::Map(fields) => {
            let name = |name: &RawValue<'_>| name.as_text().map_or(name.to_string(), str::to_owned);
            fields.iter().map(|(key, value)| (name(key), to_json(value))).collect()
        }
    }
}
