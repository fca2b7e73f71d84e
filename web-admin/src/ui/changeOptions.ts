import type { MessageInitShape } from "@bufbuild/protobuf";
import type { ChangeSchema } from "takt-admin/gen/takt/admin/v1/common_pb";

type Change = MessageInitShape<typeof ChangeSchema>;

/** Adds the expected version to a change. Version 0 counts too: it is that of a setting that was never changed. */
export const changeOptions = (how: Change, ifMatch: bigint | undefined): Change =>
  ifMatch === undefined ? how : { ...how, ifMatch };
