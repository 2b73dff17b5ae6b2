// The part of the schedule that has passed: choosing a range, and what went wrong in it.
import { withParams } from "../../api";
import { Card } from "../../components/layout";
import { Notice } from "../../components/states";
import { Badge, JobState, Time } from "../../components/status";
import { Table, type Column } from "../../components/table";
import { formatCount, formatDuration, formatTime, missing } from "../../format";
import { addSeconds, currentMinute, secondsBetween, type Timestamp } from "../../time";
import { eventLabels, type Plan, type PlanEvent, type PlanJob } from "./plan";
import { jobColumns } from "./tables";

type Range = { from: Timestamp; to: Timestamp };

/** Returns the range from 18:00 yesterday to 09:00 today, in the browser's time zone. */
function lastNight(): Range {
  const today = new Date();
  const at = (days: number, hour: number) => new Date(today.getFullYear(), today.getMonth(), today.getDate() + days, hour).toISOString();
  return { from: at(-1, 18), to: at(0, 9) };
}

function lastHours(hours: number): Range {
  const to = addSeconds(currentMinute(), 60);
  return { from: addSeconds(to, -3600 * hours), to };
}

/** Formats a time as the value of a datetime-local input. */
function localValue(time: Timestamp): string {
  return addSeconds(time, -60 * new Date(time).getTimezoneOffset()).slice(0, 16);
}

export function RangeChooser({ chosen, onChange }: { chosen?: Range; onChange(range: Range): void }) {
  const choose = (event: SubmitEvent) => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement);
    const timeOf = (name: string) => new Date(String(form.get(name))).toISOString();
    onChange({ from: timeOf("from"), to: timeOf("to") });
  };
  return (
    <div class="row">
      <button onClick={() => onChange(lastHours(1))}>Last hour</button>
      <button onClick={() => onChange(lastNight())}>Last night</button>
      <button onClick={() => onChange(lastHours(24))}>Last 24 hours</button>
      <button onClick={() => onChange(lastHours(7 * 24))}>Last 7 days</button>
      <form class="row" key={chosen && `${chosen.from} ${chosen.to}`} onSubmit={choose}>
        <input type="datetime-local" name="from" aria-label="From" required defaultValue={chosen && localValue(chosen.from)} />
        <input type="datetime-local" name="to" aria-label="To" required defaultValue={chosen && localValue(chosen.to)} />
        <button>Show range</button>
      </form>
    </div>
  );
}

export function PastNotices({ plan: { past } }: { plan: Plan }) {
  return (
    <>
      {past.error && <Notice tone="warn">The past is incomplete, because the history could not be read: {past.error}</Notice>}
      {past.read_through && <Notice tone="warn">This range has too many jobs. Those submitted after about {formatTime(past.read_through)} are missing; choose a later start to see them.</Notice>}
    </>
  );
}

const eventColumns: Column<PlanEvent>[] = [
  { header: "Began", cell: (e) => <Time at={e.start} /> },
  { header: "What", cell: (e) => <Badge tone={e.kind === "maintenance" || e.kind === "reservation" || e.kind === "drain" ? "warn" : "bad"}>{eventLabels[e.kind]}</Badge> },
  { header: "Job or reservation", cell: (e) => (e.incident ? <a href={`/incidents/${e.incident}`}>{e.name}</a> : e.name || missing) },
  { header: "Nodes", layout: "truncate", cell: (e) => e.nodes || missing },
  { header: "Duration", layout: "numeric", cell: (e) => formatDuration(secondsBetween(e.start, e.end)) },
  { header: "Details", layout: "wrap", cell: (e) => e.detail },
];

export function PastTables({ plan }: { plan: Plan }) {
  const { events, omitted_events, latest_failed, failed } = plan.past;
  const failureColumns: Column<PlanJob>[] = [
    { header: "Ended", cell: (job) => <Time at={job.end} /> },
    { header: "State", cell: (job) => <JobState state={job.outcome!} /> },
    ...jobColumns,
    { header: "Run time", layout: "numeric", cell: (job) => formatDuration(secondsBetween(job.start, job.end!)) },
  ];
  return (
    <>
      {events.length > 0 && (
        <Card flush title="Incidents and outages">
          <Table label="Incidents and outages" columns={eventColumns} rows={events} rowKey={(e) => [e.kind, e.incident, e.nodes, e.start].join()} />
          {omitted_events > 0 && <p class="gantt-footer small muted">{formatCount(omitted_events)} earlier ones are not shown. Choose a shorter range or fewer nodes.</p>}
        </Card>
      )}
      {failed > 0 && (
        <Card flush title="Failed jobs and attempts">
          <Table label="Failed jobs" columns={failureColumns} rows={latest_failed} rowKey={(job) => `${job.id}@${job.start}`} />
          {failed > latest_failed.length && (
            <p class="gantt-footer small muted">
              Showing {latest_failed.length} of {formatCount(failed)}. <a href={withParams("/jobs", { state: "failed", since: plan.from, until: plan.to })}>Search the failed jobs</a>
            </p>
          )}
        </Card>
      )}
    </>
  );
}
