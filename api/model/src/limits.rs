//! Per-tenant limits and overrides, based on Tempo's names and defaults.
//!
//! [`Limits`] are the effective values that the data plane enforces. An [`OverridesPatch`] has only the fields that an
//! operator set, and every other field inherits from the layer below. (Tempo replaces the whole entry instead; see
//! ADR 6.)

mod cost;
mod retention;
mod rollup;
mod routing;
mod text_overrides;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;
use std::time::Duration;

use crate::attribute_rules::{AttributeRules, HASH_SECRET_FIELD, RULES_FIELD};
use crate::{ByteSize, RuleGroups, Secret, format_duration, is_rule_field, parse_duration};

pub use cost::{CostAttributeScope, CostAttributionLabel, CostAttributionLabels};
pub use retention::{RetentionRule, RetentionRules};
pub use rollup::RollupAttributes;
pub use routing::{MAX_CELL_BYTES, RequestCategories, RequestCategory, is_valid_cell_name};
pub use text_overrides::check::{
    AttributeCondition, DimensionMapping, FilterPolicy, FilterPolicyCondition, MatchType,
    sanitise_label_name,
};
pub use text_overrides::generator::GeneratorLimits;

/// An unknown override name or an invalid value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LimitError {
    #[error("unknown override `{0}`; the closest names are {near}; list all with `takt ctl overrides list-override-fields`", near = suggest_similar_names(.0, override_names()))]
    Unknown(String),
    #[error("`{name}`: {reason}")]
    Value { name: &'static str, reason: String },
    #[error("`{name}` must be greater than zero")]
    Zero { name: &'static str },
}

/// Number of suggestions for an unknown name.
const MAX_SUGGESTIONS: usize = 3;

fn override_names() -> impl Iterator<Item = &'static str> {
    all_overrides().map(|known| known.field.name)
}

/// Lists the `known` names that are most similar to `name`, for an error message. Substring matches rank first.
#[must_use]
pub fn suggest_similar_names<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let mut names: Vec<_> = known
        .into_iter()
        .map(|known| {
            let part = !name.is_empty() && (known.contains(name) || name.contains(known));
            let likeness = f64::from(u8::from(part)) + strsim::jaro_winkler(known, name);
            (likeness, format!("`{known}`"))
        })
        .collect();
    names.sort_by(|(one, _), (other, _)| other.total_cmp(one));
    let nearest = names
        .into_iter()
        .take(MAX_SUGGESTIONS)
        .map(|(_, known)| known);
    nearest.collect::<Vec<_>>().join(", ")
}

