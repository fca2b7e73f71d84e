import { createConnectQueryKey, useMutation, useQuery } from "@connectrpc/connect-query";
import { useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";
import { type QueryRecord, QueryService } from "takt-admin/gen/takt/admin/v1/queries_pb";
import { formatCount } from "../../format/quantity";
import { Button } from "../../ui/controls";
import { Dialog } from "../../ui/Dialog";
import { ErrorMessage } from "../../ui/ErrorMessage";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import { bytesColumn, callerColumn, durationColumn, QueryText, queryColumn } from "./columns";
import css from "./Queries.module.css";

const REFRESH_MS = 1_000;

const tenantColumn = {
  name: "Tenant",
  width: "14%",
  cell: ({ tenant }: QueryRecord) => (
    <Link to="/queries" search={{ tenant }} className={css.tenant}>
      {tenant}
    </Link>
  ),
};

/** Lists running queries, each with a button that cancels it. Without `tenant`, lists all that the user may audit. */
export function RunningQueries({ tenant = "" }: { tenant: string | undefined }) {
  const { data, error } = useQuery(QueryService.method.listRunningQueries, { tenant }, { refetchInterval: REFRESH_MS });
  const [selected, setSelected] = useState<QueryRecord>();
  const actions = {
    name: "(Actions)",
    width: "1px",
    number: true,
    cell: (record: QueryRecord) => <Button onClick={() => setSelected(record)}>Cancel</Button>,
  };
  return (
    <Section title="Running">
      {error && <ErrorMessage error={error} />}
      {data && data.missingNodes.length > 0 && (
        <p role="alert" className={css.notice}>
          Queries may be missing, because {data.missingNodes.join(", ")} did not respond.
        </p>
      )}
      {data && (
        <SimpleTable
          label="Running queries"
          columns={[
            ...(tenant ? [] : [tenantColumn]),
            callerColumn,
            queryColumn,
            durationColumn("Age"),
            bytesColumn,
            actions,
          ]}
          rows={data.queries}
          id={({ id }) => id}
          empty="No query is running."
        />
      )}
      {data && data.omitted > 0 && <p className={css.more}>Newer queries not shown: {formatCount(data.omitted)}</p>}
      {selected && <CancelDialog record={selected} onClose={() => setSelected(undefined)} />}
    </Section>
  );
}

function CancelDialog({ record, onClose }: { record: QueryRecord; onClose: () => void }) {
  const client = useQueryClient();
  const { mutate, error, isPending } = useMutation(QueryService.method.cancelQuery, {
    onSuccess: () => {
      const queryKey = createConnectQueryKey({ schema: QueryService, cardinality: undefined });
      void client.invalidateQueries({ queryKey });
      onClose();
    },
  });
  return (
    <Dialog label="Cancel query" onClose={onClose} onSubmit={() => mutate({ tenant: record.tenant, id: record.id })}>
      <h2>Cancel query</h2>
      <div className={css.selected}>
        <QueryText record={record} />
      </div>
      <p>
        The query stops in all processes, and <b>{record.caller}</b> receives an error. The log records that you
        cancelled it.
      </p>
      {error && <ErrorMessage error={error} />}
      <footer>
        <Button onClick={onClose}>Keep running</Button>
        <Button main type="submit" disabled={isPending}>
          Cancel query
        </Button>
      </footer>
    </Dialog>
  );
}
