import type { MessageInitShape } from "@bufbuild/protobuf";
import { useInfiniteQuery } from "@connectrpc/connect-query";
import { keepPreviousData } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { type ReactNode, useEffect } from "react";
import {
  type AuditEntry,
  type ListHistoryRequestSchema,
  ResourceService,
} from "takt-admin/gen/takt/admin/v1/resources_pb";
import { describeFilters } from "../../format/filters";
import { formatCount } from "../../format/quantity";
import { formatDate, formatTime } from "../../format/time";
import { Button } from "../../ui/controls";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import css from "./AuditLog.module.css";
import { Sentences, UndoButton, UndoNote } from "./Undo";

type Props = {
  label: string;
  /** The filters of the `ListHistory` request. */
  filters: MessageInitShape<typeof ListHistoryRequestSchema>;
  /** Shows only the changes whose author contains this text. */
  by?: string | undefined;
  /** Omits automatic changes, which have no network address. */
  onlyUsers?: boolean;
  /** Renders the actions for an entry, other than its undo. */
  renderActions?: (entry: AuditEntry) => ReactNode;
  /** The name of the chosen category of changes. */
  category: string | undefined;
};

// A page can have few matches or none. The table reads on by itself until it has enough rows, up to a limit.
const MIN_ROWS = 20;
const MAX_AUTOMATIC_PAGES = 10;

/** Lists control log entries newest first, each with its author, time and undo. Loads older entries on request. */
export function AuditLogTable({ label, filters, by = "", onlyUsers, renderActions, category }: Props) {
  const { data, error, hasNextPage, isFetching, isFetchingNextPage, fetchNextPage } = useInfiniteQuery(
    ResourceService.method.listHistory,
    { pageSize: 100, pageToken: "", ...filters, actor: by },
    {
      pageParamKey: "pageToken",
      getNextPageParam: (last) => last.nextPageToken || undefined,
      placeholderData: keepPreviousData,
    },
  );
  const entries = data?.pages.flatMap((one) => one.entries) ?? [];
  const rows = onlyUsers ? entries.filter(({ address }) => address) : entries;

  const isSearching =
    hasNextPage && !error && rows.length < MIN_ROWS && (data?.pages.length ?? 0) < MAX_AUTOMATIC_PAGES;
  useEffect(() => {
    if (data && isSearching && !isFetching) void fetchNextPage();
  }, [data, isSearching, isFetching, fetchNextPage]);

  const actions = (entry: AuditEntry) => (
    <span className={`${page.offer} ${css.actions}`}>
      {renderActions?.(entry)}
      <UndoButton entry={entry} />
    </span>
  );
  const columns = [...entryColumns, { name: "(Actions)", width: "1px", number: true, cell: actions }];
  const searched = describeFilters({ category, tenant: filters.tenant, author: by });
  const empty = `The ${hasNextPage ? "recent" : "retained"} history has no matching changes. ${searched}`;
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <Loading />;
  return (
    <>
      <SimpleTable
        label={label}
        columns={columns}
        rows={rows}
        id={({ revision }) => String(revision)}
        empty={isSearching ? "Searching…" : empty}
      />
      {hasNextPage && (
        <p className={css.older}>
          <Button disabled={isFetchingNextPage} onClick={() => void fetchNextPage()}>
            Show older changes
          </Button>
        </p>
      )}
    </>
  );
}

const entryColumns: readonly Column<AuditEntry>[] = [
  {
    name: "Time (UTC)",
    width: "168px",
    cell: ({ at }) => (
      <time className={css.when} dateTime={new Date(Number(at / 1_000_000n)).toISOString()}>
        {formatDate(at)}, {formatTime(at)}
      </time>
    ),
  },
  {
    name: "Changed by",
    width: "14%",
    cell: ({ principal, address }) => (
      <>
        {principal}
        {address && <small>{address}</small>}
      </>
    ),
  },
  {
    name: "Change",
    width: "auto",
    cell: (entry) => (
      <>
        <Sentences entry={entry} />
        <UndoNote entry={entry} />
      </>
    ),
  },
  {
    name: "Revision",
    width: "88px",
    number: true,
    cell: ({ revision }) => (
      <Link
        to="."
        search={(was) => ({ ...was, at: Number(revision) })}
        className={css.then}
        title="View the console at this revision"
      >
        {formatCount(revision)}
      </Link>
    ),
  },
];
