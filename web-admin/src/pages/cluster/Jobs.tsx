import { Link } from "@tanstack/react-router";
import { useMemo } from "react";
import { type Job, JobService, JobState } from "takt-admin/gen/takt/admin/v1/jobs_pb";
import { useAllPages } from "../../api/useAllPages";
import { formatCount, pluralize } from "../../format/quantity";
import { capitalize } from "../../format/text";
import { formatDateTime } from "../../format/time";
import { jobs as route } from "../../routes";
import { ActionButton } from "../../ui/ActionButton";
import { ChangeForm } from "../../ui/ChangeForm";
import { SegmentedControl } from "../../ui/controls";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { SectionList } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { TextWithCode } from "../../ui/TextWithCode";
import css from "./cluster.module.css";
import { describeJob } from "./describeJob";
import { awaitsGracePeriod, canCancel, canRetry } from "./jobActions";
import { jobStateBadges } from "./labels";

const { POISONED, LEASED, WAITING, DONE, CANCELLED } = JobState;
const choices = [
  ["all", "All"],
  ["failed", "Failed"],
  ["open", "Open"],
  ["over", "Finished"],
] as const;
const statesByFilter = { all: [], failed: [POISONED], open: [LEASED, WAITING], over: [DONE, CANCELLED] };
const emptyMessages = { all: "No jobs.", failed: "No failed jobs.", open: "No open jobs.", over: "No finished jobs." };

/** The list of background jobs. Abandoned jobs come first, because they need an operator. */
export function JobsPage() {
  const { state = "all" } = route.useSearch();
  const navigate = route.useNavigate();
  const { pages, more, error } = useAllPages(JobService.method.listJobs, { states: statesByFilter[state] });
  const jobs = useMemo(() => pages?.flatMap((one) => one.jobs).sort(compareByUrgency) ?? [], [pages]);
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Jobs</h1>
      </header>
      <div className={page.bar}>
        <SegmentedControl
          label="State"
          of={choices}
          value={state}
          onChoose={(next) => navigate({ search: next === "all" ? {} : { state: next } })}
        />
        <span className={page.faint} role="status">
          {pages && formatJobCount(jobs.length, more)}
        </span>
      </div>
      {error ? <ErrorMessage error={error} /> : !pages && <Loading />}
      {pages && (
        <SectionList>
          <SimpleTable
            label="Jobs"
            columns={jobColumns}
            rows={jobs.slice(0, MAX_SHOWN)}
            id={({ job }) => job}
            empty={<b>{emptyMessages[state]}</b>}
          />
        </SectionList>
      )}
    </div>
  );
}

// Maximum number of jobs shown. The urgent ones sort first, so the rest are rarely of interest.
const MAX_SHOWN = 500;
const formatJobCount = (number: number, more: boolean) =>
  number > MAX_SHOWN
    ? `The first ${MAX_SHOWN} of ${formatCount(number)}${more ? "+" : ""} jobs`
    : pluralize(number, "job");
const order = [POISONED, LEASED, WAITING, DONE, CANCELLED];
const compareByUrgency = (a: Job, b: Job) =>
  order.indexOf(a.state) - order.indexOf(b.state) || Number(b.since - a.since);

export const jobColumns: readonly Column<Job>[] = [
  {
    name: "Job",
    width: "auto",
    cell: ({ kind, payload, result, error }) => (
      <>
        {payload && describeJob(payload)}
        {kind === "redaction" && result && <small>Result: {pluralize(result.traces, "trace")}</small>}
        {error && (
          <small>
            <TextWithCode>{capitalize(error)}</TextWithCode>
          </small>
        )}
      </>
    ),
  },
  {
    name: "Tenant",
    width: "20%",
    cell: ({ tenant }) => (
      <Link to="/tenants/$tenant" params={{ tenant }} className={css.link}>
        {tenant}
      </Link>
    ),
  },
  {
    name: "State",
    width: "24%",
    cell: ({ state, since, notBefore, total, done, worker, attempts, maxAttempts }) => (
      <>
        {jobStateBadges[state]}
        {state === LEASED && (
          <small>
            {total > 0n && `${formatCount(done)} of ${formatCount(total)}, `}
            {worker}
          </small>
        )}
        <small>
          {state === WAITING && notBefore > since ? `until ${formatDateTime(notBefore)}` : formatDateTime(since)}
        </small>
        {attempts > 1 && (
          <small>
            Attempt {attempts} of {maxAttempts}
          </small>
        )}
      </>
    ),
  },
  {
    name: "(Actions)",
    width: "1px",
    number: true,
    cell: (job) => (
      <span className={`${page.acts} ${job.state === POISONED ? "" : page.offer}`}>
        {canRetry(job) && (
          <ActionButton permission="job:write" form={(close) => <RetryJobForm job={job} onClose={close} />}>
            Retry
          </ActionButton>
        )}
        {awaitsGracePeriod(job) && (
          <Link to="/tenants/$tenant" params={{ tenant: job.tenant }} className={css.link}>
            Restore on the tenant's page
          </Link>
        )}
        {canCancel(job) && (
          <ActionButton permission="job:write" form={(close) => <CancelJobForm job={job} onClose={close} />}>
            Cancel
          </ActionButton>
        )}
      </span>
    ),
  },
];

type Props = { job: Job; onClose: () => void };
type RetryJobProps = { job: Pick<Job, "job" | "tenant" | "error"> & { version?: bigint }; onClose: () => void };

export const RetryJobForm = ({ job: { job, tenant, error, version }, onClose }: RetryJobProps) => (
  <ChangeForm
    title={`Retry a job for ${tenant}`}
    warning={error && <TextWithCode>{`The last attempt failed: ${error}`}</TextWithCode>}
    method={JobService.method.retryJob}
    request={{ job }}
    ifMatch={version}
    action="Retry job"
    onClose={onClose}
  />
);

const CancelJobForm = ({ job: { job, tenant, version }, onClose }: Props) => (
  <ChangeForm
    title={`Cancel a job for ${tenant}`}
    method={JobService.method.cancelJob}
    request={{ job }}
    ifMatch={version}
    action="Cancel job"
    onClose={onClose}
  />
);
