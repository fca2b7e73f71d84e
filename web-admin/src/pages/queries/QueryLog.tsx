import { useInfiniteQuery } from "@connectrpc/connect-query";
import { keepPreviousData } from "@tanstack/react-query";
import { QueryOutcome, type QueryRecord, QueryService } from "takt-admin/gen/takt/admin/v1/queries_pb";
import { describeFilters } from "../../format/filters";
import { formatCount, pluralize } from "../../format/quantity";
import { formatDate, formatTime, nanosToDate, secondsToNanos } from "../../format/time";
import { type QueriesSearch, queries as route } from "../../routes";
import { Button, SearchField, Select, StatusBadge } from "../../ui/controls";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { bytesColumn, callerColumn, durationColumn, queryColumn } from "./columns";
import css from "./Queries.module.css";

const OUTCOMES = [
  { slug: "succeeded", value: QueryOutcome.SUCCEEDED, label: "Succeeded" },
  { slug: "invalid", value: QueryOutcome.INVALID, label: "Invalid" },
  { slug: "rejected", value: QueryOutcome.REJECTED, label: "Rejected", tone: "warn" },
  { slug: "failed", value: QueryOutcome.FAILED, label: "Failed", tone: "bad" },
  { slug: "timed-out", value: QueryOutcome.TIMED_OUT, label: "Timed out", tone: "bad" },
  { slug: "cancelled", value: QueryOutcome.CANCELLED, label: "Cancelled", tone: "warn" },
  { slug: "disconnected", value: QueryOutcome.DISCONNECTED, label: "Disconnected" },
] as const;

const DAY_SECONDS = 86_400;

/** Converts a day such as `2027-01-31` to the filters of a request. */
function dayRange(day: string | undefined) {
  const start = Date.parse(`${day}T00:00:00Z`) / 1000;
  return start >= 0 ? { from: secondsToNanos(start), to: secondsToNanos(start + DAY_SECONDS) } : {};
}

/** Lists a tenant's query log, newest first, with the filters of the URL. */
export function QueryLog({ tenant }: { tenant: string }) {
  const { caller = "", outcome = "", day, with: extra } = route.useSearch();
  const chosenOutcome = OUTCOMES.find(({ slug }) => slug === outcome);
  const includeRules = extra === "rules";
  const navigate = route.useNavigate();
  const update = (change: QueriesSearch) => navigate({ search: (was) => ({ ...was, ...change }), replace: true });
  const setCaller = (text: string) => update({ caller: text.trim() || undefined });

  const { data, error, hasNextPage, isFetching, fetchNextPage, refetch } = useInfiniteQuery(
    QueryService.method.listQueries,
    {
      tenant,
      caller,
      outcome: chosenOutcome?.value ?? QueryOutcome.UNSPECIFIED,
      includeRules,
      pageToken: "",
      ...dayRange(day),
    },
    {
      pageParamKey: "pageToken",
      getNextPageParam: (last) => last.nextPageToken || undefined,
      placeholderData: keepPreviousData,
    },
  );
  const pages = data?.pages ?? [];
  const missing = [...new Set(pages.flatMap((one) => one.missingNodes))];
  const unreadable = Math.max(0, ...pages.map((one) => one.unreadableObjects));

  const filters = (
    <span className={css.filters}>
      <SearchField
        key={caller}
        label="Caller, such as token:ci"
        width={200}
        defaultValue={caller}
        onKeyDown={(event) => event.key === "Enter" && setCaller(event.currentTarget.value)}
        onBlur={(event) => setCaller(event.target.value)}
      />
      <Select
        label="Outcome"
        of={[["", "All outcomes"], ...OUTCOMES.map(({ slug, label }) => [slug, label] as const)]}
        value={outcome}
        onChoose={(slug) => update({ outcome: slug || undefined })}
      />
      <input
        type="date"
        aria-label="Day (UTC)"
        defaultValue={day}
        onChange={(event) => update({ day: event.target.value || undefined })}
      />
      <label title="Also show the evaluations of alerting and recording rules">
        <input
          type="checkbox"
          checked={includeRules}
          onChange={(event) => update({ with: event.target.checked ? "rules" : undefined })}
        />
        Include rules
      </label>
      <Button onClick={() => void refetch()}>Refresh</Button>
    </span>
  );
  return (
    <Section title="Log" actions={filters}>
      {error ? <ErrorMessage error={error} /> : !data && <Loading />}
      {missing.length > 0 && (
        <p role="alert" className={css.notice}>
          The latest queries may be missing, because {missing.join(", ")} did not respond.
        </p>
      )}
      {unreadable > 0 && (
        <p role="alert" className={css.notice}>
          Queries may be missing, because Takt cannot read {pluralize(unreadable, "object")} of the log.
        </p>
      )}
      {data && (
        <SimpleTable
          label="Query log"
          columns={columns}
          rows={pages.flatMap((one) => one.queries)}
          id={({ id }) => id}
          empty={
            <>
              {hasNextPage ? "No recent query matches." : "The log has no matching queries."}{" "}
              {describeFilters({ caller, outcome: chosenOutcome?.label, "UTC day": day })}{" "}
              {!includeRules && "Evaluations of rules are not included."}
            </>
          }
        />
      )}
      {hasNextPage && (
        <p className={css.more}>
          <Button disabled={isFetching} onClick={() => void fetchNextPage()}>
            Show older queries
          </Button>
        </p>
      )}
    </Section>
  );
}

function Outcome({ record: { outcome, count } }: { record: QueryRecord }) {
  const known = OUTCOMES.find(({ value }) => value === outcome);
  return (
    <>
      <StatusBadge {...(known && "tone" in known && { tone: known.tone })}>{known?.label ?? "Unknown"}</StatusBadge>
      {count > 1n && <small>{formatCount(count)} evaluations</small>}
    </>
  );
}

const columns: readonly Column<QueryRecord>[] = [
  {
    name: "Start (UTC)",
    width: "96px",
    cell: ({ startedAt }) => (
      <time className={css.when} dateTime={nanosToDate(startedAt).toISOString()}>
        {formatTime(startedAt)}
        <small>{formatDate(startedAt)}</small>
      </time>
    ),
  },
  callerColumn,
  queryColumn,
  { name: "Outcome", width: "120px", cell: (record) => <Outcome record={record} /> },
  durationColumn("Duration"),
  bytesColumn,
];
