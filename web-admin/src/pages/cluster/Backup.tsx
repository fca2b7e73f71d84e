import { createClient } from "@connectrpc/connect";
import { useTransport } from "@connectrpc/connect-query";
import { useContext, useState } from "react";
import { LogService } from "takt-admin/gen/takt/admin/v1/log_pb";
import { count } from "../../format/quantity";
import { asDay } from "../../format/time";
import { Closed } from "../../ui/Act";
import { Button } from "../../ui/controls";
import { Refusal } from "../../ui/Refusal";
import { saveAs } from "../../ui/save";

/** Downloads a backup of the whole control log, for use with `takt ctl log restore`. */
export function Backup() {
  const transport = useTransport();
  const [bytes, say] = useState<number>();
  const [error, fail] = useState<unknown>();
  const why = useContext(Closed)();
  const load = async () => {
    const pieces: Uint8Array<ArrayBuffer>[] = [];
    fail(undefined);
    say(0);
    try {
      for await (const { piece } of createClient(LogService, transport).backup({}, { timeoutMs: 0 })) {
        pieces.push(new Uint8Array(piece));
        say((was = 0) => was + piece.length);
      }
      const day = asDay(BigInt(Date.now()) * 1_000_000n).replaceAll(" ", "-");
      saveAs(`takt-${day}.backup`, "application/octet-stream", ...pieces);
    } catch (error) {
      fail(error);
    }
    say(undefined);
  };
  return (
    <>
      {error !== undefined && <Refusal error={error} />}
      <Button disabled={bytes !== undefined || why !== undefined} title={why} onClick={load}>
        {bytes === undefined ? "Download backup" : `${count(Math.round(bytes / 1000))} kB`}
      </Button>
    </>
  );
}
