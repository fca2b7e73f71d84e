import { Link } from "@tanstack/react-router";
import { useCallback, useRef, useState } from "react";
import { several } from "../../format/quantity";
import { services as route } from "../../routes";
import { Search } from "../../ui/controls";
import { ordered } from "../../ui/order";
import page from "../../ui/Page.module.css";
import { type Column, Table } from "../../ui/Table";
import { AttentionNotice } from "../attention/AttentionNotice";
import { measureColumns, Problems } from "./measures";
import { ReportPage } from "./ReportPage";
import { type Service, shared } from "./report";
import css from "./Services.module.css";

const COLUMNS: Column<Service>[] = [
  {
    name: "Service",
    width: "minmax(96px, 1fr)",
    order: ["name", ({ name }) => name],
    cell: ({ name, failingCallee }) => (
      <span title={name}>
        <span className={page.name}>{name}</span>
        {failingCallee && <span className={page.faint}> (calls to {failingCallee.name} fail)</span>}
      </span>
    ),
  },
  { name: "Status", width: "104px", small: "64px", cell: ({ problems }) => <Problems of={problems} /> },
  ...measureColumns<Service>(),
];

/** The start page, which lists all services with the unhealthy ones first. */
export function Services() {
  const search = route.useSearch();
  return (
    <ReportPage title="Services" search={search} params={{ points: 30 }} notice={<AttentionNotice />}>
      {({ services }) => <List services={services} />}
    </ReportPage>
  );
}

function List({ services }: { services: Service[] }) {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const scroller = useRef<HTMLDivElement>(null);
  const [text, setText] = useState(search.name ?? "");
  const to = useCallback(
    ({ name }: Service) => ({ to: "/services/$service" as const, params: { service: name }, search: shared(search) }),
    [search],
  );
  const filter = (name: string) => {
    setText(name);
    void navigate({ search: { ...search, name: name || undefined }, replace: true });
  };
  const matching = services.filter(({ name }) => name.toLowerCase().includes(text.trim().toLowerCase()));
  const unhealthy = services.filter(({ problems }) => problems.length > 0).length;
  return (
    <>
      <div className={page.bar}>
        <Search label="Filter by name" width={240} value={text} onChange={(event) => filter(event.target.value)} />
        <span className={page.faint}>
          {several(services.length, "service")}
          {unhealthy > 0 && `, ${unhealthy} unhealthy`}
          {services.some(({ previous }) => previous) && ". Changes compare with the period before."}
        </span>
        <Link to="/map" search={shared(search)} className={css.link}>
          Show on map
        </Link>
      </div>
      <div ref={scroller} className={`${page.body} ${css.measures}`}>
        <Table
          label="Services"
          columns={COLUMNS}
          rows={ordered(matching, COLUMNS, search.order)}
          id={({ name }) => name}
          to={to}
          scroller={scroller}
          order={search.order}
          onOrder={(order) => navigate({ search: { ...search, order }, replace: true })}
          empty={
            services.length > 0 ? (
              <b>No service has this name.</b>
            ) : (
              <>
                <b>No spans in this time range.</b> Widen the time range.
              </>
            )
          }
        />
      </div>
    </>
  );
}
