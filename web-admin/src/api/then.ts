import { createContext, useContext } from "react";
import { date } from "../format/time";

/** The time of the past revision that pages show, in Unix nanoseconds. Undefined for the current state. */
export const Then = createContext<bigint | undefined>(undefined);

/** Returns the time of the revision that pages show, or the current time. */
export function useShownDate(): Date {
  const then = useContext(Then);
  return then === undefined ? new Date() : date(then);
}
