import { useQuery } from "@connectrpc/connect-query";
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { defaults as route } from "../../routes";
import { Act } from "../../ui/Act";
import page from "../../ui/Page.module.css";
import { Refusal } from "../../ui/Refusal";
import { LimitTable } from "./LimitTable";
import { RollBack } from "./RollBack";

/** The page of the default limits, which every tenant inherits. */
export function Defaults() {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const scope = { scope: { case: "defaults", value: true } } as const;
  const { data, error } = useQuery(OverridesService.method.getOverrides, { scope });
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Default limits</h1>
        <span className={page.faint}>These limits apply unless a tenant overrides them.</span>
        <Act form={(close) => <RollBack onClose={close} />}>Roll back</Act>
      </header>
      <div className={page.scroll}>
        {error && <Refusal error={error} />}
        {data && (
          <LimitTable
            layers={[data]}
            layer={data}
            whose="all tenants"
            search={search}
            onSearch={(search) => navigate({ search, replace: true })}
          />
        )}
      </div>
    </div>
  );
}
