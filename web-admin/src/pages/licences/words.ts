import { LicenceState } from "../../api/gen/takt/admin/v1/licences_pb";
import { LicenceStanding } from "../../api/gen/takt/control/log/v1/licences_pb";

/** What all licences together come to. */
export const states: Record<LicenceState, string> = {
  [LicenceState.UNSPECIFIED]: "Nothing is known of licences.",
  [LicenceState.UNLICENSED]: "There is no licence, and nothing is restricted.",
  [LicenceState.VALID]: "A licence is valid.",
  [LicenceState.EXPIRING]: "The best licence ends within 30 days. Add the next one before.",
  [LicenceState.GRACE]: "The best licence is over, and everything still works. Add the next one.",
  [LicenceState.DEGRADED]: "All licences are over: no new tenants or policies. Ingest and queries go on.",
};

/** How one licence stands, with a colour where somebody should look. */
export const standings: Record<LicenceStanding, readonly [text: string, tone?: "warn" | "bad"]> = {
  [LicenceStanding.UNSPECIFIED]: ["Unknown"],
  [LicenceStanding.PENDING]: ["Has not begun"],
  [LicenceStanding.VALID]: ["Valid"],
  [LicenceStanding.EXPIRING_30]: ["Ends within 30 days", "warn"],
  [LicenceStanding.EXPIRING_14]: ["Ends within 14 days", "warn"],
  [LicenceStanding.EXPIRING_7]: ["Ends within 7 days", "warn"],
  [LicenceStanding.EXPIRING_1]: ["Ends within a day", "bad"],
  [LicenceStanding.GRACE]: ["Over, still counts", "bad"],
  [LicenceStanding.DEGRADED]: ["Over", "bad"],
  [LicenceStanding.REVOKED]: ["Revoked", "bad"],
};
