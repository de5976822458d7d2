//! The serde model of a study file.
//!
//! ```text
//!   Study( title, finding, scenario, variants, vary, seeds, measure, charts )
//! ```
//!
//! [`RawValue`] fields (scenario values, metrics and formulas) are parsed later from their source
//! text. The model avoids `untagged`, `tag` and `flatten`, because they break error positions.

use super::AxisScale;
use serde::{Deserialize, Deserializer, de::IgnoredAny};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(dead_code, reason = "some fields are parsed from their source text")]
pub(super) struct Study {
    pub(super) title: String,
    #[serde(default)]
    pub(super) finding: String,
    pub(super) scenario: RawValue,
    #[serde(default)]
    pub(super) variants: Vec<Variants>,
    #[serde(default)]
    pub(super) vary: Vec<Vary>,
    pub(super) seeds: u64,
    pub(super) measure: Vec<Measure>,
    #[serde(default)]
    pub(super) charts: Vec<Chart>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Variants {
    pub(super) name: String,
    #[serde(default)]
    pub(super) label: Option<String>,
    pub(super) of: Vec<Variant>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Variant {
    pub(super) name: String,
    pub(super) set: Vec<(String, RawValue)>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(dead_code, reason = "values are parsed from their source text")]
pub(super) struct Vary {
    pub(super) name: String,
    #[serde(default)]
    pub(super) label: Option<String>,
    pub(super) path: String,
    pub(super) values: Vec<RawValue>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(dead_code, reason = "metrics and formulas are parsed from their source text")]
pub(super) struct Measure {
    pub(super) name: String,
    #[serde(default)]
    pub(super) label: Option<String>,
    pub(super) metric: RawValue,
    #[serde(default)]
    pub(super) closed_form: RawValue,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Chart {
    #[serde(default)]
    pub(super) finding: Option<String>,
    pub(super) x: String,
    pub(super) y: String,
    #[serde(default)]
    pub(super) x_scale: AxisScale,
    #[serde(default)]
    pub(super) y_scale: AxisScale,
    #[serde(default)]
    pub(super) only: Vec<(String, String)>,
}

/// A placeholder that accepts and discards any value.
#[derive(Default)]
pub(super) struct RawValue;

impl<'de> Deserialize<'de> for RawValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        IgnoredAny::deserialize(deserializer).map(|_| Self)
    }
}
