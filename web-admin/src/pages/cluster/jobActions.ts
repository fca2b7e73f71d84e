import { type Job, JobState } from "takt-admin/gen/takt/admin/v1/jobs_pb";

const { POISONED, LEASED, WAITING } = JobState;

/** Returns whether a job is the purge that waits for a deleted tenant's grace period. A retry changes `since`. */
export const awaitsGracePeriod = ({ payload, batch, state, attempts, since, plannedAt }: Job) =>
  payload?.kind.case === "tenantPurge" &&
  batch === "grace-period" &&
  state === WAITING &&
  attempts === 0 &&
  since === plannedAt;

/** Returns whether the server accepts a retry, which needs a failed attempt. */
export const canRetry = ({ state, attempts }: Job) => state === POISONED || (state === WAITING && attempts > 0);

/** Returns whether the server accepts a cancellation. */
export const canCancel = (job: Job) => (job.state === WAITING || job.state === LEASED) && !awaitsGracePeriod(job);