macro_rules! limits {
    ($( $(#[doc = $doc:literal])+ $field:ident = $name:literal : $kind:ident as $type:ty, $(per $per:literal,)? default $default:expr, zero $zero:ident; )+) => {
        /// The effective limits of a tenant.
        #[derive(Debug, Clone, PartialEq)]
        pub struct Limits {
            $( $(#[doc = $doc])+ pub $field: $type, )+
            /// Settings of the metrics generator.
            pub generator: GeneratorLimits,
            /// Names of the forwarders that receive copies of the tenant's spans.
            pub forwarders: Vec<String>,
            /// The secret from which attribute rules derive the tenant's key for hashes.
            pub hash_secret: Option<Secret>,
        }

        impl Default for Limits {
            fn default() -> Self { Self { $( $field: $default, )+ generator: GeneratorLimits::default(), forwarders: Vec::new(), hash_secret: None } }
        }

        /// The overrides that an operator has set. A field that is `None` inherits its value.
        #[derive(Debug, Clone, PartialEq, Default)]
        pub struct OverridesPatch {
            $( pub $field: Option<$type>, )+
            /// Canonical values of the overrides that are stored as text instead of in a typed field, by name.
            pub recorded: BTreeMap<&'static str, String>,
            /// Only [`set_stored`](Self::set_stored) sets this field, and [`entries`](Self::entries) omits it.
            pub hash_secret: Option<Secret>,
        }

        /// Name, unit and documentation of each typed limit.
        const FIELDS: &[LimitField] = &[ $( LimitField {
            name: $name,
            unit: $kind.unit,
            per: concat!($($per)?),
            zero_is_unbounded: matches!(ZeroMeaning::$zero, ZeroMeaning::Unbounded),
            choices: $kind.choices,
            doc: concat!($($doc),+),
        }, )+ ];

        impl OverridesPatch {
            /// Parses `value` and sets the override with the dotted `name`, such as `ingestion.rate_limit_bytes`.
            ///
            /// # Errors
            /// Fails if the name is unknown or the value is invalid.
            pub fn set(&mut self, name: &str, value: &str) -> Result<(), LimitError> {
                match name {
                    $( $name => {
                        let value = ($kind.parse)(value).map_err(|reason| LimitError::Value { name: $name, reason })?;
                        if ZeroMeaning::$zero == ZeroMeaning::Refused && value == <$type>::default() {
                            return Err(LimitError::Zero { name: $name });
                        }
                        self.$field = Some(value);
                        Ok(())
                    } )+
                    _ => {
                        let field = text_overrides::find(name).ok_or_else(|| LimitError::Unknown(name.to_owned()))?;
                        let canonical = field.canonicalize(value);
                        let value = canonical.map_err(|reason| LimitError::Value { name: field.name, reason })?;
                        self.recorded.insert(field.name, value);
                        Ok(())
                    }
                }
            }

            /// Removes an override, so that the field inherits its value again.
            ///
            /// # Errors
            /// Fails if the name is unknown.
            pub fn clear(&mut self, name: &str) -> Result<(), LimitError> {
                match name {
                    $( $name => { self.$field = None; Ok(()) } )+
                    _ => {
                        let field = text_overrides::find(name).ok_or_else(|| LimitError::Unknown(name.to_owned()))?;
                        self.recorded.remove(field.name);
                        Ok(())
                    }
                }
            }

            /// Returns the name and value of each override that is set. Typed overrides come first, in declaration
            /// order. The overrides that are stored as text follow, sorted by name.
            #[must_use]
            pub fn entries(&self) -> Vec<(&'static str, String)> {
                let mut out = Vec::new();
                $( if let Some(value) = &self.$field { out.push(($name, ($kind.print)(value))); } )+
                out.extend(self.recorded.iter().map(|(name, value)| (*name, value.clone())));
                out
            }

            /// Returns the limits that result from applying this patch to the inherited limits `below`.
            #[must_use]
            pub fn apply_to(&self, below: &Limits) -> Limits {
                Limits {
                    $( $field: self.$field.clone().unwrap_or_else(|| below.$field.clone()), )+
                    generator: below.generator.with_overrides(&self.recorded),
                    forwarders: match self.recorded.get("forwarders") {
                        Some(names) => names.split_terminator(',').map(str::to_owned).collect(),
                        None => below.forwarders.clone(),
                    },
                    hash_secret: self.hash_secret.clone().or_else(|| below.hash_secret.clone()),
                }
            }
        }

        impl Limits {
            /// Returns the name and value of every limit.
            #[must_use]
            pub fn entries(&self) -> Vec<(&'static str, String)> {
                let typed = [ $( ($name, ($kind.print)(&self.$field)), )+ ];
                typed.into_iter().chain(self.generator.entries()).chain([("forwarders", self.forwarders.join(","))]).collect()
            }
        }
    };
}

impl OverridesPatch {
    /// Like [`set`](Self::set), for a value that the control plane has stored. It also accepts the
    /// secret for hashes. It compiles the patterns of attribute rules, so it must not run on an
    /// async thread.
    ///
    /// # Errors
    /// Fails if the name is unknown or the value is invalid. Invalid attribute rules are also marked
    /// as unsupported, because the inherited rules may not remove the same values.
    pub fn set_stored(&mut self, name: &str, value: &str) -> Result<(), LimitError> {
        match name {
            HASH_SECRET_FIELD => {
                self.hash_secret = Some(value.into());
                Ok(())
            }
            RULES_FIELD => self.set_stored_rules(AttributeRules::parse_and_compile(value)),
            _ => self.set(name, value),
        }
    }

    /// Like [`set_stored`](Self::set_stored), but trusts the patterns of filter policies. It is for
    /// callers that read settings without applying them to spans.
    ///
    /// # Errors
    /// Fails like `set_stored`, except for an invalid pattern.
    pub fn set_stored_without_compiling(
        &mut self,
        name: &str,
        value: &str,
    ) -> Result<(), LimitError> {
        match text_overrides::find(name) {
            Some(field) if name.ends_with(".filter_policies") => {
                self.recorded.insert(field.name, value.to_owned());
                Ok(())
            }
            _ => self.set_stored(name, value),
        }
    }

    fn set_stored_rules(
        &mut self,
        parsed: Result<AttributeRules, String>,
    ) -> Result<(), LimitError> {
        let name = RULES_FIELD;
        let (rules, result) = match parsed {
            Ok(rules) => (rules, Ok(())),
            Err(reason) => (
                AttributeRules::unsupported(),
                Err(LimitError::Value { name, reason }),
            ),
        };
        self.attribute_rules = Some(rules);
        result
    }
}

/// Typed overrides that a tenant may set for itself, because they are preferences and not limits.
const USER_CONFIGURABLE: &[&str] = &["cost_attribution.dimensions"];

/// Whether a tenant may set an override for itself.
#[must_use]
pub fn is_user_configurable(name: &str) -> bool {
    USER_CONFIGURABLE.contains(&name)
        || text_overrides::find(name).is_some_and(|field| field.user_configurable)
}

/// Lists all overrides: first the typed limits, then those that are stored as text.
pub fn all_overrides() -> impl Iterator<Item = OverrideInfo> {
    all_default_settings().filter(|known| !is_rule_field(known.field.name))
}

/// Lists the settings that the configuration file can give all tenants: the overrides, the rule groups
/// and the attribute rules.
pub fn all_default_settings() -> impl Iterator<Item = OverrideInfo> {
    let limits = FIELDS.iter().map(|field| OverrideInfo {
        field: *field,
        is_implemented: true,
        user_configurable: is_user_configurable(field.name),
    });
    let recorded = text_overrides::all().map(|recorded| OverrideInfo {
        field: LimitField {
            name: recorded.name,
            unit: recorded.unit,
            per: "",
            zero_is_unbounded: recorded.zero_is_unbounded,
            choices: match recorded.unit {
                text_overrides::FLAG => FLAG.choices,
                _ => recorded.choices,
            },
            doc: recorded.doc,
        },
        is_implemented: recorded.default.is_some(),
        user_configurable: recorded.user_configurable,
    });
    limits.chain(recorded)
}

/// Describes one override that can be set for a tenant.
#[derive(Debug, Clone, Copy)]
pub struct OverrideInfo {
    pub field: LimitField,
    /// Whether Takt implements the override. If not, Takt only validates and stores it.
    pub is_implemented: bool,
    /// Whether a tenant may set this override for itself, without an operator.
    pub user_configurable: bool,
}

/// The name, documentation and allowed values of one limit.
#[derive(Debug, Clone, Copy)]
pub struct LimitField {
    pub name: &'static str,
    pub unit: &'static str,
    /// The period that the value refers to, such as `second`. Empty if the value is not a rate.
    pub per: &'static str,
    pub zero_is_unbounded: bool,
    /// All valid values, or empty if there are too many to list.
    pub choices: &'static [&'static str],
    pub doc: &'static str,
}

/// How a limit interprets the value 0.
#[derive(PartialEq)]
enum ZeroMeaning {
    /// 0 is valid, and has either its literal meaning or the one that the limit documents.
    Allowed,
    Refused,
    Unbounded,
}

/// How to parse and print the values of a limit.
struct LimitType<T> {
    unit: &'static str,
    /// All valid values, or empty if there are too many to list.
    choices: &'static [&'static str],
    parse: fn(&str) -> Result<T, String>,
    print: fn(&T) -> String,
}

impl<T: FromStr<Err: Display> + Display> LimitType<T> {
    /// Creates a limit type that parses and prints values with the `FromStr` and `Display` of `T`.
    const fn new(unit: &'static str) -> Self {
        Self {
            unit,
            choices: &[],
            parse: |text| T::from_str(text).map_err(|error| error.to_string()),
            print: T::to_string,
        }
    }
}

const KEEPS: LimitType<RetentionRules> = LimitType::new("lines, each with a duration and a query");
const GROUPS: LimitType<RuleGroups> = LimitType::new("rule groups as JSON");
const ATTRIBUTE_RULES: LimitType<AttributeRules> = LimitType::new("attribute rules as JSON");
const COSTS: LimitType<CostAttributionLabels> =
    LimitType::new("an object that maps attributes to labels");
const ATTRIBUTES: LimitType<RollupAttributes> = LimitType::new("list with commas");
const SWITCHES: LimitType<RequestCategories> = LimitType::new("list with commas");

const BYTES: LimitType<ByteSize> = LimitType {
    print: |size| size.0.to_string(),
    ..LimitType::new("bytes")
};

const TIME: LimitType<Duration> = LimitType {
    unit: "duration",
    choices: &[],
    parse: |text| parse_duration(text).map_err(|error| error.to_string()),
    print: |duration| format_duration(*duration),
};

const COUNT: LimitType<u64> = LimitType {
    parse: |text| u64::from_str(text).map_err(|_| format!("`{text}` is not a whole number")),
    ..LimitType::new("count")
};

const FLAG: LimitType<bool> = LimitType {
    choices: &["true", "false"],
    parse: |text| {
        text.parse()
            .map_err(|_| format!("`{text}` is neither `true` nor `false`"))
    },
    ..LimitType::new("true or false")
};

/// Tempo's rate strategy: `global` (true) splits a limit among all processes, and `local` applies it to each.
const STRATEGY: LimitType<bool> = LimitType {
    unit: "local or global",
    choices: &["local", "global"],
    parse: |text| match text {
        "global" => Ok(true),
        "local" => Ok(false),
        _ => Err(format!("`{text}` is neither `local` nor `global`")),
    },
    print: |is_shared| if *is_shared { "global" } else { "local" }.to_owned(),
};

/// A cell name. The value `none` is stored as the empty string.
const CELL: LimitType<String> = LimitType {
    parse: |text| match is_valid_cell_name(text) {
        true if text == "none" => Ok(String::new()),
        true => Ok(text.to_owned()),
        false => Err(format!(
            "`{text}` is not a valid cell name: use at most {MAX_CELL_BYTES} characters from `a-z 0-9 -`"
        )),
    },
    print: |name| if name.is_empty() { "none" } else { name }.to_owned(),
    ..LimitType::new("name of a cell")
};

const SHARE: LimitType<f64> = LimitType {
    parse: |text| {
        let fraction = text.parse().ok();
        let fraction = fraction.filter(|fraction| (0.0..=1.0).contains(fraction));
        fraction.ok_or_else(|| format!("`{text}` is not a fraction from 0 to 1"))
    },
    ..LimitType::new("fraction from 0 to 1")
};

limits! {
    /// Ingestion rate limit in bytes per second. Requests above it are rejected with a retry hint.
    ingestion_rate_limit = "ingestion.rate_limit_bytes": BYTES as ByteSize, per "second", default ByteSize(30_000_000), zero Allowed;
    /// Bytes that may arrive in a burst above the rate limit. Like the rate limit, it is divided between the processes. A single request may have this size, or ten times the rate limit if that is more.
    ingestion_burst = "ingestion.burst_size_bytes": BYTES as ByteSize, default ByteSize(30_000_000), zero Allowed;
    /// Whether the rate limit is split equally between all ingesting processes (`global`) or applies to each one (`local`). Tempo's default is `local`.
    ingestion_rate_is_shared = "ingestion.rate_strategy": STRATEGY as bool, default true, zero Allowed;
    /// Ingestion rate limit in spans per second, with a burst of ten times as many. Requests above it are rejected with a retry hint. 0 means unlimited.
    ingestion_span_rate = "ingestion.rate_limit_spans": COUNT as u64, per "second", default 0, zero Unbounded;
    /// Ingestion rate limit per credential in bytes per second, with a burst of ten times as many. Applies in addition to the tenant's rate limit. 0 means unlimited.
    credential_rate_limit = "ingestion.credential_rate_limit_bytes": BYTES as ByteSize, per "second", default ByteSize(0), zero Unbounded;
    /// Maximum length of an attribute key or string value. Longer ones are truncated at a character boundary, and listed in the attribute `takt.truncated_attributes`. 0 means unlimited.
    max_attribute_bytes = "ingestion.max_attribute_bytes": BYTES as ByteSize, default ByteSize(256 << 10), zero Unbounded;
    /// Rules that drop, truncate, mask or hash values before spans are stored or forwarded. They apply in addition to those that you set with `takt ctl attribute-rules`. See docs/attribute-rules.md.
    attribute_rules = "ingestion.attribute_rules": ATTRIBUTE_RULES as AttributeRules, default AttributeRules::default(), zero Allowed;
    /// Whether rate-limit errors include `RetryInfo`, which OpenTelemetry exporters need in order to retry.
    retry_info_enabled = "ingestion.retry_info_enabled": FLAG as bool, default true, zero Allowed;
    /// Maximum number of live traces. At the limit, requests are rejected with a retry hint. 0 means unlimited.
    max_live_traces = "ingestion.max_traces_per_user": COUNT as u64, default 0, zero Unbounded;
    /// Number of processes in a cluster that store the tenant's recent spans and write its blocks. With 0, the number follows the traffic, or is all partitions with Kafka.
    shard_size = "ingestion.tenant_shard_size": COUNT as u64, default 0, zero Unbounded;
    /// Maximum size of a trace. Further spans are rejected and counted, apart from a reserve for root and failed spans. Reading a larger trace reports that it exceeds the limit. 0 means unlimited.
    max_bytes_per_trace = "global.max_bytes_per_trace": BYTES as ByteSize, default ByteSize(5_000_000), zero Unbounded;
    /// Maximum total size of the values in a tag-values response. A truncated response is marked as such.
    max_bytes_per_tag_values_query = "read.max_bytes_per_tag_values_query": BYTES as ByteSize, default ByteSize(1_000_000), zero Refused;
    /// Maximum bytes of column data that one query may read. A query that would read more fails with an error. 0 means unlimited.
    max_bytes_per_query = "read.max_bytes_per_query": BYTES as ByteSize, default ByteSize(0), zero Unbounded;
    /// Maximum time range of a search. 0 means unlimited.
    max_search_duration = "read.max_search_duration": TIME as Duration, default Duration::from_secs(168 * 3600), zero Unbounded;
    /// Maximum time range of a metrics query. 0 means unlimited.
    max_metrics_duration = "read.max_metrics_duration": TIME as Duration, default Duration::from_secs(24 * 3600), zero Unbounded;
    /// Whether trace IDs in search results keep their leading zeros.
    left_pad_trace_ids = "read.left_pad_trace_ids": FLAG as bool, default false, zero Allowed;
    /// How long a block is kept, counted from its newest span or from the arrival of its last span, whichever is later. 0 keeps blocks forever.
    block_retention = "compaction.block_retention": TIME as Duration, default Duration::from_secs(336 * 3600), zero Unbounded;
    /// Rules that keep some traces longer than `block_retention`. Each line has a duration and a TraceQL query, such as `90d { status = error }`.
    keeps = "compaction.keep": KEEPS as RetentionRules, default RetentionRules::default(), zero Allowed;
    /// Time window for compaction. Blocks that end in the same window are merged first, and blocks of the same day later.
    compaction_window = "compaction.compaction_window": TIME as Duration, default Duration::from_secs(3600), zero Refused;
    /// Disables compaction of the tenant's blocks. Expired blocks are still deleted.
    compaction_disabled = "compaction.compaction_disabled": FLAG as bool, default false, zero Allowed;
    /// Up to 16 further resource attributes by which rollups count spans, such as `resource.team`. Dashboards that filter or group by them then need no scan. Existing rollups are rebuilt in the background.
    rollup_attributes = "compaction.rollup_attributes": ATTRIBUTES as RollupAttributes, default RollupAttributes::default(), zero Allowed;
    /// How long traces dropped by sampling can still be read and restored. 0 discards them immediately.
    dropped_retention = "sampling.dropped_retention": TIME as Duration, default Duration::from_secs(24 * 3600), zero Allowed;
    /// Attributes by which `/usage_metrics` breaks down the tenant's received bytes. A JSON object that maps attributes to labels, such as `{"resource.team": "team"}`. Invoices keep the values for good, so choose no attribute with personal data.
    cost_labels = "cost_attribution.dimensions": COSTS as CostAttributionLabels, default CostAttributionLabels::default(), zero Allowed;
    /// Maximum number of label combinations tracked for cost attribution. 0 means 10000.
    cost_cardinality = "cost_attribution.max_cardinality": COUNT as u64, default 0, zero Allowed;
    /// Alerting and recording rules, in the format of the `groups` list of a Prometheus rule file. Every tenant inherits them, unless `takt ctl rules set` replaces them. They are evaluated by processes with `ruler.enabled`.
    rules = "rules.groups": GROUPS as RuleGroups, default RuleGroups::default(), zero Allowed;
    /// A second cell to query, because it stores older spans of the tenant. `here` means this cell. See docs/tenants.md.
    read_also = "routing.read_also": CELL as String, default String::new(), zero Allowed;
    /// A second cell that receives copies of the tenant's spans.
    mirror_cell = "routing.mirror_cell": CELL as String, default String::new(), zero Allowed;
    /// Fraction of traces copied to the mirror cell. Traces are always copied whole.
    mirror_share = "routing.mirror_share": SHARE as f64, default 1.0, zero Allowed;
    /// Request types to reject for the tenant: `writes`, `traces`, `search`, `tags`, `metrics`.
    routes_off = "routing.off": SWITCHES as RequestCategories, default RequestCategories::default(), zero Allowed;
    /// Monthly budget for bytes received from the tenant. Exceeding it does not reject requests. 0 means no budget. See docs/billing.md.
    budget_bytes = "budget.received_bytes": BYTES as ByteSize, per "month", default ByteSize(0), zero Unbounded;
    /// Monthly cost budget before tax, in the rate card's currency, such as `200.00`. The API and the configuration file also accept millionths. 0 means no budget.
    budget_amount = "budget.amount": COUNT as u64, per "month", default 0, zero Unbounded;
}

impl Limits {
    /// Describes every typed limit. [`all_overrides`] also lists the overrides that are stored as text.
    #[must_use]
    pub fn fields() -> &'static [LimitField] {
        FIELDS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_patterns_are_compiled_only_for_callers_that_apply_them() {
        let rules = r#"[{"name":"a","action":"mask","pattern":"a{1000}{1000}"}]"#;
        let filters =
            r#"[{"include":{"match_type":"regex","attributes":[{"key":"name","value":"("}]}}]"#;
        let filters_name = "metrics_generator.processor.span_metrics.filter_policies";
        let mut patch = OverridesPatch::default();
        let trusted = patch.set_stored_without_compiling(filters_name, filters);
        assert!(trusted.is_ok());

        let error = patch.set_stored(RULES_FIELD, rules).unwrap_err();
        assert!(
            error.to_string().contains("`pattern` is invalid"),
            "{error}"
        );
        assert!(patch.attribute_rules.unwrap().is_unsupported());
    }

    #[test]
    fn a_patch_changes_what_it_names_and_inherits_the_rest() {
        let mut patch = OverridesPatch::default();
        patch.set("ingestion.rate_limit_bytes", "1MB").unwrap();
        let limits = patch.apply_to(&Limits::default());
        assert_eq!(limits.ingestion_rate_limit, ByteSize(1_000_000));
        assert_eq!(
            limits.max_bytes_per_trace,
            Limits::default().max_bytes_per_trace
        );
        assert_eq!(
            patch.entries(),
            vec![("ingestion.rate_limit_bytes", "1000000".to_owned())]
        );
    }

    #[test]
    fn unknown_names_and_bad_values_are_refused_with_the_way_out() {
        let mut patch = OverridesPatch::default();
        for (name, near) in [
            ("ingestion.rate", "ingestion.rate_limit_bytes"),
            ("max_bytes_per_trace", "global.max_bytes_per_trace"),
            ("ingestion.rate_limit_byte", "ingestion.rate_limit_bytes"),
            ("read.max_search_duratoin", "read.max_search_duration"),
        ] {
            let said = patch.set(name, "1").unwrap_err().to_string();
            assert!(said.contains(&format!("`{near}`")), "{said}");
        }
        let said = patch.set("", "1").unwrap_err().to_string();
        assert_eq!(
            said.matches('`').count(),
            2 * (1 + MAX_SUGGESTIONS + 1),
            "{said}"
        );
        assert!(patch.set("read.max_search_duration", "soon").is_err());
        let said = patch.set("ingestion.rate_strategy", "both").unwrap_err();
        assert!(
            said.to_string().contains("neither `local` nor `global`"),
            "{said}"
        );
        assert!(
            patch
                .set("read.max_bytes_per_tag_values_query", "0")
                .is_err()
        );
    }
}
