import { useQuery } from "@connectrpc/connect-query";
import { keepPreviousData } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";
import { SessionService } from "takt-admin/gen/takt/admin/v1/session_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { Button } from "../../ui/controls";
import { TextField } from "../../ui/Dialog";
import css from "./First.module.css";

type Shown = { says?: string; tenant: string | undefined; onLeave: () => void };

/** Whose traces a page shows, and the way to those of another; nothing where they are not told apart. */
export const OfTenant = ({ says = "Tenant", tenant, onLeave }: Shown) =>
  tenant ? (
    <span className={css.whose}>
      <span title={tenant}>
        {says} {tenant}
      </span>
      <button type="button" onClick={() => onLeave()}>
        Switch tenant
      </button>
    </span>
  ) : null;

const MOST = 20;

/** Where tenants are told apart, nobody sees traces before it is said whose. */
export function Whose({ onChoose }: { onChoose: (tenant: string) => void }) {
  const [text, type] = useState("");
  const { data } = useQuery(
    TenantService.method.listTenants,
    { search: text, pageSize: MOST },
    { placeholderData: keepPreviousData, retry: false },
  );
  // Who may not list tenants knows those that the token names.
  const own = useQuery(SessionService.method.whoAmI, {}).data?.tenants.flatMap(({ tenant }) => tenant || []) ?? [];
  const choose = (event: FormEvent) => {
    event.preventDefault();
    onChoose(text.trim());
  };
  return (
    <form className={css.first} onSubmit={choose}>
      <h1>Choose a tenant</h1>
      {own.length > 0 && (
        <div className={css.own}>
          {own.slice(0, MOST).map((tenant) => (
            <Button key={tenant} onClick={() => onChoose(tenant)}>
              {tenant}
            </Button>
          ))}
        </div>
      )}
      <TextField
        label="Tenant"
        help="The tenant ID that clients send in the X-Scope-OrgID header."
        autoFocus
        list="tenants"
        value={text}
        spellCheck={false}
        onWrite={type}
      />
      <datalist id="tenants">
        {data?.tenants.map((row) => (
          <option key={row.tenant} value={row.tenant}>
            {row.displayName}
          </option>
        ))}
      </datalist>
      <Button main type="submit" disabled={!text.trim()}>
        Show traces
      </Button>
    </form>
  );
}
