import { useQuery } from "@tanstack/react-query";
import { canReadTraces } from "../../api/queryApi";
import { pluralize } from "../../format/quantity";
import { IconButton } from "../../ui/controls";
import { copyToClipboard } from "../../ui/copy";
import css from "./ExporterSnippets.module.css";
import { collectorSnippet, demoSnippet, type ReceiverSettings, sdkSnippet } from "./snippets";

const POLL_MS = 2_000;

/** Returns whether sending spans needs a token. One setting, `auth`, decides this for sending and for reading. */
export const useRequiresToken = () =>
  useQuery({ queryKey: ["requires-token"], queryFn: async () => !(await canReadTraces(null)) }).data;

const DEMO = ["Sample data", "Open another terminal and run this in the Takt source directory.", demoSnippet] as const;
const EXPORTERS = [
  ["An application with an OpenTelemetry SDK", "Set these environment variables for the application.", sdkSnippet],
  [
    "An OpenTelemetry Collector",
    "Add this exporter to the Collector's configuration and to its traces pipeline.",
    collectorSnippet,
  ],
] as const;

type Props = { tenant: string | undefined; token: string | undefined; withDemo?: boolean };

/** Shows the settings that send spans to this server, each with a button to copy it. */
export function ExporterSnippets({ tenant, token, withDemo }: Props) {
  const { data } = useQuery({
    queryKey: ["receivers"],
    queryFn: async () => (await (await fetch("/console/receivers.json")).json()) as ReceiverSettings,
    staleTime: Number.POSITIVE_INFINITY,
  });
  if (!data) return null;

  return (withDemo ? [DEMO, ...EXPORTERS] : EXPORTERS).map(([name, instruction, write]) => {
    const text = write({ ...data, console: location, tenant, token });
    return (
      <section key={name} className={css.snippet} aria-label={name}>
        <h2>{name}</h2>
        <p>{instruction}</p>
        <pre>
          <code>{text}</code>
          <IconButton label={`Copy: ${name}`} icon="copy" onClick={() => copyToClipboard(text)} />
        </pre>
      </section>
    );
  });
}

/** The OpenAPI document has no schema for this response. */
type MisdirectedRequest = {
  protocol: string;
  sentTo: string;
  secondsAgo: number;
  /** Null if this process has no receiver for the protocol. */
  receiver: { scheme: string; port: number; path: string } | null;
};

/** Lists recent spans that the server rejected because they arrived at a wrong path or port. */
export function MisdirectedSpansNotice() {
  const { data: mistakes = [] } = useQuery({
    queryKey: ["misdirected"],
    queryFn: async () => (await (await fetch("/console/misdirected.json")).json()) as MisdirectedRequest[],
    refetchInterval: POLL_MS,
  });
  if (mistakes.length === 0) return null;
  return (
    <section className={css.misdirected}>
      <h2>Spans were sent to a wrong address</h2>
      {mistakes.map(({ protocol, sentTo, secondsAgo, receiver }) => (
        <p key={`${protocol} ${sentTo}`}>
          Takt rejected {protocol} spans that arrived at {sentTo} {pluralize(secondsAgo, "second")} ago.{" "}
          {receiver ? (
            <>
              Send them to <code>{`${receiver.scheme}://${location.hostname}:${receiver.port}${receiver.path}`}</code>.
            </>
          ) : (
            "This Takt process has no receiver for them."
          )}
        </p>
      ))}
    </section>
  );
}
