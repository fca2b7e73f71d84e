import { useQuery } from "@connectrpc/connect-query";
import { useState } from "react";
import { JobService } from "takt-admin/gen/takt/admin/v1/jobs_pb";
import type { AttributeRule } from "../../format/attributeRule";
import { ActionButton } from "../../ui/ActionButton";
import { ChangeForm } from "../../ui/ChangeForm";
import { FormField, TextField } from "../../ui/Dialog";
import { ErrorMessage } from "../../ui/ErrorMessage";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import { jobColumns } from "../cluster/Jobs";
import { RulePreview } from "./RulePreview";
import { ALL_RULES, ONE_VALUE, redactionRules } from "./redaction";

type Props = { tenant: string; rules: readonly AttributeRule[] };

const MAX_SHOWN_JOBS = 10;

/** Lists a tenant's redactions, and starts one that applies rules to stored spans. */
export function StoredSpansSection({ tenant, rules }: Props) {
  const { data, error } = useQuery(JobService.method.listJobs, { tenant, kinds: ["redaction"] });
  const newest = data?.jobs.toSorted((a, b) => Number(b.plannedAt - a.plannedAt)).slice(0, MAX_SHOWN_JOBS);
  const redact = (
    <ActionButton
      permission="job:write"
      form={(close) => <RedactionForm tenant={tenant} rules={rules} onClose={close} />}
    >
      Redact stored spans
    </ActionButton>
  );
  return (
    <Section title="Stored spans" actions={redact}>
      {error && <ErrorMessage error={error} />}
      {newest && (
        <SimpleTable
          label="Redactions"
          columns={jobColumns.filter(({ name }) => name !== "Tenant")}
          rows={newest}
          id={({ job }) => job}
          empty="No redactions. A redaction applies rules to stored spans, or erases one value from them."
        />
      )}
    </Section>
  );
}

function RedactionForm({ tenant, rules, onClose }: Props & { onClose: () => void }) {
  const [choice, setChoice] = useState(rules.length > 0 ? ALL_RULES : ONE_VALUE);
  const [value, setValue] = useState("");
  const [query, setQuery] = useState("");
  const [countOnly, setCountOnly] = useState(true);
  const chosen = redactionRules(rules, choice, value);
  return (
    <ChangeForm
      title={`Redact stored spans of ${tenant}`}
      warning={!countOnly && "This cannot be undone. Takt keeps the spans, and deletes the original values."}
      method={JobService.method.redactAttributes}
      request={chosen && { tenant, rules: JSON.stringify(chosen), query: query.trim(), countOnly }}
      action={countOnly ? "Count traces" : "Redact spans"}
      onClose={onClose}
    >
      <FormField label="Apply">
        <select value={choice} onChange={(event) => setChoice(event.target.value)}>
          {rules.length > 0 && <option value={ALL_RULES}>All rules of the tenant</option>}
          {[...new Set(rules.map(({ name }) => name))].map((name) => (
            <option key={name} value={name}>
              The rule {name}
            </option>
          ))}
          <option value={ONE_VALUE}>A mask for one value</option>
        </select>
      </FormField>
      {choice === ONE_VALUE && (
        <TextField
          label="Value"
          help="Takt masks this text wherever it occurs, also inside longer words. The history does not record it."
          autoComplete="off"
          spellCheck={false}
          value={value}
          onValueChange={setValue}
        />
      )}
      <TextField
        label="Only in traces that match"
        help={'Optional. A TraceQL query, such as `{ span.user.id = "1815" }`.'}
        autoComplete="off"
        spellCheck={false}
        value={query}
        onValueChange={setQuery}
      />
      <RulePreview tenant={tenant} rules={chosen} query={query.trim()} />
      <FormField label="Mode">
        <select
          value={countOnly ? "count" : "redact"}
          onChange={(event) => setCountOnly(event.target.value === "count")}
        >
          <option value="count">Only count the traces that would change</option>
          <option value="redact">Change the stored spans</option>
        </select>
      </FormField>
    </ChangeForm>
  );
}
