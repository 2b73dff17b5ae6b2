// The contents of the chart as tables, for the keyboard and for screen readers.
import { CalendarClock } from "lucide-preact";
import { withParams } from "../../api";
import { Card, Segmented } from "../../components/layout";
import { Empty } from "../../components/states";
import { Badge, JobLink, Time } from "../../components/status";
import { Table, type Column } from "../../components/table";
import { formatCount, formatDuration, formatRelative, missing } from "../../format";
import { useQuery } from "../../query";
import { useSession } from "../../session";
import { compareTimes, secondsBetween, type Timestamp } from "../../time";
import { DeleteReservation } from "./actions";
import { describeSize, type Plan, type PlanJob, type Reservation } from "./plan";

type Tab = "next" | "running" | "reservations";

const tabs: [Tab, string][] = [
  ["next", "Next to start"],
  ["running", "Next to end"],
  ["reservations", "Reservations"],
];
const maxRunningRows = 50;

export function PlanTables({ plan }: { plan: Plan }) {
  const [query, setQuery] = useQuery();
  const tab = tabs.find(([name]) => name === query.list)?.[0] ?? "next";
  const Content = { next: NextToStart, running: NextToEnd, reservations: Reservations }[tab];
  return (
    <Card flush title="Coming up" actions={<Segmented label="List" options={tabs} value={tab} onChange={(list) => setQuery({ list })} />}>
      <Content plan={plan} />
    </Card>
  );
}

function When({ at, now }: { at: Timestamp; now: Timestamp }) {
  return (
    <>
      <Time at={at} /> <span class="muted">{formatRelative(at, now)}</span>
    </>
  );
}

export const jobColumns: Column<PlanJob>[] = [
  { header: "Job", cell: (job) => <JobLink id={job.id!} /> },
  { header: "Name", layout: "wrap", cell: (job) => job.name },
  { header: "User", cell: (job) => job.user },
  { header: "Resources", layout: "truncate", cell: describeSize },
];

function NextToStart({ plan }: { plan: Plan }) {
  if (plan.next_to_start.length === 0) {
    return (
      <Empty icon={CalendarClock} title="No job has a planned start">
        {plan.unplanned > 0 ? "Pending jobs get none while they are held, depend on another job, or wait for a job without a time limit." : "Jobs that have to wait for these nodes appear here."}
      </Empty>
    );
  }
  const columns: Column<PlanJob>[] = [
    { header: "Planned start", cell: (job) => <When at={job.start} now={plan.now} /> },
    ...jobColumns,
    { header: "Time limit", layout: "numeric", cell: (job) => (job.end ? formatDuration(secondsBetween(job.start, job.end)) : "None") },
  ];
  return (
    <>
      <Table label="Next to start" columns={columns} rows={plan.next_to_start} rowKey={(job) => job.id!} />
      <Remainder shown={plan.next_to_start.length} total={plan.planned} state="pending" />
    </>
  );
}

function NextToEnd({ plan }: { plan: Plan }) {
  const running = plan.jobs.filter((job) => job.id && job.state !== "planned" && job.state !== "finished");
  const jobs = running.sort((a, b) => compareTimes(a.end, b.end)).slice(0, maxRunningRows);
  if (plan.running === 0) {
    return <Empty title="No job is running on these nodes" />;
  }
  const noEnd = (job: PlanJob) => <span class="muted">{job.state === "suspended" ? "Suspended" : "No time limit"}</span>;
  const columns: Column<PlanJob>[] = [
    { header: "Ends by", cell: (job) => (job.end ? <When at={job.end} now={plan.now} /> : noEnd(job)) },
    ...jobColumns,
    { header: "On these nodes since", layout: "numeric", cell: (job) => <Time at={job.start} /> },
  ];
  return (
    <>
      {jobs.length > 0 && <Table label="Running jobs with a bar in the chart" columns={columns} rows={jobs} rowKey={(job) => job.id!} />}
      <Remainder shown={jobs.length} total={plan.running} state="running" />
    </>
  );
}

function Remainder({ shown, total, state }: { shown: number; total: number; state: string }) {
  if (shown >= total) {
    return null;
  }
  return (
    <p class="gantt-footer small muted">
      Showing {formatCount(shown)} of {formatCount(total)}. <a href={withParams("/jobs", { state })}>See all {state} jobs</a>
    </p>
  );
}

function Reservations({ plan }: { plan: Plan }) {
  const { operator } = useSession();
  const visible = plan.reservations.filter((r) => r.name);
  if (visible.length === 0) {
    return <Empty icon={CalendarClock} title="No reservations to show" />;
  }
  const name = (r: Reservation) => (
    <>
      {r.name} {r.maintenance && <Badge tone="warn">Maintenance</Badge>} {r.recurs && <Badge tone="neutral">Recurs</Badge>}
    </>
  );
  const columns: Column<Reservation>[] = [
    { header: "Reservation", layout: "wrap", cell: name },
    { header: "Start", cell: (r) => <When at={r.periods[0].start} now={plan.now} /> },
    { header: "End", cell: (r) => <Time at={r.periods[0].end} /> },
    { header: "For", layout: "truncate", cell: (r) => [...(r.accounts ?? []), ...(r.users ?? [])].join(", ") || missing },
    { header: "Nodes", layout: "wrap", cell: (r) => <a href={withParams("/schedule", { nodes: r.nodes, list: "reservations" })}>{r.nodes}</a> },
  ];
  if (operator) {
    columns.push({ header: "Action", cell: (r) => <DeleteReservation name={r.name!} nodes={r.nodes} /> });
  }
  return <Table label="Reservations" columns={columns} rows={visible} rowKey={(r) => r.name!} />;
}
