import type { OidcIssuerSpec } from "takt-admin/gen/takt/admin/v1/access_pb";
import { readLabels, writeLabels } from "../tenants/labels";
import { words } from "./policy";

export type IssuerDraft = {
  displayName: string;
  issuer: string;
  audiences: string;
  jwksUrl: string;
  algorithms: readonly string[];
  required: string;
  mappings: { claim: string; pattern: string; policy: string }[];
  maxAgeSeconds: string;
  inactive: boolean;
};

export const ALGORITHMS = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"];
export const mapping = { claim: "groups", pattern: "", policy: "" };

export const written = (spec?: OidcIssuerSpec): IssuerDraft => ({
  displayName: spec?.displayName ?? "",
  issuer: spec?.issuer ?? "",
  audiences: spec?.audiences.join(", ") ?? "takt",
  jwksUrl: spec?.jwksUrl ?? "",
  algorithms: spec?.algorithms ?? ["RS256"],
  required: writeLabels(spec?.required ?? {}),
  mappings: spec?.mappings.map(({ claim, pattern, policy }) => ({ claim, pattern, policy })) ?? [mapping],
  maxAgeSeconds: spec?.maxAgeSeconds ? String(spec.maxAgeSeconds) : "",
  inactive: spec?.inactive ?? false,
});

export const read = (draft: IssuerDraft) => ({
  displayName: draft.displayName.trim(),
  issuer: draft.issuer.trim(),
  audiences: words(draft.audiences),
  jwksUrl: draft.jwksUrl.trim(),
  algorithms: [...draft.algorithms],
  required: readLabels(draft.required).labels,
  mappings: draft.mappings.filter(({ pattern }) => pattern),
  maxAgeSeconds: Number(draft.maxAgeSeconds) || 0,
  inactive: draft.inactive,
});
