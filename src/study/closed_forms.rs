//! Closed-form predictions for measurements, from papers or short derivations.
//!
//! ```text
//!   closed_form: AbortByTimeout(loss: At("network.loss"), participants: 3)
//!                                     └ read from each cell's scenario      └ literal
//! ```
//!
//! A parameter can be read from the scenario, which keeps it consistent with the simulation. A
//! formula has no value where its source gives none (such as aborts under presumed commit), and the
//! chart omits that point. Studies select formulas by name instead of writing expressions, so each
//! formula has a source and a worked example in the tests.

mod commits;
mod flows;
mod queues;
mod replicas;

use super::metrics::fraction;
use crate::base::{
    quantity::{Probability, Rate},
    time::Duration,
};

/// A named formula that predicts a metric.
pub struct ClosedForm {
    /// The name used in study files.
    pub name: &'static str,
    /// The formula as ASCII text.
    pub formula: &'static str,
    /// The publication or derivation that the formula comes from.
    pub source: &'static str,
    /// The name and type of each parameter, in order.
    pub parameters: &'static [(&'static str, ParameterType)],
    evaluate: fn(&FormulaArguments) -> Option<f64>,
}

/// The type of a formula parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParameterType {
    /// A non-negative integer.
    Count,
    /// A percentage or a fraction.
    Probability,
    /// A duration, converted to milliseconds.
    #[doc(alias = "duration")]
    Span,
    /// A rate, converted to events per second.
    Rate,
    /// A number, a percentage or a duration (converted to milliseconds).
    Any,
    /// One of the listed keywords.
    #[doc(alias = "keyword")]
    Word(&'static [&'static str]),
}

/// The value of a parameter.
#[derive(Clone, Debug, PartialEq)]
pub enum ParameterValue {
    /// A count, a probability, a rate per second or a duration in milliseconds.
    Number(f64),
    /// A keyword.
    Word(String),
}

/// The arguments of a formula, in declaration order.
struct FormulaArguments<'a>(&'a [ParameterValue]);

impl FormulaArguments<'_> {
    fn number(&self, index: usize) -> f64 {
        match &self.0[index] {
            ParameterValue::Number(number) => *number,
            ParameterValue::Word(word) => panic!("expected a number, found the keyword `{word}`"),
        }
    }

    fn count(&self, index: usize) -> u32 {
        self.number(index) as u32
    }

    fn keyword(&self, index: usize) -> &str {
        match &self.0[index] {
            ParameterValue::Word(word) => word,
            ParameterValue::Number(number) => {
                panic!("expected a keyword, found the number {number}")
            }
        }
    }
}

impl ParameterType {
    /// Parses a parameter value from unquoted text.
    ///
    /// # Errors
    /// Returns a message that describes the expected format.
    pub fn read(self, text: &str) -> Result<ParameterValue, String> {
        match self {
            Self::Count => {
                let count = text.parse::<u32>();
                let count = count.map_err(|_| format!("`{text}` is not a whole number"))?;
                Ok(ParameterValue::Number(f64::from(count)))
            }
            Self::Probability => {
                let probability = text.parse::<Probability>().map_err(|error| error.to_string())?;
                Ok(ParameterValue::Number(fraction(probability)))
            }
            Self::Span => {
                let span = text.parse::<Duration>().map_err(|error| error.to_string())?;
                Ok(ParameterValue::Number(span.as_nanos() as f64 / 1e6))
            }
            Self::Rate => {
                let rate = text.parse::<Rate>().map_err(|error| error.to_string())?;
                Ok(ParameterValue::Number(1e9 / rate.mean_interval().as_nanos() as f64))
            }
            Self::Any => match text.parse::<f64>() {
                Ok(number) => Ok(ParameterValue::Number(number)),
                Err(_) => Self::Probability.read(text).or_else(|_| Self::Span.read(text)).map_err(|_| {
                    format!("`{text}` is not a number, a percentage or a time, such as 3.5, 5% or 10ms")
                }),
            },
            Self::Word(known) if known.contains(&text) => Ok(ParameterValue::Word(text.to_owned())),
            Self::Word(known) => Err(format!("`{text}` is not one of {}", known.join(", "))),
        }
    }
}

