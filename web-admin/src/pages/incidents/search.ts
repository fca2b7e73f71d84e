import { integerParam, searchParser, textParam } from "../searchParams";
import { ALL_ENVIRONMENTS, readTracesSearch, type TracesSearch } from "../traces/range";

// `began` and `service` select an incident. Links in notifications have `start`, `end` and `at` instead.
const readSelection = searchParser({ began: integerParam, service: textParam, start: integerParam, end: integerParam });

// `minor` selects a minor change. The router passes it through as text, so it needs no reader in the entry chunk.
export type IncidentsSearch = TracesSearch & ReturnType<typeof readSelection> & { minor?: string | undefined };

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
