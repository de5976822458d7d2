//! What the arguments of actions refer to, so that the editor can complete them.
//!
//! ```text
//!   Read(Symbol => Table) ──actions!──▶ the variant `Read(Symbol)`, and a row of ACTION_ARGUMENTS
//! ```
//!
//! The editor works on text that does not compile yet, so it reads this table instead of a blueprint.

/// What a string names or contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Referent {
    Table,
    /// A column of the action's table.
    Column,
    Field,
    /// A field that the action sets.
    NewField,
    /// A key of one of these maps of the system's settings.
    Component(&'static [&'static str]),
    /// The name of an event in a topic, or of a job.
    Message,
    Operation,
    Statement,
    Expression,
    /// A map, with what its keys and its values refer to.
    Map(&'static Referent, Option<&'static Referent>),
}

/// The arguments of one action.
pub(crate) struct ActionArguments {
    pub(crate) action: &'static str,
    pub(super) positional: &'static [Option<Referent>],
    pub(super) named: &'static [(&'static str, Option<Referent>)],
}

impl ActionArguments {
    /// Returns what an argument refers to. `argument` is its name, or its position as a number.
    pub(crate) fn referent(&self, argument: &str) -> Option<Referent> {
        match argument.parse::<usize>() {
            Ok(position) => *self.positional.get(position)?,
            Err(_) => self.named.iter().find(|(name, _)| *name == argument)?.1,
        }
    }
}

/// Declares the enum of actions as `settings!` does. `=> REFERENT` may follow each argument.
macro_rules! actions {
    (
        $(#[$($outer:tt)*])*
        $visible:vis enum $name:ident {
            $(
                $(#[$($inner:tt)*])*
                $variant:ident
                $(($($value:ty $(=> $of_value:expr)?),+))?
                $({ $($(#[$($attribute:tt)*])* $field:ident: $type:ty $(=> $of_field:expr)?,)* })?,
            )*
        }
    ) => {
        crate::settings! {
            $(#[$($outer)*])*
            $visible enum $name {
                $(
                    $(#[$($inner)*])*
                    $variant $(($($value),+))? $({ $($(#[$($attribute)*])* $field: $type,)* })?,
                )*
            }
        }

        pub(crate) const ACTION_ARGUMENTS: &[ActionArguments] = &[$(ActionArguments {
            action: stringify!($variant),
            positional: &[$($(actions!(@referent $($of_value)?)),+)?],
            named: &[$($((
                crate::base::settings::plain(stringify!($field)),
                actions!(@referent $($of_field)?),
            )),*)?],
        }),*];
    };
    (@referent) => { None };
    (@referent $referent:expr) => {{
        use Referent::*;
        Some($referent)
    }};
}

pub(super) use actions;
