import type { OidcIssuerSpec } from "takt-admin/gen/takt/admin/v1/access_pb";
import { parseOptional, SECONDS } from "../../format/units";
import { formatLabels, parseLabelField } from "../tenants/labels";
import { splitList } from "./policyDraft";

export type IssuerDraft = {
  displayName: string;
  issuer: string;
  audiences: string;
  jwksUrl: string;
  algorithms: readonly string[];
  required: string;
  mappings: { claim: string; pattern: string; policy: string }[];
  maxAge: string;
  inactive: boolean;
};

export const ALGORITHMS = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"];
export const emptyMapping = { claim: "groups", pattern: "", policy: "" };

export const toIssuerDraft = (spec?: OidcIssuerSpec): IssuerDraft => ({
  displayName: spec?.displayName ?? "",
  issuer: spec?.issuer ?? "",
  audiences: spec?.audiences.join(", ") ?? "takt",
  jwksUrl: spec?.jwksUrl ?? "",
  algorithms: spec?.algorithms ?? ["RS256"],
  required: formatLabels(spec?.required ?? {}),
  mappings: spec?.mappings.map(({ claim, pattern, policy }) => ({ claim, pattern, policy })) ?? [emptyMapping],
  maxAge: spec?.maxAgeSeconds ? SECONDS.format(BigInt(spec.maxAgeSeconds)) : "",
  inactive: spec?.inactive ?? false,
});

export const fromIssuerDraft = (draft: IssuerDraft) => ({
  displayName: draft.displayName.trim(),
  issuer: draft.issuer.trim(),
  audiences: splitList(draft.audiences),
  jwksUrl: draft.jwksUrl.trim(),
  algorithms: [...draft.algorithms],
  required: parseLabelField(draft.required).labels,
  mappings: draft.mappings.filter(({ pattern }) => pattern),
  maxAgeSeconds: Number(parseOptional(SECONDS, draft.maxAge) ?? 0),
  inactive: draft.inactive,
});
