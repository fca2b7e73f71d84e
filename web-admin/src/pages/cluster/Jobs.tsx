import { Link } from "@tanstack/react-router";
import { useMemo } from "react";
import { type Job, JobService, JobState } from "takt-admin/gen/takt/admin/v1/jobs_pb";
import { useWhole } from "../../api/useWhole";
import { count, several } from "../../format/quantity";
import { capital } from "../../format/text";
import { asMoment } from "../../format/time";
import { jobs as route } from "../../routes";
import { Act } from "../../ui/Act";
import { Change } from "../../ui/Change";
import { Choice } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Plain } from "../../ui/Plain";
import { Prose } from "../../ui/Prose";
import { Refusal } from "../../ui/Refusal";
import { Sections } from "../../ui/Section";
import type { Column } from "../../ui/Table";
import css from "./cluster.module.css";
import { jobStates } from "./words";
import { work } from "./work";

const { POISONED, LEASED, WAITING, DONE, CANCELLED } = JobState;
const choices = [
  ["all", "All"],
  ["failed", "Failed"],
  ["open", "Open"],
  ["over", "Finished"],
] as const;
const wanted = { all: [], failed: [POISONED], open: [LEASED, WAITING], over: [DONE, CANCELLED] };

/** The list of background jobs. Abandoned jobs come first, because they need an operator. */
export function Jobs() {
  const { state = "all" } = route.useSearch();
  const navigate = route.useNavigate();
  const { pages, more, error } = useWhole(JobService.method.listJobs, { states: wanted[state] });
  const jobs = useMemo(() => pages?.flatMap((one) => one.jobs).sort(urgentFirst) ?? [], [pages]);
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Jobs</h1>
      </header>
      <div className={page.bar}>
        <Choice
          label="State"
          of={choices}
          value={state}
          onChoose={(next) => navigate({ search: next === "all" ? {} : { state: next } })}
        />
        <span className={page.faint} role="status">
          {pages && said(jobs.length, more)}
        </span>
      </div>
      {error && <Refusal error={error} />}
      {pages && (
        <Sections>
          <Plain
            label="Jobs"
            columns={columns}
            rows={jobs.slice(0, SHOWN)}
            id={({ job }) => job}
            empty={<b>{state === "failed" ? "No failed jobs." : "No jobs."}</b>}
          />
        </Sections>
      )}
    </div>
  );
}

// Maximum number of jobs shown. The urgent ones sort first, so the rest are rarely of interest.
const SHOWN = 500;
const said = (number: number, more: boolean) =>
  number > SHOWN ? `The first ${SHOWN} of ${count(number)}${more ? "+" : ""} jobs` : several(number, "job");
const order = [POISONED, LEASED, WAITING, DONE, CANCELLED];
const urgentFirst = (a: Job, b: Job) => order.indexOf(a.state) - order.indexOf(b.state) || Number(b.since - a.since);

const columns: readonly Column<Job>[] = [
  {
    name: "Job",
    width: "auto",
    cell: ({ payload, error }) => (
      <>
        {payload && work(payload)}
        {error && (
          <small>
            <Prose>{capital(error)}</Prose>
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
    cell: ({ state, since, total, done, worker, attempts, maxAttempts }) => (
      <>
        {jobStates[state]}
        {state === LEASED && (
          <small>
            {total > 0n && `${count(done)} of ${count(total)}, `}
            {worker}
          </small>
        )}
        <small>{asMoment(since)}</small>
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
        {(job.state === POISONED || job.state === WAITING) && (
          <Act form={(close) => <Retry job={job} onClose={close} />}>Retry</Act>
        )}
        {job.state !== DONE && job.state !== CANCELLED && (
          <Act form={(close) => <Cancel job={job} onClose={close} />}>Cancel</Act>
        )}
      </span>
    ),
  },
];

type Props = { job: Job; onClose: () => void };
type Failed = { job: Pick<Job, "job" | "tenant" | "error"> & { version?: bigint }; onClose: () => void };

export const Retry = ({ job: { job, tenant, error, version }, onClose }: Failed) => (
  <Change
    title={`Retry a job for ${tenant}`}
    warning={error && <Prose>{`The last attempt failed: ${error}`}</Prose>}
    method={JobService.method.retryJob}
    request={{ job }}
    ifMatch={version}
    action="Retry job"
    onClose={onClose}
  />
);

const Cancel = ({ job: { job, tenant, version }, onClose }: Props) => (
  <Change
    title={`Cancel a job for ${tenant}`}
    method={JobService.method.cancelJob}
    request={{ job }}
    ifMatch={version}
    action="Cancel job"
    onClose={onClose}
  />
);
