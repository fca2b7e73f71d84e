import { create } from "@bufbuild/protobuf";
import { JobSchema, JobState } from "takt-admin/gen/takt/admin/v1/jobs_pb";
import { expect, test } from "vitest";
import { canCancel, canRetry } from "./jobActions";

const { POISONED, LEASED, WAITING, DONE } = JobState;

test.each([
  { state: WAITING, attempts: 0, batch: "grace-period", retry: false, cancel: false },
  { state: WAITING, attempts: 1, batch: "grace-period", retry: true, cancel: true },
  { state: WAITING, attempts: 0, batch: "", retry: false, cancel: true },
  { state: LEASED, attempts: 1, batch: "", retry: false, cancel: true },
  { state: POISONED, attempts: 5, batch: "", retry: true, cancel: false },
  { state: DONE, attempts: 1, batch: "", retry: false, cancel: false },
])("a job offers only the actions that the server accepts: %o", ({ retry, cancel, ...fields }) => {
  const job = create(JobSchema, { ...fields, payload: { kind: { case: "tenantPurge", value: {} } } });
  expect([canRetry(job), canCancel(job)]).toEqual([retry, cancel]);
});
