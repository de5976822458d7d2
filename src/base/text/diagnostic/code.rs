//! Error codes, each with a title and the explanation that `explain` prints.
//!
//! ```text
//! SB01xx  syntax and shape        SB03xx  plausibility
//! SB02xx  names                   SB04xx  checks against protocols   SB05xx  runs
//! ```
//!
//! One table generates the enum, numbers and texts, so every code has an explanation. Numbers are
//! never reused. Limits: the texts are in English and not specific to a scenario.

use std::fmt;
use std::str::FromStr;

macro_rules! codes {
    ($($code:ident $number:literal $title:literal $explanation:literal)*) => {
        /// A diagnostic code, such as `SB0101`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Code {
            $(#[doc = $title] $code,)*
        }

        impl Code {
            /// All codes in numerical order.
            pub const ALL: &'static [Code] = &[$(Code::$code,)*];

            /// Returns the code as it is printed, such as `SB0101`.
            pub const fn as_str(self) -> &'static str {
                match self { $(Code::$code => $number,)* }
            }

            /// Returns a one-line summary.
            pub const fn title(self) -> &'static str {
                match self { $(Code::$code => $title,)* }
            }

            /// Returns a paragraph that explains the error and how to fix it.
            pub const fn explanation(self) -> &'static str {
                match self { $(Code::$code => $explanation,)* }
            }
        }
    };
}

codes! {
    UnknownField "SB0101" "A field that does not exist."
        "The value between these parentheses has no field of this name. Nothing is ignored in a \
         scenario file, because an ignored fault would look like a protocol that survives it. \
         The help line lists the fields there are."
    UnknownVariant "SB0102" "A choice that does not exist."
        "This place takes one of a fixed list of names, such as `At`, `Times` or `Before` for \
         `when`, and the name written is not on the list. Names are written without quotes, and \
         their case matters."
    MissingField "SB0103" "A field that must be given."
        "This field has no default, because any default would be a guess about what the scenario \
         is for. Write it as `name: value` between the parentheses of the value underlined."
    WrongType "SB0104" "A value of the wrong kind."
        "The field takes another kind of value: text in quotes, a whole number, a list in square \
         brackets, named fields in parentheses or a bare name. Human quantities such as \"5s\" or \
         \"0.1%\" are text and need their quotes."
    Syntax "SB0105" "Text that is not RON."
        "A bracket, a comma, a colon or a quote is missing or in the wrong place. Fields in \
         parentheses are all named, `name: value`, or all positional, never both; two fields are \
         separated by a comma; what is opened must be closed."
    DuplicateField "SB0106" "A field given twice."
        "The same field is written twice between one pair of parentheses. Neither wins, because \
         a reader would believe the one they saw. Delete one."
    BadQuantity "SB0107" "A quantity that cannot be read."
        "Durations are a number and a unit: \"400us\", \"5s\", \"2min\", with ns, us, ms, s, min \
         or h. Probabilities are a percentage, \"0.1%\". Rates are a number per unit of time, \
         \"50/s\". Each is written in quotes, with a decimal point and one unit."
    OutOfRange "SB0108" "A number that does not fit."
        "The number is below or above what this field can hold. The message says from where to \
         where it may go."
    Unreadable "SB0109" "A part that cannot be read."
        "The file is well-formed, and yet this part does not fit where it stands. The message is \
         the one of the RON reader. Text after the end of the scenario is reported here too."
    UnknownNode "SB0201" "A node that does not exist."
        "The protocol of this scenario has no node of this name. Names of nodes come from the \
         protocol and its number of participants, such as `coordinator`, `p1`, `p2`."
    UnknownStep "SB0202" "A step that does not exist."
        "The protocol has no required step of this name. `splitbrain explain PROTOCOL` lists its \
         steps; a scenario names them in `when` and in `ablate`."
    UnknownProtocol "SB0203" "A protocol that does not exist."
        "No registered protocol has this name. `list protocols` prints those of this program; a \
         program of your own may register more."
    UnknownCheck "SB0204" "A check that does not exist."
        "No registered checker has this name. `list checks` prints them. A check is written as a \
         bare name, or as a name with options in parentheses."
    UnknownWorkload "SB0205" "A workload that does not exist."
        "No registered workload has this name. `list workloads` prints them with a line \
         about each."
    UnknownLabel "SB0206" "A message, record or timer that does not exist."
        "The protocol sends no message, writes no record and sets no timer of this name, so a fault \
         that waits for it would never happen. In `Rules`, it emits no event of this name: \
         `splitbrain events SCENARIO` lists its events."
    UnknownProperty "SB0207" "A property that does not exist."
        "`expect` names a property that no listed check judges. A check may judge several \
         properties; `explain` lists those of each check."
    UnknownRule "SB0208" "A fault or path that does not exist."
        "A rule refers to another rule by its id, or a path refers to a part of the file, and \
         there is none of this name. Ids are the `id` fields of the list `faults`."
    UnknownRole "SB0209" "A role that does not exist."
        "The protocol has no role of this name. Roles are words such as `coordinator` or \
         `participant` that stand for all nodes playing them."
    UnknownMetric "SB0210" "A metric that does not exist."
        "A study measures by the metrics of a fixed list, and this is none of them. `list metrics` \
         prints them with a line about each."
    UnknownClosedForm "SB0211" "A closed form that does not exist."
        "A study compares with formulas of a fixed list, each with its source, and this is none of \
         them. `list closed-forms` prints them."
    UnknownAxis "SB0212" "An axis, point or measure that the study does not have."
        "A chart shows what the study itself lists: an axis of `variants` or `vary` by its name, a \
         point of an axis by its label, a measure by its name."
    DuplicateRule "SB0301" "Two faults with the same id."
        "The id of a fault keys its random draws and names it in reports, so it must be unique in \
         the file. Rename one of the two."
    ImprobableProbability "SB0302" "A probability above 100 %."
        "A probability lies between \"0%\" and \"100%\". Probabilities of exclusive outcomes must \
         not add up to more than \"100%\" either."
    EmptyWindow "SB0303" "A window that ends before it begins."
        "The window from its first to its second time contains no instant, so that nothing can \
         happen in it. The earlier time comes first."
    AfterTheEnd "SB0304" "A fault after the end of the run."
        "The run ends before this fault happens. Make the run longer or the fault earlier."
    TimeOverflow "SB0305" "A time too long to count."
        "Virtual time is counted in nanoseconds in 64 bits, about 584 years, and this time or the \
         sum it enters goes beyond that."
    NeverFires "SB0306" "A fault that can never fire."
        "What this fault waits for cannot happen in this scenario, for instance because its \
         probability is zero, its count is zero or the step it names is ablated. A run with it \
         would prove less than it seems to. As a warning: the fault is scheduled for the quiet tail, \
         in which no fault strikes."
    InconsistentLaw "SB0307" "A random law that contradicts itself."
        "The points of a distribution must rise in both columns and start at \"0%\" and end at \
         \"100%\"; a range must not be empty; a median must not lie above a higher percentile."
    ZeroNotAllowed "SB0308" "A zero where something is needed."
        "This count, rate or time must be above zero: zero clients, a rate of zero or a deadline \
         of zero would make a run in which nothing is shown."
    BadSetting "SB0309" "A setting that makes no sense."
        "The value has the right type, but the protocol, workload or check does not accept it. The \
         message says which values it accepts. As a warning: the scenario runs, but the setting has \
         no effect beside the others, and the message names the one that prevents it."
    NotApplicable "SB0401" "A check or request that does not apply to the protocol."
        "A check judges facts that this protocol never states, so that it could only say `not \
         exercised`; or the workload asks for something that the protocol does not understand, so \
         that it would never be done. `explain` lists what a protocol understands. As a warning: \
         the protocol cannot exercise a check, or does not use what a fault breaks."
    NeverFired "SB0501" "A rule that never fired."
        "A scheduled or triggered rule had no occasion in this run: the event it waits for did \
         not happen as often as `nth` says, or not where `node` and `peer` say. A scenario whose \
         fault does not happen shows nothing, so this is an error when one seed is run. As a warning: \
         the fault was injected in a run that passed, but it had no effect, or no request followed it."
    PanicInProtocol "SB0502" "A protocol that panicked, or did not return."
        "A handler or an invariant of the protocol panicked. The message names it and the line of code. \
         The bug is in the protocol, not in the scenario; the same seed repeats it. `report` \
         shows the run up to the panic, and `shrink` minimizes it. Code that loops, waits for a lock \
         or overflows its stack ends the command, and `run` of its seed names the handler. If that \
         code is only slow, raise `--handler-timeout`. As a warning: nodes answer each other until \
         the run ends, without a timer or a request."
}

