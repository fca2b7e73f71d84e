import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import type { HistoryCategory } from "./categories";

/** The label of each kind of resource. */
export const resourceLabels: Record<Resource, string> = {
  [Resource.UNSPECIFIED]: "Resource",
  [Resource.TENANT]: "Tenant",
  [Resource.OVERRIDES]: "Limits",
  [Resource.PARTITION]: "Partition",
  [Resource.POLICY_SET]: "Sampling policies",
  [Resource.SEGMENT]: "Sampling decision segment",
  [Resource.ACCESS_POLICY]: "Access policy",
  [Resource.TOKEN]: "Token",
  [Resource.OIDC_ISSUER]: "Issuer",
  [Resource.LICENCE]: "Licence",
  [Resource.ACCOUNT]: "Account",
  [Resource.RATE_CARD]: "Rate card",
  [Resource.CREDIT]: "Credit or commitment",
  [Resource.INVOICE]: "Invoice",
  [Resource.USAGE]: "Usage",
  [Resource.JOB]: "Job",
  [Resource.NODE]: "Node",
  [Resource.CLUSTER]: "Cluster",
  [Resource.RING]: "Ring",
  [Resource.LEASE]: "Lease",
  [Resource.RULE_GROUP]: "Rule group",
  [Resource.USER_RULE_GROUP]: "Rule group set by the tenant",
  [Resource.ATTRIBUTE_RULE]: "Attribute rule",
  [Resource.RULE_INHERITANCE]: "Inheritance of rules",
};

const { TENANT, OVERRIDES, POLICY_SET, ACCESS_POLICY, TOKEN, OIDC_ISSUER, LICENCE, ACCOUNT, RATE_CARD } = Resource;
const { CREDIT, INVOICE, USAGE, JOB, NODE, CLUSTER, RING, PARTITION, LEASE, SEGMENT } = Resource;

export const RULE_KINDS = [
  Resource.RULE_GROUP,
  Resource.USER_RULE_GROUP,
  Resource.ATTRIBUTE_RULE,
  Resource.RULE_INHERITANCE,
];

/** The kinds of resource in each category. "All" omits usage and jobs, because nodes report them all the time. */
export const resourcesByCategory: Record<HistoryCategory, Resource[]> = {
  all: [
    ...[TENANT, OVERRIDES, POLICY_SET, ACCESS_POLICY, TOKEN, OIDC_ISSUER, LICENCE, ACCOUNT, RATE_CARD, CREDIT],
    ...[INVOICE, NODE, CLUSTER, RING, PARTITION, ...RULE_KINDS],
  ],
  tenants: [TENANT, OVERRIDES, POLICY_SET, ...RULE_KINDS],
  access: [ACCESS_POLICY, TOKEN, OIDC_ISSUER],
  money: [ACCOUNT, RATE_CARD, CREDIT, INVOICE, LICENCE],
  cluster: [NODE, CLUSTER, RING, PARTITION, LEASE],
  jobs: [JOB],
  reports: [USAGE, SEGMENT],
};
