import { type DescFile, fromBinary } from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { OutcomeSchema } from "takt-admin/gen/takt/admin/v1/common_pb";
import { expect, test } from "vitest";

const withImports = (file: DescFile): string[] => [file.name, ...file.dependencies.flatMap(withImports)];

test("the outcome of a change needs no schema of a resource", () => {
  expect(withImports(OutcomeSchema.file)).toEqual(["takt/admin/v1/common", "takt/control/log/v1/log"]);
});

test("an outcome that contains events is decoded", () => {
  const event = new BinaryWriter().tag(1, WireType.LengthDelimited).string("content").finish();
  const response = new BinaryWriter();
  response.tag(OutcomeSchema.field.events.number, WireType.LengthDelimited).bytes(event);
  response.tag(OutcomeSchema.field.sentences.number, WireType.LengthDelimited).string("Created tenant shop.");
  const outcome = fromBinary(OutcomeSchema, response.finish());
  expect(outcome.events).toHaveLength(1);
  expect(outcome.sentences).toEqual(["Created tenant shop."]);
});
