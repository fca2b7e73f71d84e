import type { DescMessage, DescMethodUnary, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import type { ConnectError, Transport } from "@connectrpc/connect";
import { callUnaryMethod, createConnectQueryKey, useTransport } from "@connectrpc/connect-query";
import { keepPreviousData, useInfiniteQuery } from "@tanstack/react-query";
import { useEffect, useMemo } from "react";

type PageOptions = { pageToken?: string; maxPages?: number; signal?: AbortSignal };

/** Reads the pages of a list from `pageToken` on. */
export async function readPages<I extends DescMessage, O extends DescMessage>(
  transport: Transport,
  method: DescMethodUnary<I, O>,
  request: MessageInitShape<I>,
  { pageToken = "", maxPages = Number.POSITIVE_INFINITY, signal }: PageOptions = {},
) {
  // Every list method has the paging fields, but the generic type does not declare them.
  const pages: (MessageShape<O> & { nextPageToken: string })[] = [];
  do {
    const input = { pageSize: 1000, ...(request as object), pageToken } as never;
    const page = (await callUnaryMethod(transport, method, input, signal && { signal })) as (typeof pages)[number];
    pages.push(page);
    pageToken = page.nextPageToken;
  } while (pageToken && pages.length < maxPages);
  return pages;
}

/**
 * Loads all pages of a list. Returns the first page immediately and all others in one update, because rendering after
 * each page is slower than fetching it. `more` is true until the list is complete.
 */
export function useAllPages<I extends DescMessage, O extends DescMessage>(
  method: DescMethodUnary<I, O>,
  request: MessageInitShape<I>,
  enabled = true,
) {
  const transport = useTransport();
  const { data, hasNextPage, isFetching, fetchNextPage, error } = useInfiniteQuery({
    enabled,
    queryKey: createConnectQueryKey({
      schema: method,
      transport,
      input: request,
      cardinality: "infinite",
    }) as unknown[],
    initialPageParam: "",
    queryFn: async ({ pageParam, signal }) => {
      const range = pageParam ? { pageToken: pageParam } : { maxPages: 1 };
      const pages = await readPages(transport, method, request, { ...range, signal });
      return { pages, pageToken: pages.at(-1)?.nextPageToken };
    },
    getNextPageParam: ({ pageToken }) => pageToken || undefined,
    placeholderData: keepPreviousData,
  });
  useEffect(() => {
    if (data && hasNextPage && !isFetching && !error) void fetchNextPage();
  }, [data, hasNextPage, isFetching, error, fetchNextPage]);
  const pages = useMemo(() => data?.pages.flatMap((batch) => batch.pages), [data]);
  return { pages, more: hasNextPage, error: error as ConnectError | null };
}
