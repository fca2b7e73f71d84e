import { createClient } from "@connectrpc/connect";
import { useTransport } from "@connectrpc/connect-query";
import { useQuery } from "@tanstack/react-query";
import { type VolumeRow, VolumeService } from "takt-admin/gen/takt/admin/v1/volume_pb";
import { session } from "./session";

const MINUTE = 60_000;

/** The service, span name or attribute key whose bytes a remedy reduces. */
export type RemedyTarget = Pick<VolumeRow, "service" | "spanName" | "attribute">;

/** The server shows names from spans only if a token may read them, so these calls also send the token for traces. */
function callOptions(signal: AbortSignal) {
  const token = session.traceToken();
  const headers: Record<string, string> = token && token !== session.token() ? { "takt-trace-token": token } : {};
  return { signal, headers, timeoutMs: MINUTE };
}

/** Loads a tenant's volume of the last 31 days. Without `utcOffsetMinutes`, the summary's times are in UTC. */
export function useVolume(tenant: string, utcOffsetMinutes: number | undefined) {
  const client = createClient(VolumeService, useTransport());
  const request = { tenant, ...(utcOffsetMinutes !== undefined && { utcOffsetMinutes }) };
  return useQuery({
    queryKey: ["volume", request],
    queryFn: ({ signal }) => client.getVolume(request, callOptions(signal)),
    staleTime: MINUTE,
  });
}

/** Loads the remedies for a row. The server can read traces for them, so they are loaded once for each dialog. */
export function useRemedies(tenant: string, { service, spanName, attribute }: RemedyTarget) {
  const client = createClient(VolumeService, useTransport());
  const request = { tenant, service, spanName, attribute };
  return useQuery({
    queryKey: ["remedies", request],
    queryFn: ({ signal }) => client.listRemedies(request, callOptions(signal)),
    staleTime: "static",
    gcTime: 0,
    retry: false,
  });
}
