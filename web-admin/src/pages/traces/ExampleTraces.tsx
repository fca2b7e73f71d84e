import { Link } from "@tanstack/react-router";
import { fullTraceId } from "../../trace/traceId";
import page from "../../ui/Page.module.css";
import { readTracesSearch, type TracesSearch } from "./range";

/** A row of links to traces. */
export const ExampleTraces = ({ ids, search }: { ids: readonly string[]; search: TracesSearch }) => (
  <ul className={page.links} aria-label="Example traces">
    {ids.map((trace) => (
      <li key={trace}>
        <Link to="/traces/$trace" params={{ trace }} search={readTracesSearch(search)}>
          <code>{fullTraceId(trace)}</code>
        </Link>
      </li>
    ))}
  </ul>
);
