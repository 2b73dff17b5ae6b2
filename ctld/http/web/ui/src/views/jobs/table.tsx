// The table of the Jobs view. Most cells have a main line and a line of detail.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Schemas } from "../../api";
import { Badge, JobLink, JobState, Meter, Time } from "../../components/status";
import { Table, type Column } from "../../components/table";
import { formatBytes, formatDuration, formatPercent, formatTime, missing, pluralize } from "../../format";
import { currentTime, secondsBetween, type Timestamp } from "../../time";
import { ArrayTasks, ArrayToggle, countTasks, Rerun, TaskCounts } from "./array";
import type { ChangeQuery } from "./filters";

type Job = Schemas["JobSummary"];

export function JobTable({ jobs, sort, onChange }: { jobs: Job[]; sort?: string; onChange: ChangeQuery }) {
  const [expanded, setExpanded] = useState<string>();
  const toggle = (job: Job) => setExpanded(expanded === job.id ? undefined : job.id);
  const filterBy = (name: string, value: string) =>
    value && (
      <button class="job-filter-by" title={`Show only the ${name} ${value}`} onClick={() => onChange({ [name]: value })}>
        {value}
      </button>
    );
  const columns: Column<Job>[] = [
    { header: "ID", sortKey: "id", cell: (job) => <ID job={job} isExpanded={expanded === job.id} onToggle={() => toggle(job)} /> },
    { header: "Name", sortKey: "name", cell: (job) => <Lines main={<Name job={job} />} detail={filterBy("partition", job.partition.split(",")[0])} /> },
    { header: "State", cell: (job) => <State job={job} /> },
    { header: "Details", cell: (job) => <Details job={job} /> },
    { header: "User", sortKey: "user", cell: (job) => <Lines main={filterBy("user", job.user)} detail={filterBy("account", job.account)} /> },
    { header: "Resources", cell: (job) => <Resources job={job} /> },
    { header: "Run time", sortKey: "elapsed", cell: (job) => <RunTime job={job} /> },
    { header: "GPU use", sortKey: "idle", layout: "numeric", cell: (job) => <GPUUse job={job} /> },
    { header: "Submitted", sortKey: "submit", layout: "numeric", cell: (job) => <Time at={job.submit_time} relative /> },
  ];
  // A column cycles through descending, ascending and the default order.
  const changeSort = (next: string) => onChange({ sort: next === `-${sort}` ? undefined : next });
  return (
    <div class="job-table">
      <Table label="Jobs" columns={columns} rows={jobs} rowKey={(job) => `${job.tasks ? job.id : job.job_id}@${job.submit_time}`} sort={sort} onSort={changeSort}
        below={(job) => job.tasks && job.id === expanded && <ArrayTasks id={job.id} />} />
    </div>
  );
}

function Lines({ main, detail }: { main: ComponentChildren; detail?: ComponentChildren }) {
  return (
    <div class="job-lines">
      <div>{main}</div>
      {detail && <div class="small muted">{detail}</div>}
    </div>
  );
}

function ID({ job, isExpanded, onToggle }: { job: Job; isExpanded: boolean; onToggle(): void }) {
  if (job.tasks) {
    return <Lines main={<JobLink id={job.id} />} detail={<ArrayToggle counts={job.tasks} isExpanded={isExpanded} onToggle={onToggle} />} />;
  }
  const tasks = job.pending_task_count && <span title={`Array indexes ${job.pending_tasks}`}>{pluralize(job.pending_task_count, "task")}</span>;
  return <Lines main={<JobLink id={job.id} />} detail={tasks} />;
}

function Name({ job }: { job: Job }) {
  return (
    <a class="job-name" href={`/jobs/${encodeURIComponent(job.id)}`} title={job.name}>
      {job.name || "Unnamed"}
    </a>
  );
}

function State({ job }: { job: Job }) {
  // An array's state is that of one task, which in the list of completed jobs is a completed one.
  if (job.tasks && job.end_time) {
    const { running, pending, completed, failed } = job.tasks;
    if (running + pending > 0) {
      return <JobState state={running > 0 ? "RUNNING" : "PENDING"} />;
    }
    if (completed > 0 && failed > 0) {
      return <Badge tone="bad">Partly failed</Badge>;
    }
  }
  return job.held && job.state === "PENDING" ? <Badge tone="neutral">Held</Badge> : <JobState state={job.state} />;
}

