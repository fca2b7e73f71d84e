import { useQuery } from "@connectrpc/connect-query";
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { defaults as route } from "../../routes";
import { ActionButton } from "../../ui/ActionButton";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { LimitTable } from "./LimitTable";
import { RollBackLimitsForm } from "./RollBack";

/** The page of the default limits, which every tenant inherits. */
export function DefaultLimitsPage() {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const scope = { scope: { case: "defaults", value: true } } as const;
  const { data, error } = useQuery(OverridesService.method.getOverrides, { scope });
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Default limits</h1>
        <span className={page.faint}>These limits apply unless a tenant overrides them.</span>
        <ActionButton form={(close) => <RollBackLimitsForm onClose={close} />}>Roll back</ActionButton>
      </header>
      <div className={page.scroll}>
        {error ? <ErrorMessage error={error} /> : !data && <Loading />}
        {data && (
          <LimitTable
            layers={[data]}
            layer={data}
            scopeLabel="all tenants"
            search={search}
            onSearch={(search) => navigate({ search, replace: true })}
          />
        )}
      </div>
    </div>
  );
}
