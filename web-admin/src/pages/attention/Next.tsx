import { Link, type LinkProps } from "@tanstack/react-router";
import type { Need } from "takt-admin/gen/takt/admin/v1/attention_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { Act } from "../../ui/Act";
import { Retry } from "../cluster/Jobs";
import { isPurpose } from "../cluster/purposes";
import css from "./Attention.module.css";

/** The action for an item on the Attention page: a form, or a link to the relevant page. */
export function Next({ need: { subject, why } }: { need: Need }) {
  const { resource, tenant = "", name = "" } = subject ?? {};
  switch (resource) {
    case Resource.CLUSTER:
      return <Go to="/members">Control plane</Go>;
    case Resource.NODE:
      return name ? (
        <Go to="/nodes/$node" params={{ node: name }}>
          Open node
        </Go>
      ) : (
        <Go to="/nodes" search={{ state: "lost" }}>
          Lost nodes
        </Go>
      );
    case Resource.RING:
      return isPurpose(name) ? (
        <Go to="/ring/$purpose" params={{ purpose: name }}>
          View partitions
        </Go>
      ) : null;
    case Resource.JOB:
      return name ? (
        <Act form={(close) => <Retry job={{ job: name, tenant, error: why }} onClose={close} />}>Retry</Act>
      ) : (
        <Go to="/jobs" search={{ state: "failed" }}>
          Failed jobs
        </Go>
      );
    case Resource.TENANT:
      return tenant ? (
        <Go to="/tenants/$tenant" params={{ tenant }}>
          Open tenant
        </Go>
      ) : (
        <Go to="/tenants" search={{ state: "deleting" }}>
          Deletions
        </Go>
      );
    case Resource.POLICY_SET:
      return tenant ? (
        <Go to="/tenants/$tenant/sampling" params={{ tenant }}>
          View policies
        </Go>
      ) : (
        <Go to="/sampling">Policies</Go>
      );
    case Resource.LICENCE:
      return <Go to="/licences">Licences</Go>;
    case Resource.ACCOUNT:
      return tenant ? (
        <Go to="/accounts/$tenant" params={{ tenant }}>
          Open account
        </Go>
      ) : null;
    case Resource.INVOICE:
      return tenant ? (
        <Go to="/invoices/$tenant/$invoice" params={{ tenant, invoice: name }}>
          Open invoice
        </Go>
      ) : (
        <Go to="/invoices">Draft invoices</Go>
      );
    default:
      return null;
  }
}

const Go = ({ children, ...to }: { children: string } & LinkProps) => (
  <Link {...to} className={css.go}>
    {children}
  </Link>
);
