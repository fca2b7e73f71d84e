import { Link } from "@tanstack/react-router";
import { useMemo, useState } from "react";
import { pluralize } from "../../format/quantity";
import { serviceMap as route } from "../../routes";
import { SearchField, SegmentedControl } from "../../ui/controls";
import { EmptyState } from "../../ui/EmptyState";
import page from "../../ui/Page.module.css";
import { NoResults, NoSpansMatch } from "../traces/NoResults";
import { searchedByReport } from "../traces/searchedData";
import { CallersAndCallees } from "./Calls";
import { ServiceDiagram } from "./Diagram";
import { buildServiceGraph, type ServiceGraph, subgraph } from "./graph";
import { neighbourhood } from "./layout";
import css from "./Map.module.css";
import { ServiceReportLayout } from "./ReportPage";
import { displayName, type ServiceReport, serviceLink } from "./report";
import services from "./Services.module.css";

const DEPTHS = [
  ["direct", "Direct calls"],
  ["all", "All upstream and downstream"],
] as const;
const SCOPES = [
  ["all", "All"],
  ["unhealthy", "Unhealthy"],
] as const;

/** The calls between services, databases, queues and external hosts. A selected node, a name or the health narrows the map. */
export function ServiceMapPage() {
  const search = route.useSearch();
  return (
    <ServiceReportLayout title="Service map" search={search} params={{ points: 0 }}>
      {(report) => <MapExplorer report={report} />}
    </ServiceReportLayout>
  );
}

function MapExplorer({ report }: { report: ServiceReport }) {
  const search = route.useSearch();
  const navigate = route.useNavigate();
  const { focus, depth, only } = search;
  const [text, setText] = useState("");
  const whole = useMemo(() => buildServiceGraph(report), [report]);
  const selected = whole.nodes.find(({ id }) => id === focus);
  const shown = useMemo((): ServiceGraph => {
    if (selected && depth) return subgraph(whole, neighbourhood(selected.id, whole.edges, Number.POSITIVE_INFINITY));
    if (selected) {
      const edges = whole.edges.filter(({ from, to }) => from === selected.id || to === selected.id);
      return subgraph({ ...whole, edges }, neighbourhood(selected.id, edges, 1));
    }
    const needle = text.trim().toLowerCase();
    const matching = whole.nodes.filter(
      (node) => displayName(node).toLowerCase().includes(needle) && (!only || node.problem),
    );
    return subgraph(whole, new Set(matching.map(({ id }) => id)));
  }, [whole, selected, depth, text, only]);
  const unhealthy = report.services.filter(({ problems }) => problems.length > 0).length;
  const set = (change: typeof search) => navigate({ search: { ...search, ...change } });
  if (whole.nodes.length === 0)
    return (
      <EmptyState>
        <NoSpansMatch searched={searchedByReport(search)} />
      </EmptyState>
    );
  return (
    <>
      <div className={page.bar}>
        {selected ? (
          <>
            <h2>{displayName(selected)}</h2>
            <SegmentedControl
              label="Calls to show"
              of={DEPTHS}
              value={depth ?? "direct"}
              onChoose={(depth) => set({ depth: depth === "all" ? depth : undefined })}
            />
            {selected.service && (
              <Link {...serviceLink(selected, search)} className={services.link}>
                Open service
              </Link>
            )}
            <Link to="/map" search={{ ...search, focus: undefined }} className={services.link}>
              Show whole map
            </Link>
          </>
        ) : (
          <>
            <SearchField
              label="Filter by name"
              width={240}
              value={text}
              onChange={(event) => setText(event.target.value)}
            />
            <SegmentedControl
              label="Services to show"
              of={SCOPES}
              value={only ?? "all"}
              onChoose={(only) => set({ only: only === "all" ? undefined : only })}
            />
            <span className={page.faint}>
              {focus && "The selected node has no calls in this time range. "}
              {pluralize(report.services.length, "service")}
              {unhealthy > 0 && `, ${unhealthy} unhealthy`}. Point at a node to see its calls, or select it for details.
            </span>
          </>
        )}
      </div>
      {shown.nodes.length > 0 ? (
        <ServiceDiagram graph={shown} selected={selected?.id} onSelect={(focus) => set({ focus })} />
      ) : (
        <EmptyState>
          <NoResults title="No service matches." searched={searchedByReport(search)} />
        </EmptyState>
      )}
      {selected && (
        <div className={css.details}>
          <CallersAndCallees of={selected.id} edges={report.edges} search={search} />
        </div>
      )}
    </>
  );
}
