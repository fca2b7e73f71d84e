import { useQuery } from "@connectrpc/connect-query";
import { type ReactNode, useState } from "react";
import { AttributeRuleService } from "takt-admin/gen/takt/admin/v1/rules_pb";
import { type Remedy, type RemedySaving, VolumeService } from "takt-admin/gen/takt/admin/v1/volume_pb";
import { scopeOf } from "../../api/scope";
import { type RemedyTarget, useRemedies } from "../../api/volume";
import type { AttributeRule } from "../../format/attributeRule";
import { formatMoney } from "../../format/money";
import { formatBytes, formatPercent } from "../../format/quantity";
import { ActionButton } from "../../ui/ActionButton";
import { ChangeForm } from "../../ui/ChangeForm";
import { Button, StatusBadge } from "../../ui/controls";
import { Dialog } from "../../ui/Dialog";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { TextWithCode } from "../../ui/TextWithCode";
import { firstUsableName } from "../access/choosePolicy";
import css from "./Volume.module.css";

type TargetProps = { tenant: string; target: RemedyTarget };
type DialogProps = TargetProps & { onDone: () => void };
type FormProps = { title: string; remedy: Remedy; children: ReactNode; onClose: () => void } & DialogProps;

const targetName = ({ attribute, spanName, service }: RemedyTarget) => attribute || spanName || service;

/** A button that opens the remedies for a service, span name or attribute. */
export function ReduceButton({ tenant, target, main = false }: TargetProps & { main?: boolean }) {
  const [isApplied, setIsApplied] = useState(false);
  const name = targetName(target);
  if (!name || target.attribute === "service.name") return null;
  if (isApplied) return <StatusBadge tone="good">{main ? "Remedy applied to new spans" : "Applied"}</StatusBadge>;
  return (
    <ActionButton
      main={main}
      aria-label={main ? undefined : `Reduce ${name}`}
      permission={target.attribute ? "team-limits" : "sampling:write"}
      form={(close) => (
        <RemedyDialog tenant={tenant} target={target} onDone={() => setIsApplied(true)} onClose={close} />
      )}
    >
      {main ? "Show remedies" : "Reduce"}
    </ActionButton>
  );
}

function RemedyDialog({ tenant, target, onDone, onClose }: DialogProps & { onClose: () => void }) {
  const { data, error } = useRemedies(tenant, target);
  const [chosen, setChosen] = useState<Remedy>();
  const title = `Reduce ${targetName(target)}`;
  const remedy = chosen ?? data?.remedies.find(({ applied }) => !applied);

  const choices = data && (
    <fieldset className={css.remedies}>
      <legend>Estimated savings in 30 days, at the current volume</legend>
      {data.remedies.map((one) => (
        <RemedyChoice key={one.description} remedy={one} isChosen={one === remedy} onChoose={() => setChosen(one)} />
      ))}
      {data.missing.map((reason) => (
        <small key={reason}>The estimate may be inaccurate: {reason}.</small>
      ))}
    </fieldset>
  );
  if (!remedy) {
    return (
      <NoticeDialog title={title} error={error} onClose={onClose}>
        {choices ?? <p role="status">Estimating the savings…</p>}
      </NoticeDialog>
    );
  }

  const Form = remedy.attributeRule ? AttributeRemedyForm : SamplingRemedyForm;
  return (
    <Form title={title} tenant={tenant} target={target} remedy={remedy} onDone={onDone} onClose={onClose}>
      {choices}
    </Form>
  );
}

type NoticeProps = { title: string; error: unknown; children: ReactNode; onClose: () => void };

const NoticeDialog = ({ title, error, children, onClose }: NoticeProps) => (
  <Dialog label={title} onClose={onClose}>
    <h2>{title}</h2>
    {error ? <ErrorMessage error={error} /> : children}
    <footer>
      <Button onClick={onClose}>Close</Button>
    </footer>
  </Dialog>
);

function RemedyChoice({ remedy, isChosen, onChoose }: { remedy: Remedy; isChosen: boolean; onChoose: () => void }) {
  return (
    <label className={css.remedy}>
      <input type="radio" name="remedy" checked={isChosen} disabled={remedy.applied} onChange={onChoose} />
      <span>
        <TextWithCode>{remedy.description}</TextWithCode>
        {remedy.applied ? <small>Already applied</small> : remedy.saving && <Saving saving={remedy.saving} />}
      </span>
    </label>
  );
}

function Saving({ saving }: { saving: RemedySaving }) {
  const { amount, currency, receivedBytes, keptBytes, share, zeroReason } = saving;
  const bytes =
    receivedBytes > 0n ? `${formatBytes(Number(receivedBytes))} received` : `${formatBytes(Number(keptBytes))} kept`;
  return (
    <>
      <b>
        {amount > 0n ? `Saves about ${formatMoney(amount, currency)}` : "Saves no money"}
        <span className={page.faint}>
          {" "}
          · {bytes} · {formatPercent(share)} of the kept bytes
        </span>
      </b>
      {zeroReason && <small>{zeroReason}</small>}
    </>
  );
}

const SamplingRemedyForm = ({ title, tenant, target, remedy, children, onDone, onClose }: FormProps) => (
  <ChangeForm
    title={title}
    method={VolumeService.method.applySamplingRemedy}
    request={{ tenant, service: target.service, spanName: target.spanName, action: remedy.samplingAction }}
    action="Apply remedy"
    onDone={onDone}
    onClose={onClose}
  >
    <p className={page.faint}>
      Sampling affects whole traces, including their spans from other services. The name becomes part of a policy, and
      stays in the history.
    </p>
    {children}
  </ChangeForm>
);

function AttributeRemedyForm({ title, tenant, remedy, children, onDone, onClose }: FormProps) {
  const scope = scopeOf(tenant);
  const { data, error } = useQuery(AttributeRuleService.method.listAttributeRules, { scope });
  if (!data) {
    return (
      <NoticeDialog title={title} error={error} onClose={onClose}>
        {children}
      </NoticeDialog>
    );
  }

  const proposed = JSON.parse(remedy.attributeRule) as AttributeRule;
  const name = firstUsableName(proposed.name, (candidate) => data.effective.every((rule) => rule.name !== candidate));
  return (
    <ChangeForm
      title={title}
      method={AttributeRuleService.method.createAttributeRule}
      request={{ scope, definition: JSON.stringify({ ...proposed, name }) }}
      action="Apply remedy"
      onDone={onDone}
      onClose={onClose}
    >
      <p className={page.faint}>The rule applies to new spans of all services. Takt never stores what it removes.</p>
      {children}
    </ChangeForm>
  );
}
