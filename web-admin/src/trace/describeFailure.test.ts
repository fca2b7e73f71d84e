import { expect, test } from "vitest";
import { describeFailure, stackTraceOf } from "./describeFailure";

const attributes = (values: Record<string, string>) =>
  Object.entries(values).map(([key, stringValue]) => ({ key, value: { stringValue } }));

test("the last exception describes a failure, in one line", () => {
  const events = ["Retry", "KeyError"].map((type) => ({
    name: "exception",
    attributes: attributes({ "exception.type": type, "exception.message": "no rate\nfor CHF" }),
  }));
  expect(describeFailure({ spanId: "", events, status: { message: "failed" } })).toBe("KeyError: no rate");
});

test("without an exception, the status message or an HTTP error code describes it", () => {
  const withCode = (code: string) => ({ spanId: "", attributes: attributes({ "http.status_code": code }) });
  expect(describeFailure({ ...withCode("503"), status: { message: "overloaded" } })).toBe("overloaded");
  expect(describeFailure(withCode("503"))).toBe("HTTP 503");
  expect(describeFailure(withCode("200"))).toBe("");
});

test("of several exceptions, the last one has the span's stack trace", () => {
  const exceptions = ["Full", "Closed"].map((type) => ({
    name: "exception",
    attributes: attributes({ "exception.type": type, "exception.stacktrace": `${type} at save` }),
  }));
  expect(stackTraceOf({ spanId: "", events: [...exceptions, { name: "retry" }] })).toBe("Closed at save");
});
