import { integerParam, searchParser, textParam } from "../searchParams";
import { ALL_ENVIRONMENTS, readTracesSearch, type TracesSearch } from "../traces/range";

// `began` and `service` select an incident without a record. Its links in notifications have
// `start`, `end` and `at` instead.
const readSelection = searchParser({ began: integerParam, service: textParam, start: integerParam, end: integerParam });

// `id` selects a record, and `minor` a minor change. The router passes them through as text, so they need no reader in
// the entry chunk.
type TextSelection = { id?: string | undefined; minor?: string | undefined };

export type IncidentsSearch = TracesSearch & ReturnType<typeof readSelection> & TextSelection;

export const readIncidentsSearch = (search: Record<string, unknown>): IncidentsSearch => ({
  ...readTracesSearch(search),
  ...readSelection(search),
});

/**
 * Translates the parameters of a notification's link. Its `at` must not stay in the URL, because all other pages read
 * that as a revision. A notification covers all environments.
 */
export const fromNotificationSearch = ({ start, end, at, ...rest }: IncidentsSearch & { at?: number | undefined }) => ({
  ...rest,
  ...readTracesSearch({ ...rest, from: start, to: end }),
  environment: rest.environment ?? ALL_ENVIRONMENTS,
  began: at,
  at: undefined,
});
