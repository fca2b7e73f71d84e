import type { DescMessage, DescMethodUnary, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import type { ConnectError } from "@connectrpc/connect";
import { callUnaryMethod, createConnectQueryKey, useTransport } from "@connectrpc/connect-query";
import { keepPreviousData, useInfiniteQuery } from "@tanstack/react-query";
import { useEffect, useMemo } from "react";

/**
 * All pages of a list. The rest comes while the first is read, and in one piece: drawing a list anew for each page costs more than
 * reading it. `more` says that it is not whole yet.
 */
export function useWhole<I extends DescMessage, O extends DescMessage>(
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
      const pages: MessageShape<O>[] = [];
      let pageToken = pageParam;
      do {
        // Every list of the API is asked and answered with these names; the type of this one does not know them.
        const page = await callUnaryMethod(
          transport,
          method,
          { pageSize: 1000, ...(request as object), pageToken } as never,
          { signal },
        );
        pages.push(page);
        pageToken = (page as unknown as { nextPageToken: string }).nextPageToken;
      } while (pageParam && pageToken);
      return { pages, pageToken };
    },
    getNextPageParam: ({ pageToken }) => pageToken || undefined,
    placeholderData: keepPreviousData,
  });
  useEffect(() => {
    if (data && hasNextPage && !isFetching && !error) void fetchNextPage();
  }, [data, hasNextPage, isFetching, error, fetchNextPage]);
  const pages = useMemo(() => data?.pages.flatMap((piece) => piece.pages), [data]);
  return { pages, more: hasNextPage, error: error as ConnectError | null };
}
