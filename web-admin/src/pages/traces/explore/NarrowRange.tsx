import { several } from "../../../format/quantity";
import { Button } from "../../../ui/controls";
import css from "../Search.module.css";
import { exceededLimit, lastPart } from "./rangeLimit";
import type { Scope } from "./scope";

function inWords(seconds: number): string {
  if (seconds % 3600 === 0) return several(seconds / 3600, "hour");
  return seconds % 60 === 0 ? several(seconds / 60, "minute") : several(seconds, "second");
}

type Props = { scope: Scope; error: unknown; subject?: string };

/** Offers the longest allowed time range, if `error` says that the page's range is too long. */
export function NarrowRange({ scope, error, subject = "Charts, filter counts and explanations" }: Props) {
  const limit = exceededLimit(error);
  if (!limit) return null;
  return (
    <p className={css.narrow}>
      <span role="status">
        {subject} cover at most {inWords(limit)}.
      </span>
      <Button onClick={() => scope.onRange(lastPart(scope.range, limit))}>Narrow to the last {inWords(limit)}</Button>
    </p>
  );
}
