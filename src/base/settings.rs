//! Schemas for settings: name, documentation, unit, variants and valid range, declared once.
//!
//! ```text
//!   settings! { struct · enum } ──▶ the type, as declared
//!                               └─▶ Described ──▶ explain · templates · reference · validation
//! ```
//!
//! The macro derives the schema from the type declaration, so it cannot be missing or outdated. A
//! field or variant without a doc comment does not compile. Units come from the field types. A
//! derive macro would need its own crate, and a separate table would drift.
//!
//! Limits: a schema does not store defaults; they are read from a value of the type.

mod printed;
pub(crate) mod values;

use super::{
    quantity::{Exponent, Offset, PartsPerMillion, Probability, Rate},
    text::decode,
    time::{Duration, Time},
};
use serde::de::DeserializeOwned;
use std::fmt;

/// A type that can appear in a scenario file and has a [`SettingsSchema`].
pub trait Described {
    /// Returns the type's schema.
    #[doc(alias = "schema")]
    fn form() -> SettingsSchema;

    /// Returns an error for each field whose value is out of bounds.
    #[doc(alias = "validate")]
    fn refused(&self) -> Vec<BadSetting> {
        Vec::new()
    }

    /// Validates a variant's payload, reporting errors against the enclosing `field`.
    #[doc(hidden)]
    fn held(&self, field: &'static str, bad: &mut Vec<BadSetting>) {
        _ = (field, bad);
    }
}

/// The schema of a settings type: the syntax that a scenario file accepts for it. Inner schemas are
/// functions, which allows recursive types.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum SettingsSchema {
    /// A scalar: a boolean, number or string.
    One(Quantity),
    /// `(name: value, …)`.
    Fields(&'static [FieldSchema]),
    /// `Name`, `Name(value, …)` or `Name(name: value, …)`.
    Choices(&'static [VariantSchema]),
    /// `(value, …)`.
    Tuple(&'static [fn() -> SettingsSchema]),
    /// `[value, …]`.
    List(fn() -> SettingsSchema),
    /// An optional value.
    Optional(fn() -> SettingsSchema),
    /// An enum variant's payload, restricted to a range of valid values.
    Within(fn() -> SettingsSchema, Bounds),
    /// `{"name": value, …}`, with names that the user chooses.
    Map(fn() -> SettingsSchema),
}

/// The schema of a struct field.
#[derive(Clone, Copy, Debug)]
pub struct FieldSchema {
    /// The field name, as written in a scenario.
    pub name: &'static str,
    /// The field's doc comment.
    pub meaning: &'static str,
    /// The schema of the field's type.
    pub form: fn() -> SettingsSchema,
    /// The valid range.
    pub bounds: Bounds,
}

/// The schema of an enum variant.
#[derive(Clone, Copy, Debug)]
pub struct VariantSchema {
    /// The variant name, as written in a scenario.
    pub name: &'static str,
    /// The variant's doc comment.
    pub meaning: &'static str,
    /// The payload's schema: an empty [`SettingsSchema::Tuple`] for a unit variant.
    #[doc(alias = "payload")]
    pub holds: SettingsSchema,
}

/// The argument schema of a workload, check, metric or section.
#[derive(Clone, Copy, Debug)]
pub struct ArgumentSchema {
    /// The name that precedes the arguments.
    pub name: &'static str,
    /// The schema of the arguments.
    pub form: fn() -> SettingsSchema,
    /// The values used for omitted arguments.
    pub defaults: fn() -> Defaults,
}

impl ArgumentSchema {
    /// Derives the schema and defaults from `T`.
    pub const fn of<T: Described + DeserializeOwned + fmt::Debug>(name: &'static str) -> Self {
        Self { name, form: T::form, defaults: decode::defaults::<T> }
    }
}

/// The default value of a settings type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Defaults {
    /// The value in scenario syntax.
    pub text: String,
    /// The required fields. Their values in `text` are placeholders.
    #[doc(alias = "required")]
    pub needed: Vec<&'static str>,
}

impl Defaults {
    /// Converts `Debug` output to RON by replacing braces with parentheses, except in strings and
    /// around maps from names.
    pub fn printed(value: &str) -> String {
        printed::to_ron(value)
    }
}

/// A setting that parsed but has an invalid value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadSetting {
    /// The name of the invalid field in the protocol's settings, such as `participants`.
    pub field: &'static str,
    /// A message that describes the problem and the valid values.
    pub reason: String,
}