impl fmt::Display for Code {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.as_str())
    }
}

/// The error from parsing an unknown diagnostic code.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no mistake has the number `{0}`; they look like SB0101")]
pub struct NoSuchCode(String);

impl FromStr for Code {
    type Err = NoSuchCode;

    fn from_str(word: &str) -> Result<Self, NoSuchCode> {
        let found = Code::ALL.iter().find(|code| code.as_str().eq_ignore_ascii_case(word));
        found.copied().ok_or_else(|| NoSuchCode(word.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_has_a_number_a_title_and_an_explanation() {
        for code in Code::ALL {
            let number = code.as_str();
            assert!(number.len() == 6 && number.starts_with("SB0"), "{number}");
            assert!(number[2..].bytes().all(|byte| byte.is_ascii_digit()), "{number}");
            assert!(code.title().ends_with('.') && code.title().len() <= 60, "{number}");
            assert!(code.explanation().ends_with('.'), "{number}");
            assert!(80 <= code.explanation().len(), "{number}");
            assert_eq!(number.parse::<Code>().as_ref(), Ok(code));
        }
    }

    #[test]
    fn numbers_are_unique_and_increasing() {
        let numbers: Vec<&str> = Code::ALL.iter().map(|code| code.as_str()).collect();
        assert!(numbers.is_sorted_by(|left, right| left < right), "{numbers:?}");
    }

    #[test]
    fn unknown_codes_are_rejected() {
        assert!("SB9999".parse::<Code>().is_err());
        assert!("".parse::<Code>().is_err());
        assert_eq!("sb0101".parse::<Code>(), Ok(Code::UnknownField));
    }
}
