import type { ResponseOf } from "../../api/types";

export type ReceiverSettings = ResponseOf<"/console/receivers.json">;

/** Where spans go, and the headers that they need. `tenant` and `token` are undefined if the server needs none. */
export type SnippetTarget = ReceiverSettings & {
  /** The console's own address. */
  console: { origin: string; hostname: string };
  tenant: string | undefined;
  token: string | undefined;
};

const address = ({ tls, console }: SnippetTarget, port: number) =>
  `${tls ? "https" : "http"}://${console.hostname}:${port}`;

/** Quotes a word for a shell if necessary. Tenant IDs can contain `!*'()`. */
const quote = (word: string) => (/^[\w.,:=%/-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/** Returns the environment variables for an OpenTelemetry SDK. */
export function sdkSnippet(target: SnippetTarget): string {
  const { tenant, token } = target;
  const headers = [token && `authorization=Bearer%20${token}`, tenant && `x-scope-orgid=${tenant}`].filter(Boolean);
  return [
    `export OTEL_EXPORTER_OTLP_ENDPOINT=${quote(address(target, target.httpPort))}`,
    "export OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf",
    ...(headers.length > 0 ? [`export OTEL_EXPORTER_OTLP_HEADERS=${quote(headers.join(","))}`] : []),
  ].join("\n");
}

/** Returns the exporter for an OpenTelemetry Collector. The quotes keep YAML from reading an ID as a number. */
export function collectorSnippet(target: SnippetTarget): string {
  const { tenant, token, tls } = target;
  const lines = [
    "exporters:",
    "  otlp_grpc/takt:",
    `    endpoint: ${address(target, target.grpcPort)}`,
    !tls && "    tls: { insecure: true }",
    (token || tenant) && "    headers:",
    token && `      authorization: "Bearer ${token}"`,
    tenant && `      x-scope-orgid: "${tenant}"`,
  ];
  return lines.filter(Boolean).join("\n");
}

/** Returns the command that sends the sample data. */
export function demoSnippet(target: SnippetTarget): string {
  const { console, httpPort, tenant, token } = target;
  const isDefault = console.origin === "http://127.0.0.1:3200" && httpPort === 4318;
  const variables = [
    ...(isDefault ? [] : [`API=${console.origin}`, `OTLP=${address(target, httpPort)}`]),
    ...(tenant ? [`TENANT=${tenant}`] : []),
    ...(token ? [`TOKEN=${token}`] : []),
  ];
  return ["make demo", ...variables.map(quote)].join(" ");
}
