import { Link, type LinkProps } from "@tanstack/react-router";
import type { Need } from "takt-admin/gen/takt/admin/v1/attention_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { ActionButton } from "../../ui/ActionButton";
import { AcknowledgeButton } from "../attribute-rules/AcknowledgeButton";
import { RetryJobForm } from "../cluster/Jobs";
import { isRingSlug } from "../cluster/purposes";
import css from "./Attention.module.css";

/** The action for an item on the Attention page: a form, or a link to the relevant page. */
export function AttentionAction({ need: { subject, what, why } }: { need: Need }) {
  const { resource, tenant = "", name = "" } = subject ?? {};
  switch (resource) {
    case Resource.CLUSTER:
      return <ActionLink to="/members">Control plane</ActionLink>;
    case Resource.NODE:
      return name ? (
        <ActionLink to="/nodes/$node" params={{ node: name }}>
          Open node
        </ActionLink>
      ) : (
        <ActionLink to="/nodes" search={{ state: "lost" }}>
          Lost nodes
        </ActionLink>
      );
    case Resource.RING:
      return isRingSlug(name) ? (
        <ActionLink to="/ring/$purpose" params={{ purpose: name }}>
          View partitions
        </ActionLink>
      ) : null;
    case Resource.JOB:
      return name ? (
        <ActionButton form={(close) => <RetryJobForm job={{ job: name, tenant, error: why }} onClose={close} />}>
          Retry
        </ActionButton>
      ) : (
        <ActionLink to="/jobs" search={{ state: "failed" }}>
          Failed jobs
        </ActionLink>
      );
    case Resource.TENANT:
      return tenant ? (
        <ActionLink to="/tenants/$tenant" params={{ tenant }}>
          Open tenant
        </ActionLink>
      ) : (
        <ActionLink to="/tenants" search={what.endsWith("throttled") ? { order: "rejected" } : { state: "deleting" }}>
          View tenants
        </ActionLink>
      );
    case Resource.POLICY_SET:
      return tenant ? (
        <ActionLink to="/tenants/$tenant/sampling" params={{ tenant }}>
          View policies
        </ActionLink>
      ) : (
        <ActionLink to="/sampling">Policies</ActionLink>
      );
    case Resource.ATTRIBUTE_RULE:
      return (
        <span className={css.actions}>
          {tenant ? (
            <ActionLink to="/tenants/$tenant/attribute-rules" params={{ tenant }}>
              View rules
            </ActionLink>
          ) : (
            <ActionLink to="/default-rules">View rules</ActionLink>
          )}
          <AcknowledgeButton tenant={tenant} />
        </span>
      );
    case Resource.LICENCE:
      return <ActionLink to="/licences">Licences</ActionLink>;
    case Resource.ACCOUNT:
      if (/ budgets?$/.test(what)) return <BudgetLink tenant={tenant} />;
      return tenant ? (
        <ActionLink to="/accounts/$tenant" params={{ tenant }}>
          Open account
        </ActionLink>
      ) : null;
    case Resource.INVOICE:
      return tenant ? (
        <ActionLink to="/invoices/$tenant/$invoice" params={{ tenant, invoice: name }}>
          Open invoice
        </ActionLink>
      ) : (
        <ActionLink to="/invoices">Draft invoices</ActionLink>
      );
    default:
      return null;
  }
}

const BudgetLink = ({ tenant }: { tenant: string }) =>
  tenant ? (
    <ActionLink to="/tenants/$tenant/usage" params={{ tenant }}>
      View usage
    </ActionLink>
  ) : (
    <ActionLink to="/tenants" search={{ order: "budget" }}>
      View tenants
    </ActionLink>
  );

const ActionLink = ({ children, ...to }: { children: string } & LinkProps) => (
  <Link {...to} className={css.go}>
    {children}
  </Link>
);
