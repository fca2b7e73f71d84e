import { ConnectError } from "@connectrpc/connect";
import { useTransport } from "@connectrpc/connect-query";
import { keepPreviousData, useMutation, useQuery } from "@tanstack/react-query";
import { type FormEvent, useContext, useState } from "react";
import { BillingService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { useAllPages } from "../../api/useAllPages";
import { parseOptional } from "../../format/units";
import { DisabledReasonContext } from "../../ui/ActionButton";
import { Button } from "../../ui/controls";
import { FormField, TextField } from "../../ui/Dialog";
import { QuantityField } from "../../ui/QuantityField";
import { TextWithCode } from "../../ui/TextWithCode";
import form from "../access/Form.module.css";
import { parseLabelField } from "../tenants/labels";
import { onboardTeam, type PendingTokens, readExistingSetup, type TeamToken } from "./apply";
import css from "./Onboard.module.css";
import { budgetLimit, findObstacle, type PlannedToken, planOnboarding } from "./plan";

type Props = {
  initialTenant: string;
  /** The tenant that owns all spans, or empty with multi-tenancy. */
  onlyTenant: string;
  onDone: (token: TeamToken) => void;
};

/** The form for a team's tenant, rate card, budget and token, with a plan of what it will create. */
export function TeamForm({ initialTenant, onlyTenant, onDone }: Props) {
  const transport = useTransport();
  const disabledReason = useContext(DisabledReasonContext)("access:write");
  const [draft, setDraft] = useState({
    tenant: onlyTenant || initialTenant,
    displayName: "",
    labels: "",
    card: "",
    budget: "",
    mayRead: false,
    hasLead: false,
  });
  const put = (part: Partial<typeof draft>) => setDraft({ ...draft, ...part });

  const { labels, error: labelError } = parseLabelField(draft.labels);
  const identity = { tenant: draft.tenant, displayName: draft.displayName, labels };
  const existing = useQuery({
    queryKey: ["onboarding", identity],
    queryFn: () => readExistingSetup(transport, identity),
    enabled: draft.tenant !== "" && !disabledReason,
    placeholderData: keepPreviousData,
    retry: false,
    gcTime: 0,
  });

  const cards = useAllPages(BillingService.method.listRateCards, {}).pages?.flatMap((one) => one.cards) ?? [];
  // Existing terms stay, so the budget must be in their currency.
  const rateCard = cards.find(({ card }) => card === (existing.data?.card ?? draft.card));
  const { unit } = budgetLimit(rateCard);
  const budget = parseOptional(unit, draft.budget);
  const team = { ...identity, rateCard, budget: budget ?? undefined, mayRead: draft.mayRead, hasLead: draft.hasLead };

  const [pending] = useState<PendingTokens>(() => new Map());
  const mutation = useMutation({
    mutationFn: () => onboardTeam(transport, team, pending),
    onSuccess: onDone,
    onError: () => existing.refetch(),
    gcTime: 0,
  });

  const previewError = existing.error && ConnectError.from(existing.error).rawMessage;
  const problem = disabledReason ?? (draft.tenant && (previewError ?? (existing.data && findObstacle(existing.data))));
  const plan = draft.tenant && !problem && existing.data ? planOnboarding(team, existing.data) : undefined;
  // After a failure the preview may be unavailable too. A retry reads the current state itself.
  const hasPreview = (plan && !existing.isPlaceholderData) || (mutation.isError && draft.tenant !== "");
  const isReady = hasPreview && budget !== undefined && !labelError && !mutation.isPending;
  const submit = (event: FormEvent) => {
    event.preventDefault();
    if (isReady) mutation.mutate();
  };

  const tokenName = ({ name, policy }: PlannedToken) => pending.get(policy)?.name ?? name;
  return (
    <form className={css.sheet} onSubmit={submit}>
      <div className={css.column}>
        <TextField
          label="Tenant ID"
          help={
            onlyTenant
              ? "All spans belong to this tenant until `multitenancy.enabled` is set."
              : "A short name for the team, such as payments. It cannot be changed or reused."
          }
          autoFocus
          readOnly={onlyTenant !== ""}
          spellCheck={false}
          value={draft.tenant}
          onValueChange={(text) => put({ tenant: text.trim() })}
        />
        <TextField
          label="Display name"
          help="Optional. Shown in the console instead of the ID."
          value={draft.displayName}
          onValueChange={(displayName) => put({ displayName })}
        />
        <TextField
          label="Labels"
          help="Optional. Used to filter tenants, such as unit=retail."
          errorMessage={labelError}
          spellCheck={false}
          value={draft.labels}
          onValueChange={(labels) => put({ labels })}
        />
        {cards.length > 0 && (
          <FormField label="Rate card" help="Without a rate card, Takt records usage but does not bill it.">
            <select
              value={rateCard?.card ?? ""}
              disabled={existing.data?.card !== undefined}
              onChange={(event) => put({ card: event.target.value })}
            >
              <option value="">None</option>
              {cards.map(({ card, currency }) => (
                <option key={card} value={card}>
                  {card}, {currency}
                </option>
              ))}
            </select>
          </FormField>
        )}
        <QuantityField
          label={`Monthly budget (${rateCard?.currency ?? "data received"})`}
          help="Optional. The Attention page warns when it is nearly used. Takt rejects no spans because of it."
          placeholder={rateCard ? "200.00" : "500 GB"}
          unit={unit}
          value={draft.budget}
          onValueChange={(budget) => put({ budget })}
        />
        <label className={form.scope}>
          <input type="checkbox" checked={draft.mayRead} onChange={({ target }) => put({ mayRead: target.checked })} />
          <span>The token can also read the team's traces</span>
        </label>
        <label className={form.scope}>
          <input type="checkbox" checked={draft.hasLead} onChange={({ target }) => put({ hasLead: target.checked })} />
          <span>Also create a token for the team's lead</span>
        </label>
      </div>
      <section className={css.plan} aria-label="Planned changes">
        <h2>Planned changes</h2>
        <div aria-live="polite">
          {plan ? (
            <ol>
              {plan.steps.map(({ text, change }) => (
                <li key={text} className={change ? undefined : css.skipped}>
                  {text}
                </li>
              ))}
              <li>Create token {tokenName(plan.token)}, and show exporter settings with it.</li>
              {plan.leadToken && <li>Create token {tokenName(plan.leadToken)} for the team's lead.</li>}
            </ol>
          ) : problem ? (
            <p role="alert">
              <TextWithCode>{problem}</TextWithCode>
            </p>
          ) : (
            <p>Enter a tenant ID to preview the changes.</p>
          )}
        </div>
        {mutation.error && (
          <p role="alert">
            Onboarding stopped: <TextWithCode>{ConnectError.from(mutation.error).rawMessage}</TextWithCode>
            <br />
            You can retry safely. Finished steps are not repeated.
          </p>
        )}
        <Button main type="submit" disabled={!isReady}>
          {mutation.isError ? "Retry" : "Onboard team"}
        </Button>
      </section>
    </form>
  );
}
