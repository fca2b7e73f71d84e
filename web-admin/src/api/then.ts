import { createContext, useContext } from "react";
import { date } from "../format/time";

/** The moment that pages show, in Unix nanoseconds; absent: now. */
export const Then = createContext<bigint | undefined>(undefined);

/** The same as a date, be it now. */
export function useShownDate(): Date {
  const then = useContext(Then);
  return then === undefined ? new Date() : date(then);
}
