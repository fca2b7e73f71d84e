import { type AccessPolicySpec, RedactionMode, StampAction } from "takt-admin/gen/takt/admin/v1/access_pb";
import { formatDateTimeInput, parseDateTimeInput } from "../../format/input";
import { formatLabels, parseLabelField } from "../tenants/labels";

/** The form state of an access policy. Selectors are one per line; other lists are separated by spaces or commas. */
export type PolicyDraft = {
  displayName: string;
  scopes: readonly string[];
  realms: { tenant: string; allow: string; deny: string }[];
  networks: string;
  ends: string;
  inactive: boolean;
  labels: string;
  mode: RedactionMode;
  reveal: string;
  stamps: { key: string; values: string; otherwise: StampAction }[];
};

export const emptyRealm = { tenant: "", allow: "", deny: "" };
export const emptyStamp = { key: "", values: "", otherwise: StampAction.REJECT };

export const toPolicyDraft = (spec?: AccessPolicySpec): PolicyDraft => ({
  displayName: spec?.displayName ?? "",
  scopes: spec?.scopes ?? [],
  realms: spec?.realms.map(({ tenant, allow, deny }) => ({
    tenant,
    allow: allow.join("\n"),
    deny: deny.join("\n"),
  })) ?? [emptyRealm],
  networks: spec?.networks.join(", ") ?? "",
  ends: formatDateTimeInput(spec?.expiresAt),
  inactive: spec?.inactive ?? false,
  labels: formatLabels(spec?.labels ?? {}),
  mode: spec?.redaction?.mode || RedactionMode.ATTRIBUTES,
  reveal: spec?.redaction?.reveal.join(", ") ?? "",
  stamps:
    spec?.stamps.map(({ key, values, otherwise }) => ({
      key,
      values: values.join(", "),
      otherwise: otherwise || StampAction.REJECT,
    })) ?? [],
});

const splitLines = (text: string) => text.split("\n").flatMap((line) => line.trim() || []);
export const splitList = (text: string) => text.split(/[\s,]+/).filter(Boolean);

export function fromPolicyDraft(draft: PolicyDraft) {
  const expiresAt = parseDateTimeInput(draft.ends);
  const { mode } = draft;
  const reveal = splitList(draft.reveal);
  return {
    displayName: draft.displayName.trim(),
    scopes: [...draft.scopes],
    realms: draft.realms
      .filter(({ tenant }) => tenant)
      .map(({ tenant, allow, deny }) => ({ tenant, allow: splitLines(allow), deny: splitLines(deny) })),
    networks: splitList(draft.networks),
    inactive: draft.inactive,
    labels: parseLabelField(draft.labels).labels,
    // Omit the redaction settings if they are the defaults.
    ...((mode !== RedactionMode.ATTRIBUTES || reveal.length > 0) && { redaction: { mode, reveal } }),
    stamps: draft.stamps
      .filter(({ key }) => key)
      .map(({ key, values, otherwise }) => ({ key, otherwise, values: values.split(",").map((one) => one.trim()) })),
    ...(expiresAt && { expiresAt }),
  };
}
