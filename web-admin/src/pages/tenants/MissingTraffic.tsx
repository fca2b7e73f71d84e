import type { ConnectError } from "@connectrpc/connect";

type Props = { nodes: readonly string[]; error: ConnectError | null; className?: string | undefined };

/** Says why figures for traffic are missing or too low. Renders nothing if they are complete. */
export function MissingTrafficNotice({ nodes, error, className }: Props) {
  if (!error && nodes.length === 0) return null;
  return (
    <p role="alert" className={className}>
      {error
        ? `Could not load traffic and costs: ${error.rawMessage}`
        : `Traffic and rejections may be too low, because ${nodes.join(", ")} did not respond.`}
    </p>
  );
}