/// A setting that has no effect because of another setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnusedSetting {
    /// The path within the protocol's settings, such as `broker.unread`.
    pub path: String,
    /// A message naming the setting that makes this one ineffective.
    pub reason: &'static str,
}

impl UnusedSetting {
    /// Collects the unused settings from `(is_unused, path, reason)` entries.
    pub fn among(settings: &[(bool, &str, &'static str)]) -> Vec<Self> {
        let unused = settings.iter().filter(|(unused, ..)| *unused);
        unused.map(|&(_, path, reason)| Self { path: path.to_owned(), reason }).collect()
    }

    /// Prefixes the path with `part`: `unread` inside `broker` becomes `broker.unread`.
    #[must_use]
    pub fn inside(self, part: &str) -> Self {
        Self { path: format!("{part}.{}", self.path), ..self }
    }
}

macro_rules! quantities {
    ($($(#[doc = $doc:literal])+ $quantity:ident = $what:literal, $example:literal: $($type:ty)*;)*) => {
        /// The kind of a scalar setting.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Quantity {
            $($(#[doc = $doc])+ $quantity),*
        }

        impl Quantity {
            /// Returns the kind's display name and an example value.
            pub fn words(self) -> (&'static str, &'static str) {
                match self {
                    $(Self::$quantity => ($what, $example)),*
                }
            }
        }

        $($(impl Described for $type {
            fn form() -> SettingsSchema {
                SettingsSchema::One(Quantity::$quantity)
            }
        })*)*
    };
}

quantities! {
    /// A non-negative integer.
    Count = "a number", "3": u8 u16 u32 u64 usize;
    /// A signed integer.
    Amount = "a number", "-3": i32 i64;
    /// `true` or `false`.
    Truth = "true or false", "true": bool;
    /// A quoted string.
    Text = "a text", "\"p1\"": String;
    /// A duration.
    Duration = "a duration", "\"50ms\"": Duration;
    /// A point in virtual time.
    PointInTime = "a point in time", "\"1s\"": Time;
    /// A probability.
    Probability = "a probability", "\"0.1%\"": Probability;
    /// A number of events per unit of time.
    Rate = "a rate", "\"50/s\"": Rate;
    /// A clock drift.
    Drift = "a drift", "\"-200ppm\"": PartsPerMillion;
    /// A clock offset.
    Offset = "an offset", "\"+5ms\"": Offset;
    /// The shape parameter of a heavy-tailed distribution.
    Exponent = "an exponent", "\"3.35\"": Exponent;
    /// A duration, a range of durations, or `forever`.
    Span = "a duration, a range or \"forever\"", "\"100ms..2s\"": ;
    /// The value of a named field.
    Scalar = "a number, a text, true or false", "\"placed\"": ;
}

impl<T: Described> Described for Vec<T> {
    fn form() -> SettingsSchema {
        SettingsSchema::List(T::form)
    }
}

impl<T: Described> Described for Option<T> {
    fn form() -> SettingsSchema {
        SettingsSchema::Optional(T::form)
    }

    fn held(&self, field: &'static str, bad: &mut Vec<BadSetting>) {
        if let Some(value) = self {
            value.held(field, bad);
        }
    }
}

impl<T: Described> Described for Box<T> {
    fn form() -> SettingsSchema {
        T::form()
    }
}

impl<A: Described, B: Described> Described for (A, B) {
    fn form() -> SettingsSchema {
        SettingsSchema::Tuple(const { &[A::form, B::form] })
    }
}

/// The inclusive range of valid values, in the type's smallest unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The minimum.
    #[doc(alias = "min")]
    pub least: i128,
    /// The maximum.
    #[doc(alias = "max")]
    pub most: i128,
}

impl Bounds {
    /// Bounds that accept every value.
    pub const NONE: Self = Self { least: i128::MIN, most: i128::MAX };
    /// A positive duration, as required for intervals and timeouts.
    #[doc(alias = "POSITIVE")]
    pub const LONGER_THAN_NOTHING: Self = Self::from(1);
    /// The range for amounts such as money or stock, small enough that sums over a run fit in 64
    /// bits.
    pub const SUMMABLE: Self = Self::from(-1_000_000_000_000).to(1_000_000_000_000);

    /// Creates bounds with only a minimum.
    pub const fn from(least: i128) -> Self {
        Self::NONE.at_least(least)
    }

    /// Sets the minimum.
    #[must_use]
    pub const fn at_least(self, least: i128) -> Self {
        Self { least, ..self }
    }

    /// Sets the maximum.
    #[must_use]
    pub const fn to(self, most: i128) -> Self {
        Self { most, ..self }
    }

    /// Describes the bounds in the unit of `quantity`. Returns `None` if unbounded.
    pub fn words(self, quantity: Quantity) -> Option<String> {
        let format_amount = |amount: i128| match (quantity, u64::try_from(amount)) {
            (Quantity::Duration, Ok(nanos)) => Duration::from_nanos(nanos).to_string(),
            _ => amount.to_string(),
        };
        let Self { least, most } = self;
        Some(match (least > i128::MIN, most < i128::MAX) {
            (false, false) => return None,
            (true, false) if least == 1 && quantity == Quantity::Duration => {
                "above zero".to_owned()
            }
            (true, false) => format!("{} or more", format_amount(least)),
            (false, true) => format!("at most {}", format_amount(most)),
            (true, true) => format!("from {} to {}", format_amount(least), format_amount(most)),
        })
    }
}

/// A value that can be checked against [`Bounds`].
pub trait Bounded: Described {
    /// Returns the value in its smallest unit, or `None` if it is absent.
    fn amount(&self) -> Option<i128>;
}

macro_rules! amounts {
    ($($number:ty)*) => {
        $(impl Bounded for $number {
            fn amount(&self) -> Option<i128> {
                Some(i128::from(*self))
            }
        })*
    };
}

amounts! { u8 u16 u32 u64 i32 i64 }

impl Bounded for Duration {
    fn amount(&self) -> Option<i128> {
        Some(self.as_nanos().into())
    }
}

impl<T: Bounded> Bounded for Option<T> {
    fn amount(&self) -> Option<i128> {
        self.as_ref().and_then(T::amount)
    }
}

/// Returns an error for each field that is out of bounds.
#[doc(hidden)]
pub fn refused(form: SettingsSchema, amounts: &[(&'static str, Option<i128>)]) -> Vec<BadSetting> {
    let SettingsSchema::Fields(settings) = form else { return Vec::new() };
    let bad = amounts.iter().filter_map(|&(field, amount)| {
        let setting = settings.iter().find(|setting| setting.name == plain(field))?;
        let reason = outside((setting.name, amount), setting.bounds, (setting.form)())?;
        Some(BadSetting { field: setting.name, reason })
    });
    bad.collect()
}

/// Returns an error message if the amount is out of bounds.
#[doc(hidden)]
pub fn outside(
    (name, amount): (&'static str, Option<i128>),
    bounds: Bounds,
    form: SettingsSchema,
) -> Option<String> {
    if amount.is_none_or(|amount| (bounds.least..=bounds.most).contains(&amount)) {
        return None;
    }
    let accepted = bounds.words(form.quantity()?)?;
    Some(format!("`{}` must be {accepted}", plain(name)))
}

impl SettingsSchema {
    /// Returns the kind of a scalar, looking through `Optional` and `Within`.
    pub fn quantity(self) -> Option<Quantity> {
        match self {
            Self::One(quantity) => Some(quantity),
            Self::Optional(inner) | Self::Within(inner, _) => inner().quantity(),
            _ => None,
        }
    }
}

impl fmt::Display for SettingsSchema {
    /// Summarizes the accepted values, such as `a duration` or `Nothing | Abort | Commit`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::One(quantity) => f.write_str(quantity.words().0),
            Self::Fields(_) => f.write_str("settings of its own"),
            Self::Choices(choices) => {
                let names: Vec<&str> = choices.iter().map(|choice| choice.name).collect();
                write!(f, "{}", names.join(" | "))
            }
            Self::Tuple(values) => {
                let values: Vec<String> = values.iter().map(|value| value().to_string()).collect();
                write!(f, "({})", values.join(", "))
            }
            Self::List(inner) => write!(f, "a list: {}", inner()),
            Self::Map(inner) => write!(f, "a map from names to: {}", inner()),
            Self::Optional(inner) => write!(f, "{}, or nothing", inner()),
            Self::Within(inner, bounds) => {
                let accepted = inner().quantity().and_then(|quantity| bounds.words(quantity));
                write!(
                    f,
                    "{}{}",
                    inner(),
                    accepted.map_or(String::new(), |range| format!(": {range}"))
                )
            }
        }
    }
}

/// Strips the raw identifier prefix: `r#for` becomes `for`.
#[doc(hidden)]
pub const fn plain(name: &'static str) -> &'static str {
    if let [b'r', b'#', rest @ ..] = name.as_bytes()
        && let Ok(rest) = std::str::from_utf8(rest)
    {
        return rest;
    }
    name
}

/// Declares settings types and implements [`Described`] for them.
///
/// Every field and variant needs a doc comment. Bounds for a field or a single-value variant follow
/// `=>`. Defaults follow `=` and must be given for all fields or none; if given, the type
/// implements [`Default`].
///
/// ```
/// use serde::Deserialize;
/// use splitbrain::prelude::{Bounds, Described, Duration, SettingsSchema};
///
/// splitbrain::settings! {
///     /// Settings of a client.
///     #[derive(Clone, Debug, Deserialize)]
///     #[serde(deny_unknown_fields)]
///     pub struct Client {
///         /// The delay between retries.
///         pub interval: Duration = Duration::from_millis(20) => Bounds::LONGER_THAN_NOTHING,
///         /// The action after a timeout.
///         pub on_timeout: OnTimeout = OnTimeout::Retry(3),
///     }
///
///     /// A client's action after a timeout.
///     #[derive(Clone, Debug, Deserialize)]
///     pub enum OnTimeout {
///         /// Retry at most this many times.
///         Retry(u16 => Bounds::from(1)),
///         /// Abandon the request.
///         GiveUp,
///     }
/// }
///
/// let SettingsSchema::Fields(fields) = Client::form() else { panic!("a struct has fields") };
/// assert_eq!(fields[0].meaning.trim(), "The delay between retries.");
/// assert_eq!((fields[1].form)().to_string(), "Retry | GiveUp");
/// assert_eq!(Client::default().interval, Duration::from_millis(20));
///
/// let no_delay = Client { interval: Duration::ZERO, on_timeout: OnTimeout::GiveUp };
/// assert_eq!(no_delay.refused()[0].reason, "`interval` must be above zero");
/// let never = Client { interval: Duration::from_millis(5), on_timeout: OnTimeout::Retry(0) };
/// assert_eq!(never.refused()[0].reason, "`Retry` must be 1 or more");
/// ```
#[macro_export]
macro_rules! settings {
    () => {};
    (
        $(#[$($outer:tt)*])*
        $visible:vis struct $name:ident {
            $(
                $(#[$($inner:tt)*])*
                $access:vis $field:ident: $type:ty $(as $written:ty)? $(= $default:expr)? $(=> $bounds:expr)?
            ),* $(,)?
        }
        $($rest:tt)*
    ) => {
        $(#[$($outer)*])*
        $visible struct $name {
            $($(#[$($inner)*])* $access $field: $type),*
        }

        $crate::settings!(@default $name { $($field $(= $default)?,)* });

        impl $crate::base::settings::Described for $name {
            fn form() -> $crate::base::settings::SettingsSchema {
                const FIELDS: &[$crate::base::settings::FieldSchema] =
                    &[$($crate::settings!(
                        @field $field: ($($written,)? $type,), ($($bounds)?) $([$($inner)*])*
                    )),*];
                $crate::base::settings::SettingsSchema::Fields(FIELDS)
            }

            fn refused(&self) -> Vec<$crate::base::settings::BadSetting> {
                let mut bad = $crate::base::settings::refused(
                    <Self as $crate::base::settings::Described>::form(),
                    &[$($crate::settings!(@amount self.$field, ($($bounds)?))),*],
                );
                $($crate::base::settings::Described::held(
                    &self.$field,
                    $crate::base::settings::plain(stringify!($field)),
                    &mut bad,
                );)*
                bad
            }
        }

        $crate::settings! { $($rest)* }
    };
    (
        $(#[$($outer:tt)*])*
        $visible:vis enum $name:ident {
            $(
                $(#[$($inner:tt)*])*
                $variant:ident
                $(($($(#[$($of_value:tt)*])* $value:ty $(=> $of:expr)?),+ $(,)?))?
                $({
                    $(
                        $(#[$($of_field:tt)*])*
                        $field:ident: $type:ty $(as $written:ty)? $(=> $bounds:expr)?
                    ),* $(,)?
                })?
            ),* $(,)?
        }
        $($rest:tt)*
    ) => {
        $(#[$($outer)*])*
        $visible enum $name {
            $(
                $(#[$($inner)*])*
                $variant
                $(($($(#[$($of_value)*])* $value),+))?
                $({ $($(#[$($of_field)*])* $field: $type),* })?
            ),*
        }

        impl $crate::base::settings::Described for $name {
            fn form() -> $crate::base::settings::SettingsSchema {
                const CHOICES: &[$crate::base::settings::VariantSchema] = &[
                    $($crate::base::settings::VariantSchema {
                        name: stringify!($variant),
                        meaning: $crate::settings!(@meaning [] $([$($inner)*])*),
                        holds: $crate::settings!(@holds
                            $(($($value, ($($of)?)),+))?
                            $({ $(
                                $field: ($($written,)? $type,), ($($bounds)?), [$([$($of_field)*])*]
                            )* })?
                        ),
                    }),*
                ];
                $crate::base::settings::SettingsSchema::Choices(CHOICES)
            }

            fn held(
                &self,
                field: &'static str,
                bad: &mut Vec<$crate::base::settings::BadSetting>,
            ) {
                _ = (field, &bad);
                $(
                    $($crate::settings!(@held self, field, bad, $variant, $($value, ($($of)?)),+);)?
                    $($($crate::settings!(
                        @held_field self, field, bad, $variant, $field, $type, ($($bounds)?)
                    );)*)?
                )*
            }
        }

        $crate::settings! { $($rest)* }
    };
    (@default $name:ident { $($field:ident = $default:expr,)+ }) => {
        impl Default for $name {
            fn default() -> Self {
                Self { $($field: $default),+ }
            }
        }
    };
    (@default $name:ident { $($field:ident,)* }) => {};
    // A field that is declared with `as` has the schema of that type, by which the loader reads it.
    (@field $field:ident: ($type:ty, $($stored:ty,)?), ($($bounds:expr)?) $($attributes:tt)*) => {
        $crate::base::settings::FieldSchema {
            name: $crate::base::settings::plain(stringify!($field)),
            meaning: $crate::settings!(@meaning [] $($attributes)*),
            form: <$type as $crate::base::settings::Described>::form,
            bounds: $crate::settings!(@bounds $($bounds)?),
        }
    };
    (@bounds) => { $crate::base::settings::Bounds::NONE };
    (@bounds $bounds:expr) => { $bounds };
    (@amount $self:ident.$field:ident, ()) => { (stringify!($field), None) };
    (@amount $self:ident.$field:ident, ($bounds:expr)) => {
        (stringify!($field), $crate::base::settings::Bounded::amount(&$self.$field))
    };
    (@holds) => { $crate::base::settings::SettingsSchema::Tuple(&[]) };
    (@holds ($($value:ty, $of:tt),+)) => {
        $crate::base::settings::SettingsSchema::Tuple(&[$($crate::settings!(@value $value, $of)),+])
    };
    (@holds { $($field:ident: $types:tt, $bounds:tt, [$($attributes:tt)*])* }) => {
        $crate::base::settings::SettingsSchema::Fields(
            &[$($crate::settings!(@field $field: $types, $bounds $($attributes)*)),*],
        )
    };
    (@value $value:ty, ()) => { <$value as $crate::base::settings::Described>::form };
    (@value $value:ty, ($of:expr)) => {
        || $crate::base::settings::SettingsSchema::Within(
            <$value as $crate::base::settings::Described>::form, $of,
        )
    };
    (@held $self:ident, $at:ident, $bad:ident, $variant:ident, $value:ty, ($of:expr)) => {
        if let Self::$variant(value) = $self
            && let Some(reason) = $crate::base::settings::outside(
                (stringify!($variant), $crate::base::settings::Bounded::amount(value)),
                $of,
                <$value as $crate::base::settings::Described>::form(),
            )
        {
            $bad.push($crate::base::settings::BadSetting { field: $at, reason });
        }
    };
    (@held $($none:tt)*) => {};
    (@held_field $self:ident, $at:ident, $bad:ident, $variant:ident, $field:ident, $type:ty, ()) => {};
    (@held_field $self:ident, $at:ident, $bad:ident, $variant:ident, $field:ident, $type:ty,
        ($bounds:expr)
    ) => {
        if let Self::$variant { $field, .. } = $self
            && let Some(reason) = $crate::base::settings::outside(
                (stringify!($field), $crate::base::settings::Bounded::amount($field)),
                $bounds,
                <$type as $crate::base::settings::Described>::form(),
            )
        {
            $bad.push($crate::base::settings::BadSetting { field: $at, reason });
        }
    };
    (@meaning []) => { compile_error!("a setting and a choice are described by a doc comment") };
    (@meaning [$($line:expr,)+]) => { concat!($($line),+) };
    (@meaning [$($line:expr,)*] [doc = $doc:expr] $($rest:tt)*) => {
        $crate::settings!(@meaning [$($line,)* $doc, "\n",] $($rest)*)
    };
    (@meaning [$($line:expr,)*] [$($other:tt)*] $($rest:tt)*) => {
        $crate::settings!(@meaning [$($line,)*] $($rest)*)
    };
}
