import { Link, useNavigate } from "@tanstack/react-router";
import { useCallback, useContext, useMemo, useRef } from "react";
import { LedgerService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { useCosts } from "../../api/costs";
import { useNames } from "../../api/names";
import { Then } from "../../api/then";
import { useWhole } from "../../api/useWhole";
import { month, totals } from "../../format/money";
import { lastMonths } from "../../format/period";
import { count, several } from "../../format/quantity";
import { usage as route, type UsageSearch } from "../../routes";
import { Crumb } from "../../ui/Crumb";
import { Search, Select } from "../../ui/controls";
import { ordered } from "../../ui/order";
import page from "../../ui/Page.module.css";
import { Refusal } from "../../ui/Refusal";
import { Table } from "../../ui/Table";
import { NOBODY, nameOf } from "../money/labels";
import { OnlyNow } from "../OnlyNow";
import { columnsBy, type Row, rowsOf } from "./rows";
import { labelsOf, shares } from "./shares";
import css from "./Usage.module.css";

const [now = "", last = ""] = lastMonths(2);

/** The Usage page, which compares this month's costs with last month's, by tenant or by cost attribution label. */
export function Usage() {
  const isPast = useContext(Then) !== undefined;
  const { q = "", order, ...apart } = route.useSearch();
  const { by, of }: UsageSearch = isPast ? {} : apart;
  const navigate = useNavigate({ from: "/usage" });
  const look = (change: UsageSearch) => navigate({ search: { q, by, of, order, ...change }, replace: true });
  const scroller = useRef<HTMLDivElement>(null);
  const names = useNames();
  const accounts = useWhole(LedgerService.method.listAccounts, {}, by === undefined);
  const { costs, more, error } = useCosts({ period: now, parts: true }, !isPast);
  const before = useCosts({ period: last, parts: true }, !isPast).costs;
  const labels = useMemo(() => labelsOf([...(costs ?? []), ...(before ?? [])]), [costs, before]);
  const ofTenants = by === undefined || of !== undefined;
  const rows = useMemo(() => {
    const owing = by === undefined ? accounts.pages?.flatMap((one) => one.accounts) : [];
    if (!owing || (by !== undefined && !costs)) return undefined;
    const called = ofTenants ? (id: string) => names.get(id) ?? id : nameOf;
    return rowsOf({ now: shares(costs ?? [], by, of), last: shares(before ?? [], by, of), called, owing }, q);
  }, [costs, before, accounts.pages, names, q, by, of, ofTenants]);
  const columns = useMemo(
    () => columnsBy({ now, last, by: ofTenants ? undefined : by, owing: !by, isPast }),
    [by, ofTenants, isPast],
  );
  const shown = useMemo(() => ordered(rows ?? [], columns, order), [rows, columns, order]);
  const to = useCallback(
    ({ id }: Row) =>
      ofTenants
        ? ({ to: "/accounts/$tenant", params: { tenant: id } } as const)
        : ({ to: "/usage", search: { by, of: id } } as const),
    [by, ofTenants],
  );
  const refused = error ?? accounts.error;
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>
          {of !== undefined && (
            <Crumb to="/usage" search={{ by }}>
              Usage
            </Crumb>
          )}
          {of === undefined ? "Usage" : nameOf(of)}
        </h1>
      </header>
      <div className={page.bar}>
        {(by !== undefined || labels.length > 0) && (
          <Select
            label="Group by"
            of={[
              ["", "By tenant"],
              ...[...new Set([...labels, ...(by ? [by] : [])])].map((one) => [one, `By ${one}`] as const),
            ]}
            value={by ?? ""}
            onChoose={(by) => look({ by: by || undefined, of: undefined })}
          />
        )}
        <Search
          label={ofTenants ? "Tenant" : `Filter by ${by}`}
          width={ofTenants ? 240 : 160}
          value={q}
          onChange={({ target }) => look({ q: target.value || undefined })}
        />
        {costs && labels.length === 0 && (
          <Link className={css.teach} to="/defaults" search={{ q: "cost_attribution" }}>
            Break down costs by team or service
          </Link>
        )}
        {isPast && <OnlyNow what="usage and costs" />}
        <span className={page.faint} role="status">
          {!isPast &&
            rows &&
            rows.length > 0 &&
            `${more ? `${count(rows.length)}+ tenants` : counted(rows, ofTenants ? "tenant" : by)}, ${billed(rows)}`}
          {by && " before credits and tax"}
        </span>
      </div>
      <div ref={scroller} className={page.body}>
        {refused && <Refusal error={refused} />}
        {rows && (
          <Table
            label="Usage"
            columns={columns}
            rows={shown}
            order={order ?? "last"}
            onOrder={(order) => look({ order })}
            id={({ id }) => id}
            to={to}
            scroller={scroller}
            empty={q ? <Fits /> : <Uncounted />}
          />
        )}
      </div>
    </div>
  );
}

const counted = (rows: Row[], what = "") => several(rows.filter(({ id }) => id !== NOBODY).length, what);
const billed = (rows: Row[]) =>
  `${month(last)}: ${totals(rows.flatMap(({ last }) => [...(last?.amounts ?? [])])) || "nothing billed"}`;

const Fits = () => (
  <>
    <b>No results.</b> Clear the filter to see all usage.
  </>
);
const Uncounted = () => (
  <>
    <b>No usage recorded yet.</b> Nodes report usage once an hour.
  </>
);
