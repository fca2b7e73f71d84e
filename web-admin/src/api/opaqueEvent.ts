// vite.config.ts substitutes this module for the SDK's `takt/control/log/v1/log_pb`.
//
// Responses to changes contain control log events. The real `Event` schema imports the schema of every resource, so every
// page would download them all. The console shows the server's description of each event instead. It therefore declares
// `Event` without fields, and the decoder treats an event's content as unknown fields.

import { create, createFileRegistry } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema } from "@bufbuild/protobuf/wkt";

const file = create(FileDescriptorProtoSchema, {
  name: "takt/control/log/v1/log.proto",
  package: "takt.control.log.v1",
  syntax: "proto3",
  messageType: [{ name: "Event" }],
});

export const file_takt_control_log_v1_log = createFileRegistry(file, () => undefined).getFile(file.name);
