// The cards about jobs: the queue, the user's own jobs and the partitions.
import { CircleCheck } from "lucide-preact";
import { withParams, type Schemas } from "../../api";
import { Card } from "../../components/layout";
import { Empty } from "../../components/states";
import { Badge, JobLink, JobState, Meter } from "../../components/status";
import { Table, type Column } from "../../components/table";
import { formatCount, formatDuration, formatPercent, formatRelative, formatUpcoming, humanize, missing, pluralize } from "../../format";
import { useSession } from "../../session";

const maxReasons = 6;

export function Queue({ queue }: { queue: Schemas["QueueOverview"] }) {
  const shown = queue.reasons.slice(0, maxReasons);
  const others = queue.reasons.slice(maxReasons).reduce((sum, reason) => sum + reason.jobs, 0);
  return (
    <Card title="Why jobs are waiting" actions={others > 0 && <a class="small" href="/jobs?state=pending">{formatCount(others)} for other reasons</a>}>
      {shown.length === 0 && (
        <Empty icon={CircleCheck} tone="ok" title="No job is waiting">
          {queue.is_partial && "Other users' jobs are private on this cluster."}
        </Empty>
      )}
      <div class="overview-bars">
        {shown.map((reason) => (
          <a
            key={reason.reason}
            href={withParams("/jobs", { state: "pending", reason: reason.reason })}
            title={`${reason.reason}: the oldest was submitted ${formatRelative(reason.oldest_submit)}`}
          >
            <span>{reason.text}</span>
            <span class="small muted">{reason.gpus > 0 && pluralize(reason.gpus, "GPU")}</span>
            <b>{formatCount(reason.jobs)}</b>
            <Meter label={pluralize(reason.jobs, "job")} total={shown[0].jobs} parts={[[reason.jobs, "warn"]]} />
          </a>
        ))}
      </div>
    </Card>
  );
}

type Job = Schemas["JobSummary"];

const jobColumns: Column<Job>[] = [
  { header: "Job", cell: (job) => <JobLink id={job.id} /> },
  { header: "Name", layout: "wrap", cell: (job) => job.name },
  { header: "State", cell: (job) => <JobState state={job.state} /> },
  { header: "Size", cell: (job) => (job.gpus > 0 ? pluralize(job.gpus, "GPU") : pluralize(job.cpus, "CPU")) },
  { header: "Progress", layout: "wrap", cell: describeProgress },
];

function describeProgress(job: Job): string {
  if (job.state === "PENDING") {
    return job.planned_start_time ? `Planned to start ${formatUpcoming(job.planned_start_time)}` : (job.reason_text ?? missing);
  }
  const limit = job.time_limit_seconds ? ` of ${formatDuration(job.time_limit_seconds)}` : "";
  const utilization = job.gpu_utilization_percent === undefined ? "" : ` · GPUs at ${formatPercent(job.gpu_utilization_percent)}`;
  return formatDuration(job.elapsed_seconds) + limit + utilization;
}

export function OwnJobs({ own }: { own: Schemas["OwnJobs"] }) {
  const { user } = useSession();
  const summary = own.jobs.length > 0 ? `${formatCount(own.running)} running, ${formatCount(own.pending)} pending` : "Earlier jobs";
  return (
    <Card title="My jobs" flush actions={<a class="small" href={withParams("/jobs", { user })}>{summary}</a>}>
      {own.jobs.length > 0 ? (
        <Table label="My jobs" columns={jobColumns} rows={own.jobs} rowKey={(job) => job.job_id} />
      ) : (
        <Empty title="You have no running or pending jobs">
          <a href="/jobs/new">Submit a job</a>
        </Empty>
      )}
    </Card>
  );
}

type Partition = Schemas["PartitionOverview"];

export function Partitions({ partitions }: { partitions: Partition[] }) {
  const loadColumns: Column<Partition>[] = [
    { header: "Allocated", cell: (p) => p.load && <PartitionUse load={p.load} /> },
    { header: "Nodes", layout: "numeric", cell: (p) => p.load && <a href={withParams("/nodes", { partition: p.name })}>{formatCount(p.load.nodes)}</a> },
  ];
  const columns: Column<Partition>[] = [
    { header: "Partition", cell: (p) => <PartitionName partition={p} /> },
    ...(partitions[0].load ? loadColumns : []),
    { header: "Running", layout: "numeric", cell: (p) => <a href={withParams("/jobs", { partition: p.name, state: "running" })}>{formatCount(p.running)}</a> },
    { header: "Pending", layout: "numeric", cell: (p) => <a href={withParams("/jobs", { partition: p.name, state: "pending" })}>{formatCount(p.pending)}</a> },
  ];
  return (
    <Card title="Partitions" flush>
      <Table label="Partitions" columns={columns} rows={partitions} rowKey={(p) => p.name} />
    </Card>
  );
}

function PartitionName({ partition }: { partition: Partition }) {
  return (
    <>
      {partition.name} {partition.default && <span class="small muted">default </span>}
      {partition.state !== "UP" && <Badge tone="warn">{humanize(partition.state)}</Badge>}
    </>
  );
}

function PartitionUse({ load }: { load: Schemas["PartitionLoad"] }) {
  const hasGPUs = load.gpus > 0;
  const allocated = hasGPUs ? load.allocated_gpus : load.allocated_cpus;
  const total = hasGPUs ? load.gpus : load.cpus;
  const text = `${formatCount(allocated)} of ${pluralize(total, hasGPUs ? "GPU" : "CPU")}`;
  return (
    <div class="overview-use">
      <Meter label={text} total={total} parts={[[allocated, "accent"]]} />
      {text}
    </div>
  );
}