impl ClosedForm {
    /// Evaluates the formula in the unit of the metric, such as a fraction or milliseconds. Returns
    /// `None` if the source gives no value or the result is not finite.
    ///
    /// # Panics
    /// Panics if the number of values differs from the number of parameters.
    pub fn evaluate(&self, values: &[ParameterValue]) -> Option<f64> {
        assert!(values.len() == self.parameters.len(), "every parameter has a value");
        (self.evaluate)(&FormulaArguments(values)).filter(|number| number.is_finite())
    }
}

const BINOMIAL: &str = "independent trials";

const EXPECTED: ClosedForm = ClosedForm {
    name: "Expected",
    formula: "a value that you supply, in the unit of the metric",
    source: "the study",
    parameters: &[("is", ParameterType::Any)],
    evaluate: |args| Some(args.number(0)),
};

const TOPICS: [&[ClosedForm]; 4] = [commits::FORMS, replicas::FORMS, queues::FORMS, flows::FORMS];

/// All built-in formulas.
pub const ALL: &[ClosedForm] = &{
    let mut all = [EXPECTED; first_index(TOPICS.len())];
    let mut topic = 0;
    while topic < TOPICS.len() {
        let mut index = 0;
        while index < TOPICS[topic].len() {
            all[first_index(topic) + index] = ClosedForm { ..TOPICS[topic][index] };
            index += 1;
        }
        topic += 1;
    }
    all
};

/// Returns the index in `ALL` of a topic's first formula. Index 0 is `Expected`.
const fn first_index(topic: usize) -> usize {
    if topic == 0 { 1 } else { first_index(topic - 1) + TOPICS[topic - 1].len() }
}

/// Looks up a formula by name.
pub fn find(name: &str) -> Option<&'static ClosedForm> {
    ALL.iter().find(|form| form.name == name)
}

fn power(base: f64, exponent: u32) -> f64 {
    (0..exponent).fold(1.0, |product, _| product * base)
}

