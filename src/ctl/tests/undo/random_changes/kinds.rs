//! The kinds of changes. Words in capitals are placeholders for random values.

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use takt_model::Revision;

#[derive(Debug, PartialEq)]
pub(super) struct Kind {
    /// Arguments of `takt ctl`, separated by spaces.
    pub(super) command: &'static str,
    /// Contents of the file that the command calls `FILE`.
    pub(super) file: &'static str,
    /// Prefixes of the settings that may change, separated by spaces.
    pub(super) named: &'static str,
}

const fn with_file(named: &'static str, command: &'static str, file: &'static str) -> Kind {
    Kind {
        command,
        file,
        named,
    }
}

const fn command(named: &'static str, command: &'static str) -> Kind {
    with_file(named, command, "")
}

const fn apply(named: &'static str, file: &'static str) -> Kind {
    with_file(named, "apply --yes -f FILE", file)
}

const fn prune(named: &'static str, file: &'static str) -> Kind {
    with_file(named, "apply --yes --prune -f FILE", file)
}

pub(super) const TENANT_DELETION: Kind = command(
    "TENANT/tenant/status TENANT/terms/",
    "tenant delete TENANT --grace-period 1h",
);

const RULE_FILE: &str =
    "groups: [{ name: NAME, rules: [{ alert: NAME, expr: '{ } | rate() > <N>' }] }]";
const GROUP: &str = "kind: rule-group\nscope: { tenant: TENANT }\n\
    definition: { name: NAME, rules: [{ alert: NAME, expr: '{ } | rate() > <N>' }] }";
const ATTRIBUTE_RULE: &str = "kind: attribute-rule\nscope: { tenant: TENANT }\n\
    definition: { name: NAME, action: hash, keys: [key<N>] }";
const POLICY: &str =
    "kind: policy\ntenant: TENANT\nspec: { name: NAME, rule: { latency: { above_ns: <N>s } } }";

