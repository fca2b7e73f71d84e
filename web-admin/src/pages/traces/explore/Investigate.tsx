import { useMutation } from "@tanstack/react-query";
import { Link, useNavigate } from "@tanstack/react-router";
import { printQuery, spanFilterOnly } from "../../../traceql/query";
import { Button } from "../../../ui/controls";
import controls from "../../../ui/controls.module.css";
import { SelectionError } from "../../differences/SelectionError";
import { selectErrors, selectSlowestRequests } from "../../differences/selections";
import css from "../Search.module.css";
import type { SearchScope } from "./scope";

/** Leads from the matching spans to the pages that explain their errors and their latency. */
export function InvestigationLinks({ scope }: { scope: SearchScope }) {
  const { query, search } = scope;
  const navigate = useNavigate();
  const slowest = useMutation({ mutationFn: selectSlowestRequests });
  const explainSlowest = () =>
    slowest.mutate(search, {
      onSuccess: (selection) => navigate({ to: "/differences", search: { ...search, ...selection } }),
    });
  return (
    <div className={css.investigate}>
      {slowest.error && slowest.variables === search && <SelectionError error={slowest.error} search={search} />}
      <Link
        className={controls.button}
        title="Compare the failed spans with the others"
        to="/differences"
        search={{ ...search, ...selectErrors(search) }}
      >
        Explain errors
      </Link>
      <Button
        title="Compare the slowest requests with the others"
        aria-busy={slowest.isPending}
        onClick={explainSlowest}
      >
        Explain slow requests
      </Button>
      <Link
        className={controls.button}
        title="Compare this time range with the one before it"
        to="/slower"
        search={{ ...search, q: printQuery(spanFilterOnly(query)) }}
      >
        Why is it slower?
      </Link>
    </div>
  );
}