/// Returns the binomial coefficient C(n, k).
fn choose(n: u32, k: u32) -> f64 {
    if n < k {
        return 0.0;
    }
    (0..k).fold(1.0, |product, i| product * f64::from(n - i) / f64::from(i + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn evaluate(name: &str, values: &[&str]) -> Option<f64> {
        let form = find(name).expect("the closed form exists");
        let kinds = form.parameters.iter().map(|(_, kind)| kind);
        let values: Vec<ParameterValue> = kinds
            .zip(values)
            .map(|(kind, text)| kind.read(text).expect("the parameter parses"))
            .collect();
        form.evaluate(&values)
    }

    fn assert_evaluates_to(name: &str, values: &[&str], expected: f64) {
        let value = evaluate(name, values).expect("the formula is defined for these values");
        let tolerance = 5e-7 * expected.abs().max(1.0);
        assert!(
            (value - expected).abs() < tolerance,
            "{name}{values:?} is {value}, not {expected}"
        );
    }

    #[test]
    fn every_formula_has_a_unique_name_and_a_source() {
        for (index, form) in ALL.iter().enumerate() {
            assert!(ALL[..index].iter().all(|other| other.name != form.name), "{}", form.name);
            assert!(!form.source.is_empty() && form.formula.is_ascii(), "{}", form.name);
        }
    }

    #[test]
    fn commit_costs_match_the_r_star_paper() {
        for (presume, messages, records, forced) in
            [("Nothing", 12.0, 8.0, 7.0), ("Abort", 12.0, 8.0, 7.0), ("Commit", 9.0, 8.0, 5.0)]
        {
            assert_evaluates_to("CommitMessages", &[presume, "3", "0"], messages);
            assert_evaluates_to("CommitRecords", &[presume, "3", "0"], records);
            assert_evaluates_to("CommitForcedWrites", &[presume, "3", "0"], forced);
        }
        assert_evaluates_to("CommitMessages", &["Abort", "2", "3"], 14.0);
        assert_evaluates_to("CommitMessages", &["Commit", "2", "3"], 12.0);
    }

    #[test]
    fn abort_costs_match_the_r_star_paper() {
        assert_evaluates_to("AbortMessages", &["Nothing", "3", "1"], 10.0);
        assert_evaluates_to("AbortMessages", &["Abort", "3", "1"], 8.0);
        assert_evaluates_to("AbortForcedWrites", &["Nothing", "3", "1"], 6.0);
        assert_evaluates_to("AbortForcedWrites", &["Abort", "3", "1"], 2.0);
        assert_evaluates_to("AbortRecords", &["Nothing", "3", "1"], 7.0);
        assert_evaluates_to("AbortRecords", &["Abort", "3", "1"], 6.0);
        assert_eq!(evaluate("AbortMessages", &["Commit", "3", "1"]), None);
    }

    #[test]
    fn costs_for_five_managers_match_gray_and_lamport() {
        for (protocol, messages) in
            [("TwoPhaseCommit", 12.0), ("PaxosCommit", 17.0), ("FasterPaxosCommit", 20.0)]
        {
            assert_evaluates_to(
                "GrayLamportMessages",
                &[protocol, "5", "1", "CoLocated"],
                messages,
            );
        }
        assert_evaluates_to("GrayLamportMessages", &["TwoPhaseCommit", "5", "1", "Apart"], 14.0);
        assert_evaluates_to("GrayLamportMessages", &["PaxosCommit", "5", "1", "Apart"], 22.0);
        assert_evaluates_to("GrayLamportMessages", &["FasterPaxosCommit", "5", "1", "Apart"], 25.0);
        assert_evaluates_to("GrayLamportForcedWrites", &["TwoPhaseCommit", "5", "1", "Apart"], 6.0);
        assert_evaluates_to("GrayLamportForcedWrites", &["PaxosCommit", "5", "1", "Apart"], 7.0);
        assert_evaluates_to("GrayLamportDelays", &["PaxosCommit", "5", "1", "CoLocated"], 4.0);
        assert_evaluates_to("GrayLamportDelays", &["TwoPhaseCommit", "5", "1", "Apart"], 4.0);
    }

    #[test]
    fn timeout_aborts_and_in_doubt_times_match_worked_examples() {
        assert_evaluates_to("AbortByTimeout", &["1%", "3"], 0.058_520);
        assert_evaluates_to("InDoubt", &["10ms", "3ms", "Commit"], 23.0);
        assert_evaluates_to("InDoubt", &["10ms", "3ms", "Abort"], 26.0);
        assert_evaluates_to("InDoubtWhileDown", &["1s", "300ms", "10ms"], 1_220.0);
    }

    #[test]
    fn quorum_availability_and_staleness_match_worked_examples() {
        for (quorum, up) in [("1", 0.999), ("2", 0.972), ("3", 0.729)] {
            assert_evaluates_to("QuorumAvailability", &["3", quorum, "10%"], up);
        }
        for (versions, within) in [("1", 1.0 / 3.0), ("2", 5.0 / 9.0), ("3", 19.0 / 27.0)] {
            assert_evaluates_to("StaleByVersions", &["3", "1", "1", versions], 1.0 - within);
        }
        assert_evaluates_to("StaleByVersions", &["3", "2", "2", "1"], 0.0);
    }

    #[test]
    fn staleness_over_time_and_quorum_latency_match_worked_examples() {
        assert_evaluates_to("StaleAfter", &["3", "1", "1", "10ms", "0ms"], 2.0 / 3.0);
        // R = 2 of N = 3, read one mean delay after the write: (1/3) e^-2.
        assert_evaluates_to("StaleAfter", &["3", "2", "1", "10ms", "10ms"], 0.045_111_8);
        assert_evaluates_to("StaleAfter", &["3", "2", "2", "10ms", "0ms"], 0.0);
        assert_evaluates_to("WaitForSome", &["3", "2", "10ms"], 8.333_333);
        assert_evaluates_to("WaitForSome", &["5", "5", "1ms"], 2.283_333);
        assert_evaluates_to("BeyondVisibility", &["115850us"], 0.001);
        assert_eq!(evaluate("BeyondVisibility", &["113ms"]), None);
    }

    #[test]
    fn published_numbers_are_those_of_the_table() {
        assert_evaluates_to("PublishedReadLatency", &["YMMR", "3", "1"], 219.27);
        assert_evaluates_to("PublishedWriteLatency", &["LNKD-DISK", "1", "3"], 112.65);
        assert_evaluates_to("PublishedStaleness", &["LNKD-DISK", "1", "1"], 0.561);
        assert_evaluates_to("PublishedStaleness", &["WAN", "2", "2"], 0.0);
        assert_eq!(evaluate("PublishedStaleness", &["WAN", "2", "1"]), None);
        assert_eq!(evaluate("PublishedReadLatency", &["WAN", "3", "3"]), None);
    }

    #[test]
    fn clocks_retries_and_sagas_follow_their_formulas() {
        assert_evaluates_to("LaterWriteLostUniform", &["10ms", "0ms"], 0.5);
        assert_evaluates_to("LaterWriteLostUniform", &["10ms", "10ms"], 0.125);
        assert_evaluates_to("LaterWriteLostUniform", &["10ms", "20ms"], 0.0);
        assert_evaluates_to("LaterWriteLostNormal", &["10ms", "0ms"], 0.5);
        // g = s sqrt 2 is one standard deviation of the difference.
        assert_evaluates_to("LaterWriteLostNormal", &["1000us", "1414214ns"], 0.158_655_2);
        assert_evaluates_to("AtLeastOnceSends", &["10%", "10%"], 1.234_568);
        assert_evaluates_to("AtLeastOnceDeliveries", &["10%"], 1.111_111);
        assert_evaluates_to("CaptureLag", &["0ms", "1ms", "2ms"], 7.0);
        assert_evaluates_to("CaptureLag", &["10ms", "1ms", "2ms"], 10.2);
        assert_evaluates_to("AllStepsSucceed", &["1%", "100"], 1.0 - 0.633_968);
        assert_evaluates_to("LostInLag", &["5ms", "20ms"], 4.0);
        assert_evaluates_to("AnyLostInLag", &["20ms", "20ms"], 1.0 - 0.367_879_4);
        assert_evaluates_to("WritesInFlight", &["400/s", "75%", "20ms"], 2.0);
        // Four customers at two servers keep 8/5 of them busy.
        assert_evaluates_to("BalancedServers", &["2", "4", "1ms", "10ms", "100%"], 16.0);
        assert_evaluates_to("ThroughputWithDelay", &["2", "4", "1ms", "0ms", "10ms"], 16.0);
        // One customer takes 4 ms. A second finds the server busy half the time, giving 5 ms.
        assert_evaluates_to("ThroughputWithDelay", &["1", "1", "2ms", "1ms", "20ms"], 5.0);
        assert_evaluates_to("ThroughputWithDelay", &["1", "2", "2ms", "1ms", "20ms"], 8.0);
        assert_evaluates_to("ResponseTime", &["9", "100ms", "10ms", "1"], 100.0);
        assert_evaluates_to("ResponseTime", &["9", "100ms", "10ms", "0"], 55.0);
        assert_eq!(evaluate("ResponseTime", &["10", "100ms", "10ms", "0"]), None);
        assert_evaluates_to("RowsPerLiveRow", &["45%", "5%"], 10.0);
        assert_evaluates_to("BytesPerLiveRow", &["45%", "5%", "24", "12"], 348.0);
        assert_evaluates_to("EventsBehindSnapshot", &["10"], 4.5);
        assert_evaluates_to("SagaMessages", &["4", "0"], 8.0);
        assert_evaluates_to("SagaMessages", &["4", "3"], 10.0);
    }

    #[test]
    fn a_study_may_expect_a_literal_value() {
        assert_evaluates_to("Expected", &["26.5%"], 0.265);
        assert_evaluates_to("Expected", &["1500us"], 1.5);
        assert_evaluates_to("Expected", &["3.5"], 3.5);
        assert!(ParameterType::Any.read("often").is_err());
    }

    #[test]
    fn an_argument_of_the_wrong_type_is_rejected() {
        assert!(ParameterType::Count.read("1%").is_err());
        assert!(ParameterType::Probability.read("101%").is_err());
        assert!(ParameterType::Span.read("5").is_err());
        assert!(
            commits::PRESUMPTION.read("abort").is_err_and(|message| message.contains("Commit"))
        );
    }

    #[test]
    fn fan_out_lengthens_the_tail_and_hedging_shortens_it() {
        assert_evaluates_to("AnyCallSlow", &["1%", "25", "4"], 0.633_968);
        // The 95th percentile of an exponential latency is ln 20 times its mean.
        assert_evaluates_to("HedgedRequests", &["1", "10ms", "29957323ns"], 1.05);
        assert_evaluates_to("HedgedTail", &["1", "10ms", "10ms", "20ms"], 0.049_787_1);
        assert_evaluates_to("HedgedTail", &["2", "10ms", "1s", "20ms"], 0.252_354_9);
    }
}
