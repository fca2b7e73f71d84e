import type { Schemas } from "../../api/types";
import { readTracesSearch, type TracesSearch } from "../traces/range";

export type NamedCount = Schemas["NamedCount"];
/** `type` or `message` can be empty. `message` has `?` in place of the words that vary. */
export type ErrorGroupKey = {
  service: string;
  namespace?: string | undefined;
  type: string;
  message: string;
  /** The functions of the application that threw the error, the innermost first. */
  frames?: string[] | undefined;
};
export type ErrorGroupStats = Schemas["ErrorGroup"];

export type ErrorReport = Schemas["ErrorReport"];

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
