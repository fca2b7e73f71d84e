import { readTracesSearch, type TracesSearch } from "../traces/range";
import type { ReportStatus } from "../traces/useReport";

export type NamedCount = { name: string; count: number };
/** `type` or `message` can be empty. `message` has `?` in place of the words that vary. */
export type ErrorGroupKey = {
  service: string;
  namespace?: string | undefined;
  type: string;
  message: string;
  /** The functions of the application that threw the error, the innermost first. */
  frames?: string[] | undefined;
};
/** Failures of one kind that began in one service. Times are Unix seconds. */
export type ErrorGroupStats = ErrorGroupKey & {
  /** The types of the exceptions in which this cause was reported. */
  wrappers?: string[];
  count: number;
  isNew: boolean;
  firstSeen: number;
  lastSeen: number;
  /** The count in each step from the start of the report. */
  trend: number[];
  versions: NamedCount[];
  /** The names of the spans in which the failures began, with `{id}` in place of IDs. */
  operations: NamedCount[];
};

/** The response of `/api/errors`. */
export type ErrorReport = ReportStatus & {
  start: number;
  end: number;
  stepSeconds: number;
  omittedGroups?: number;
  groups: ErrorGroupStats[];
};

export const errorGroupId = ({ service, namespace = "", type, message, frames = [] }: ErrorGroupKey) =>
  JSON.stringify([service, namespace, type, message, frames]);

/** Separates the frames in the URL of a group's page. */
const FRAME_SEPARATOR = " < ";

export const errorGroupLink = ({ service, namespace, type, message, frames }: ErrorGroupKey, search: TracesSearch) => ({
  to: "/errors/$service" as const,
  params: { service },
  search: {
    ...readTracesSearch(search),
    namespace,
    type: type || undefined,
    message: message || undefined,
    frames: frames?.join(FRAME_SEPARATOR),
  },
});

/** Returns the group that a link names. */
export function findLinkedGroup(groups: readonly ErrorGroupStats[], key: ErrorGroupKey, frames: string | undefined) {
  const matches = groups.filter((group) => errorGroupId({ ...group, frames: [] }) === errorGroupId(key));
  return matches.find((group) => group.frames?.join(FRAME_SEPARATOR) === frames);
}
