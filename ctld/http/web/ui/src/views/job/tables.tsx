// The tables of a job's page: tasks, components, incidents and steps.
import type { Schemas } from "../../api";
import { Card, Legend } from "../../components/layout";
import { JobLink, JobState, Meter, NodeLink, Time, type Tone } from "../../components/status";
import { Table } from "../../components/table";
import { formatCount, formatDuration, formatPercent, humanize, missing, pluralize } from "../../format";
import { secondsBetween } from "../../time";

function formatExit(code: number | undefined, signal: number | undefined): string {
  return signal ? `signal ${signal}` : String(code ?? missing);
}

/** Lists the tasks of an array or the components of a heterogeneous job. */
export function MembersTable({ label, jobs }: { label: string; jobs: Schemas["JobSummary"][] }) {
  return (
    <Table
      label={label}
      rows={jobs}
      rowKey={(j) => j.job_id}
      columns={[
        { header: "Job", cell: (j) => (j.pending_tasks ? `${j.id}_[${j.pending_tasks}]` : <JobLink id={j.id} />), layout: "truncate" },
        { header: "State", cell: (j) => <JobState state={j.state} /> },
        { header: "Nodes", cell: (j) => j.nodes ?? missing, layout: "truncate" },
        { header: "Run time", cell: (j) => (j.start_time ? formatDuration(j.elapsed_seconds) : missing), layout: "numeric" },
        { header: "GPU use", cell: (j) => formatPercent(j.gpu_utilization_percent), layout: "numeric" },
        { header: "Exit", cell: (j) => formatExit(j.exit_code, j.signal), layout: "numeric" },
      ]}
    />
  );
}

const taskTones: Record<string, Tone> = { PENDING: "warn", SUSPENDED: "warn", RUNNING: "accent", COMPLETED: "ok", CANCELLED: "neutral" };

export function ArrayCard({ id, array }: { id: string; array: Schemas["JobArray"] }) {
  const states = array.states.map((s) => ({ ...s, tone: taskTones[s.state] ?? "bad" })).reverse();
  const total = states.reduce((sum, s) => sum + s.count, 0);
  const listed = array.tasks.reduce((sum, task) => sum + (task.pending_task_count ?? 1), 0);
  return (
    <Card title={pluralize(total, "task")} actions={listed < total && <a class="small" href={`/jobs?array=${id}`}>List all tasks</a>} flush>
      <div class="array-progress">
        <Meter label="Tasks by state" total={total} parts={states.map((s) => [s.count, s.tone])} />
        <Legend items={states.map((s) => ({ label: humanize(s.state), color: `--${s.tone}-fill`, value: formatCount(s.count) }))} />
      </div>
      <MembersTable label="Tasks" jobs={array.tasks} />
    </Card>
  );
}

export function IncidentsCard({ incidents }: { incidents: Schemas["Incident"][] }) {
  return (
    <Card title="Incidents" flush>
      <Table
        label="Incidents"
        rows={incidents}
        rowKey={(i) => i.id}
        columns={[
          { header: "Incident", cell: (i) => <a href={`/incidents/${i.id}`}>{i.id}</a> },
          { header: "Time", cell: (i) => <Time at={i.fault_time} /> },
          { header: "Cause", cell: (i) => humanize(i.cause) },
          { header: "Node", cell: (i) => (i.node ? <NodeLink name={i.node} /> : missing) },
          { header: "Outcome", cell: (i) => humanize(i.outcome) },
          { header: "Time lost", cell: (i) => formatDuration(i.lost_seconds), layout: "numeric" },
        ]}
      />
    </Card>
  );
}

export function StepsCard({ job }: { job: Schemas["Job"] }) {
  const isPartial = job.step_count > job.steps.length;
  return (
    <Card title="Steps" actions={isPartial && <span class="small muted">The last {job.steps.length} of {formatCount(job.step_count)}</span>} flush>
      <Table
        label="Steps"
        rows={job.steps}
        rowKey={(s) => s.id}
        columns={[
          { header: "Step", cell: (s) => s.id },
          { header: "Name", cell: (s) => (s.container_image ? `${s.name} in ${s.container_image}` : s.name), layout: "truncate" },
          { header: "State", cell: (s) => <JobState state={s.state} /> },
          { header: "Nodes", cell: (s) => formatCount(s.node_count), layout: "numeric" },
          { header: "Tasks", cell: (s) => formatCount(s.task_count), layout: "numeric" },
          { header: "Run time", cell: (s) => (s.start_time ? formatDuration(secondsBetween(s.start_time, s.end_time ?? job.time)) : missing), layout: "numeric" },
          { header: "Exit", cell: (s) => (s.end_time ? formatExit(s.exit_code, s.signal) : missing), layout: "numeric" },
        ]}
      />
    </Card>
  );
}
