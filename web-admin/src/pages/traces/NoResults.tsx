import type { ReactNode } from "react";
import { useTimeZone } from "../../ui/useTimeZone";
import { describeSearched, type SearchedData } from "./searchedData";

type Props = {
  /** The statement that nothing was found. */
  title: string;
  searched: SearchedData;
  /** Whether the result is one section of a page, whose title needs no emphasis. */
  isMinor?: boolean;
  /** The next steps. */
  children?: ReactNode;
};

/** The text of every empty result of a query for spans. It says what was searched, because other data may still match. */
export function NoResults({ title, searched, isMinor, children }: Props) {
  const zone = useTimeZone();
  return (
    <>
      {isMinor ? title : <b>{title}</b>} {describeSearched(searched, zone)} {children}
    </>
  );
}

/** The empty result of the most common kind. */
export const NoSpansMatch = ({ searched }: Pick<Props, "searched">) => (
  <NoResults title="No spans match." searched={searched}>
    Widen the time range or remove a filter.
  </NoResults>
);
