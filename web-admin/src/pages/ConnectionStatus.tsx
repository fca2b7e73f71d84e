import { Code, ConnectError } from "@connectrpc/connect";
import { useTransport } from "@connectrpc/connect-query";
import { useQueryClient } from "@tanstack/react-query";
import { useEffect, useState } from "react";
import { watchControlLog } from "../api/liveUpdates";
import { formatCount } from "../format/quantity";
import css from "./Shell.module.css";

const HEARTBEAT_TIMEOUT_MS = 5_000;

/** Watches the control log and shows its revision. Shows "Disconnected" if heartbeats stop, as data may be stale. */
export function ConnectionStatus() {
  const transport = useTransport();
  const queries = useQueryClient();
  const [revision, setRevision] = useState<bigint>();
  const [isDisconnected, setDisconnected] = useState(false);
  const [isForbidden, setForbidden] = useState(false);
  useEffect(() => {
    let stop = new AbortController();
    let late: ReturnType<typeof setTimeout>;
    let missed = false;
    const begin = async () => {
      stop = new AbortController();
      const { signal } = stop;
      while (!signal.aborted) {
        const onHeartbeat = (revision: bigint) => {
          setRevision(revision);
          setDisconnected(false);
          // While disconnected, the console missed changes and its requests failed, so refetch everything.
          if (missed) void queries.invalidateQueries();
          missed = false;
          clearTimeout(late);
          late = setTimeout(() => setDisconnected(true), HEARTBEAT_TIMEOUT_MS);
        };
        const ended = await watchControlLog(transport, queries, signal, onHeartbeat).catch((error: unknown) =>
          ConnectError.from(error),
        );
        // A user who may not watch the log is not disconnected. Pages then get no live updates.
        if (ended?.code === Code.PermissionDenied) return setForbidden(true);
        if (ended) setDisconnected(!signal.aborted);
        missed = true;
        await new Promise((done) => setTimeout(done, 2_000));
      }
    };
    // Hidden tabs stop watching, because over HTTP/1.1 all tabs share six connections.
    const onVisibilityChange = () => (document.hidden ? stop.abort() : void begin());
    onVisibilityChange();
    document.addEventListener("visibilitychange", onVisibilityChange);
    return () => {
      document.removeEventListener("visibilitychange", onVisibilityChange);
      clearTimeout(late);
      stop.abort();
    };
  }, [transport, queries]);
  if (isForbidden) return null;
  return (
    <span role="status" className={isDisconnected ? css.silent : undefined}>
      {isDisconnected ? (
        "Disconnected"
      ) : revision === undefined ? (
        "Connecting"
      ) : (
        <>
          Revision <b>{formatCount(revision)}</b>
        </>
      )}
    </span>
  );
}
