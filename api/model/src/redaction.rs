//! The reference that stands for a redaction's query and rules in the control log (ADR 43).

use std::fmt;

use uuid::Uuid;

const QUERY_PREFIX: &str = "@query/";
const RULES_PREFIX: &str = "@rules/";

/// Names the object in the store that has the query and the rules (the *criteria*) of a redaction.
///
/// A job has its text form in the place of a query. No TraceQL query starts with `@`, so the two
/// cannot be confused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CriteriaReference {
    pub id: Uuid,
    /// Whether the job applies attribute rules. Otherwise it deletes traces.
    pub has_rules: bool,
}

impl CriteriaReference {
    /// Parses the `query` of a redaction job. Returns `None` if it is not a reference.
    #[must_use]
    pub fn parse(query: &str) -> Option<Self> {
        let (id, has_rules) = match query.strip_prefix(RULES_PREFIX) {
            Some(id) => (id, true),
            None => (query.strip_prefix(QUERY_PREFIX)?, false),
        };
        let id = id.parse().ok()?;
        Some(Self { id, has_rules })
    }
}

impl fmt::Display for CriteriaReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = match self.has_rules {
            true => RULES_PREFIX,
            false => QUERY_PREFIX,
        };
        write!(f, "{prefix}{}", self.id)
    }
}