/** Says why a job waits, where it runs, or how it ended. */
function Details({ job }: { job: Job }) {
  if (job.tasks && job.tasks.pending < countTasks(job.tasks)) {
    const detail = describeIdle(job) || (job.rerun && <Rerun rerun={job.rerun} isArray />) || (job.state === "PENDING" && job.reason_text);
    return <Lines main={<TaskCounts counts={job.tasks} />} detail={detail} />;
  }
  if (job.state === "PENDING") {
    const reason = job.reason_text ?? "Waiting for the scheduler";
    const start = job.planned_start_time && <span title={formatTime(job.planned_start_time)}>Planned to start {describeWait(job.planned_start_time)}</span>;
    return <Lines main={<span class="job-reason" title={job.reason}>{reason}</span>} detail={start} />;
  }
  const nodes = <span title={job.nodes}>{job.nodes}</span>;
  if (!job.end_time) {
    const notes = [describeIdle(job), job.restarts > 0 && pluralize(job.restarts, "restart")].filter(Boolean);
    return <Lines main={nodes} detail={notes.length > 0 && <span class="job-reason">{notes.join(" · ")}</span>} />;
  }
  const ended = (
    <>
      Ended <Time at={job.end_time} relative />
      {job.rerun && <Rerun rerun={job.rerun} isArray={false} />}
    </>
  );
  return <Lines main={describeEnd(job) ?? nodes} detail={ended} />;
}

function describeIdle({ idle_gpus: count, idle_seconds: seconds }: Job): string | undefined {
  return count && seconds ? `${pluralize(count, "GPU")} idle for ${formatDuration(seconds - (seconds % 60))}` : undefined;
}

function describeWait(start: Timestamp): string {
  const minutes = Math.round(secondsBetween(currentTime(), start) / 60);
  return minutes < 1 ? "shortly" : `in ${formatDuration(minutes * 60)}`;
}

function describeEnd(job: Job): string | undefined {
  return job.cause === "completed" ? undefined : job.reason_text;
}

function Resources({ job }: { job: Job }) {
  const cpus = pluralize(job.cpus, "CPU");
  const main = [job.gpus > 0 ? pluralize(job.gpus, "GPU") : cpus, job.node_count > 1 && pluralize(job.node_count, "node")];
  const detail = [job.gpus > 0 && cpus, job.memory_bytes > 0 && formatBytes(job.memory_bytes)];
  return <Lines main={main.filter(Boolean).join(" · ")} detail={detail.filter(Boolean).join(" · ")} />;
}

/** The share of its time limit from which a running job is marked as about to time out. */
const nearLimit = 0.9;

function RunTime({ job }: { job: Job }) {
  const limit = job.time_limit_seconds;
  if (!job.start_time) {
    return <span class="muted">{limit && !job.end_time ? `up to ${formatDuration(limit)}` : missing}</span>;
  }
  const elapsed = job.elapsed_seconds < 1 ? "<1s" : formatDuration(job.elapsed_seconds);
  if (job.end_time || !limit) {
    return <>{elapsed}</>;
  }
  const tone = job.elapsed_seconds > nearLimit * limit ? "warn" : "accent";
  return (
    <div class="job-progress">
      <div>
        {elapsed} <span class="muted">of {formatDuration(limit)}</span>
      </div>
      <Meter label={`${formatPercent((100 * job.elapsed_seconds) / limit)} of the time limit`} total={limit} parts={[[job.elapsed_seconds, tone]]} />
    </div>
  );
}

function GPUUse({ job }: { job: Job }) {
  const percent = job.gpu_utilization_percent;
  if (percent === undefined) {
    return <span class="muted">{missing}</span>;
  }
  return <Lines main={formatPercent(percent)} detail={job.idle_gpus && <Badge tone="warn">{job.idle_gpus} idle</Badge>} />;
}
