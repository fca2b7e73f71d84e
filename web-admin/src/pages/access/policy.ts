import { type AccessPolicySpec, RedactionMode, StampAction } from "takt-admin/gen/takt/admin/v1/access_pb";
import { momentRead, momentWritten } from "../../format/input";
import { readLabels, writeLabels } from "../tenants/labels";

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

export const realm = { tenant: "", allow: "", deny: "" };
export const stamp = { key: "", values: "", otherwise: StampAction.REJECT };

export const written = (spec?: AccessPolicySpec): PolicyDraft => ({
  displayName: spec?.displayName ?? "",
  scopes: spec?.scopes ?? [],
  realms: spec?.realms.map(({ tenant, allow, deny }) => ({
    tenant,
    allow: allow.join("\n"),
    deny: deny.join("\n"),
  })) ?? [realm],
  networks: spec?.networks.join(", ") ?? "",
  ends: momentWritten(spec?.expiresAt),
  inactive: spec?.inactive ?? false,
  labels: writeLabels(spec?.labels ?? {}),
  mode: spec?.redaction?.mode || RedactionMode.ATTRIBUTES,
  reveal: spec?.redaction?.reveal.join(", ") ?? "",
  stamps:
    spec?.stamps.map(({ key, values, otherwise }) => ({
      key,
      values: values.join(", "),
      otherwise: otherwise || StampAction.REJECT,
    })) ?? [],
});

const lines = (text: string) => text.split("\n").flatMap((line) => line.trim() || []);
export const words = (text: string) => text.split(/[\s,]+/).filter(Boolean);

export function read(draft: PolicyDraft) {
  const expiresAt = momentRead(draft.ends);
  const { mode } = draft;
  const reveal = words(draft.reveal);
  return {
    displayName: draft.displayName.trim(),
    scopes: [...draft.scopes],
    realms: draft.realms
      .filter(({ tenant }) => tenant)
      .map(({ tenant, allow, deny }) => ({ tenant, allow: lines(allow), deny: lines(deny) })),
    networks: words(draft.networks),
    inactive: draft.inactive,
    labels: readLabels(draft.labels).labels,
    // Omit the redaction settings if they are the defaults.
    ...((mode !== RedactionMode.ATTRIBUTES || reveal.length > 0) && { redaction: { mode, reveal } }),
    stamps: draft.stamps
      .filter(({ key }) => key)
      .map(({ key, values, otherwise }) => ({ key, otherwise, values: values.split(",").map((one) => one.trim()) })),
    ...(expiresAt && { expiresAt }),
  };
}
