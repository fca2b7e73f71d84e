import { createClient } from "@connectrpc/connect";
import { useTransport } from "@connectrpc/connect-query";
import { useContext, useState } from "react";
import { LogService } from "takt-admin/gen/takt/admin/v1/log_pb";
import { formatCount } from "../../format/quantity";
import { formatDate } from "../../format/time";
import { DisabledReasonContext } from "../../ui/ActionButton";
import { Button } from "../../ui/controls";
import { ErrorMessage } from "../../ui/ErrorMessage";
import { saveAs } from "../../ui/save";

/** Downloads a backup of the whole control log, for use with `takt ctl log restore`. */
export function BackupButton() {
  const transport = useTransport();
  const [bytes, setBytes] = useState<number>();
  const [error, setError] = useState<unknown>();
  const why = useContext(DisabledReasonContext)("log:write");
  const load = async () => {
    const chunks: Uint8Array<ArrayBuffer>[] = [];
    setError(undefined);
    setBytes(0);
    try {
      for await (const { piece } of createClient(LogService, transport).backup({}, { timeoutMs: 0 })) {
        chunks.push(new Uint8Array(piece));
        setBytes((was = 0) => was + piece.length);
      }
      const day = formatDate(BigInt(Date.now()) * 1_000_000n).replaceAll(" ", "-");
      saveAs(`takt-${day}.backup`, "application/octet-stream", ...chunks);
    } catch (error) {
      setError(error);
    }
    setBytes(undefined);
  };
  return (
    <>
      {error !== undefined && <ErrorMessage error={error} />}
      <Button disabled={bytes !== undefined || why !== undefined} title={why} onClick={load}>
        {bytes === undefined ? "Download backup" : `${formatCount(Math.round(bytes / 1000))} kB`}
      </Button>
    </>
  );
}