/// Each kind follows closely on those that create what it needs.
#[rustfmt::skip]
pub(super) static KINDS: &[Kind] = &[
    command("TENANT/tenant/name", "tenant update TENANT --display-name NAME"),
    command("TENANT/tenant/label/NAME", "tenant update TENANT --set-labels NAME=<N>"),
    command("TENANT/tenant/label/NAME", "tenant update TENANT --clear-labels NAME"),
    command("TENANT/tenant/format TENANT/tenant/cell", "tenant update TENANT --block-format vparquet4 --cell NAME"),
    command("TENANT/tenant/status", "tenant suspend TENANT --reason NAME"),
    command("TENANT/tenant/status", "tenant resume TENANT"),
    apply("TENANT/tenant/", "kind: tenant\ntenant: TENANT\ndisplay_name: NAME <N>"),
    TENANT_DELETION,

    command("TENANT/limit/ingestion.rate_limit_bytes", "overrides change --tenant TENANT --set ingestion.rate_limit_bytes=<N>MB"),
    command("TENANT/limit/ingestion.rate_limit_bytes", "overrides change --tenant TENANT --clear ingestion.rate_limit_bytes"),
    command("defaults/limit/compaction.block_retention", "overrides change --defaults --set compaction.block_retention=<N>d"),
    command("TENANT/limit/", "overrides rollback --tenant TENANT --to-revision REVISION"),
    apply("TENANT/limit/", "kind: overrides\nscope: { tenant: TENANT }\nfields: { compaction.block_retention: <N>d }"),
    command("TENANT/limit/", "overrides replace --tenant TENANT --fields ingestion.rate_limit_bytes=<N>MB"),
    command("own-TENANT/limit/metrics_generator.collection_interval", "overrides change --user-configurable TENANT --set metrics_generator.collection_interval=<N>m"),

    with_file("TENANT/group/NAME", "rules load TENANT --file FILE", RULE_FILE),
    with_file("defaults/group/NAME", "rules load --defaults --file FILE", RULE_FILE),
    with_file("own-TENANT/group/NAME", "rules load TENANT --user-configurable --file FILE", RULE_FILE),
    with_file("TENANT/group/ TENANT/replaces-groups", "rules set TENANT --file FILE", RULE_FILE),
    command("TENANT/group/NAME", "rules delete TENANT --name NAME"),
    command("TENANT/group/ TENANT/replaces-groups", "rules inherit TENANT"),
    apply("TENANT/group/NAME", GROUP),
    prune("TENANT/group/", GROUP),

    command("TENANT/attribute/NAME", "attribute-rules set TENANT --name NAME --action drop --keys key<N>"),
    command("TENANT/attribute/NAME", "attribute-rules remove TENANT --name NAME"),
    command("defaults/attribute/NAME", "attribute-rules set --defaults --name NAME --action mask --keys key<N>"),
    command("defaults/attribute/NAME", "attribute-rules remove --defaults --name NAME"),
    command("TENANT/exemption/NAME", "attribute-rules exempt TENANT --name NAME"),
    command("TENANT/exemption/NAME", "attribute-rules unexempt TENANT --name NAME"),
    apply("TENANT/attribute/NAME", ATTRIBUTE_RULE),
    prune("TENANT/attribute/", ATTRIBUTE_RULE),
    apply("TENANT/exemption/NAME", "kind: exemption\nscope: { tenant: TENANT }\nname: NAME"),
    command("TENANT/attribute/email TENANT/attribute/bearer TENANT/attribute/card", "attribute-rules enable TENANT --except-keys key<N>"),

    command("TENANT/policy/NAME", "policy create TENANT --name NAME --rule {\"always_sample\":{}}"),
    command("TENANT/policy/NAME", "policy update TENANT NAME --max-spans-per-second <N>"),
    command("TENANT/policy/NAME", "policy delete TENANT NAME"),
    apply("TENANT/policy/NAME", POLICY),
    prune("TENANT/policy/", POLICY),
    with_file("TENANT/policy/", "policy replace-policy-set TENANT -f FILE", "policies: [{ spec: { name: NAME, rule: { latency: { above_ns: <N>s } } } }]"),

    apply("access-policy/NAME", "kind: access-policy\nname: NAME\nspec: { scopes: [traces:read], realms: [{ tenant: TENANT }] }"),
    command("access-policy/NAME", "access-policy update NAME --display-name <N>"),
    command("access-policy/NAME token/NAME", "access-policy delete NAME"),
    command("token/NAME", "token create NAME --policy NAME"),
    command("token/NAME", "token revoke NAME"),
    command("token/NAME", "token delete NAME"),
    apply("issuer/NAME", "kind: oidc-issuer\nname: NAME\nspec: { issuer: 'https://NAME.example', audiences: [NAME-<N>], \
        jwks_url: 'https://NAME.example/keys', algorithms: [ES256], mappings: [{ claim: groups, pattern: 'takt-(.*)' }] }"),
    command("issuer/NAME", "oidc-issuer delete NAME"),

    command("card/NAME-<N>/", "billing create-rate-card NAME-<N> --currency EUR --from MONTH --minimum <N>.00"),
    apply("card/NAME/MONTH", "kind: rate-card\ncard: NAME\ncurrency: EUR\nfrom: MONTH\nlist: { minimum: <N>.50 }"),
    command("card/spare/", "billing update-rate-card spare --currency EUR --from MONTH --minimum <N>.00"),
    command("card/spare/", "billing delete-rate-card spare"),
    command("TENANT/terms/MONTH", "billing set-terms TENANT --from MONTH --card NAME"),
    apply("TENANT/terms/MONTH", "kind: terms\ntenant: TENANT\nfrom: MONTH\nterms: { card: NAME, tax_ppm: <N>% }"),
    command("TENANT/credit/", "billing grant-credit TENANT --currency EUR --amount <N>.00"),
    command("TENANT/commitment/", "billing create-commitment TENANT --currency EUR --amount <N>.00 --from MONTH --through MONTH"),
    with_file("TENANT/adjustment/", "ledger post-adjustment TENANT -f FILE", "lines:\n\
        - { account: ADJUSTMENTS, currency: EUR, amount: <N>.50 }\n\
        - { account: RECEIVABLE, currency: EUR, amount: -<N>.50 }"),

    with_file("ring/build", "ring update -f FILE", "ring: BUILD\nspec: { partitions: <N> }"),
];

/// The random values of one change. There are few, so that changes often meet.
pub(super) struct Placeholders([(&'static str, String); 5]);

impl Placeholders {
    pub(super) fn random(random: &mut StdRng, newest: Revision) -> Self {
        let revision = random.random_range(1..=newest.0).to_string();
        let mut choose = |values: &[&str]| (*values.choose(random).unwrap()).to_owned();
        Self([
            ("TENANT", choose(&["shop", "cart"])),
            ("NAME", choose(&["one", "two"])),
            ("<N>", choose(&["1", "2", "3"])),
            // The server's clock stays in the first of these.
            ("MONTH", choose(&["2023-11", "2023-12"])),
            ("REVISION", revision),
        ])
    }

    pub(super) fn fill(&self, text: &str) -> String {
        let values = self.0.iter();
        values.fold(text.to_owned(), |text, (name, value)| {
            text.replace(name, value)
        })
    }
}
