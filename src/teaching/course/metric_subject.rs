//! Says what a measured value is about, in the reader's words.
//!
//! ```text
//!   Availability(of: Writes) + 92.43 % ──▶ 92.43 % of the writes succeed
//!   Messages(role: "store")  + 3.10    ──▶ the metric Messages(role: "store") is 3.10 per operation
//! ```
//!
//! A metric without a sentence of its own keeps its options, which tell two uses of it apart.

use crate::base::text::source::SyntaxNode;

/// The words before and after a measured value.
pub(super) struct MetricSubject {
    before: String,
    after: String,
}

impl MetricSubject {
    /// `node` is the metric as the exercise writes it.
    pub(super) fn of(text: &str, node: &SyntaxNode) -> Self {
        let option =
            |name| node.field(text, name).map(|it| it.string(text).unwrap_or(it.text(text)));
        let operations = match option("of") {
            Some("Reads") => "reads",
            Some("Writes") => "writes",
            _ => "operations",
        };
        let (before, after) = match (node.name(text), option("at")) {
            (Some("Availability"), _) => (String::new(), format!(" of the {operations} succeed")),
            (Some("Refused"), _) => (String::new(), format!(" of the {operations} are refused")),
            (Some("Unanswered"), _) => {
                (String::new(), format!(" of the {operations} get no response"))
            }
            (Some("Latency"), Some(share)) => {
                (format!("{share} of the successful {operations} take at most "), String::new())
            }
            (Some("LatencyMean"), _) => {
                (format!("successful {operations} take "), " on average".to_owned())
            }
            _ => {
                let written = node.text(text).trim_end_matches("()");
                (format!("the metric {written} is "), String::new())
            }
        };
        Self { before, after }
    }

    pub(super) fn sentence(&self, value: &str) -> String {
        format!("{}{value}{}", self.before, self.after)
    }
}
