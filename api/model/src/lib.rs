//! Basic types that both planes share: IDs, units, secrets, tenant limits, alerting rules, time
//! ranges and RE2 expressions.
//!
//! Almost every crate uses this one. It does no I/O, reads no clock and depends on no other Takt crate. Start with
//! [`TenantId`], which is validated on construction, and [`Limits`].

pub mod attribute_rules;
mod block_format;
mod ids;
pub mod journal;
mod limits;
mod named;
mod percent;
pub mod re2;
mod redaction;
mod rule_scopes;
pub mod rules;
mod secret;
pub mod semconv;
mod spans;
mod time;
mod units;

pub use block_format::BlockFormat;
pub use ids::{BlockId, IdError, NodeId, Revision, SpanId, TenantId, Term, TraceId};
pub use limits::{
    AttributeCondition, CostAttributeScope, CostAttributionLabel, CostAttributionLabels,
    DimensionMapping, FilterPolicy, FilterPolicyCondition, GeneratorLimits, LimitError, LimitField,
    Limits, MAX_CELL_BYTES, MatchType, OverrideInfo, OverridesPatch, RequestCategories,
    RequestCategory, RetentionRule, RetentionRules, RollupAttributes, all_default_settings,
    all_overrides, is_user_configurable, is_valid_cell_name, sanitise_label_name,
    suggest_similar_names,
};
pub use percent::percent_encode;
pub use redaction::CriteriaReference;
pub use rule_scopes::{combine_attribute_rules, combine_groups, is_rule_field};
pub use rules::RuleGroups;
pub use secret::{
    MASK, Secret, SecretUrl, is_secret_override, mask_credentials, mask_override, mask_secrets,
    public_address, unmask_override,
};
pub use spans::{KINDS, STATUSES};
pub use time::{TimeRange, UnixNano};
pub use units::{
    ByteSize, DURATION_UNITS, UnitError, format_count, format_duration, format_fixed_point,
    format_float, parse_duration, parse_whole_number,
};
