import { Server, ZoomOut } from "lucide-preact";
import { useMemo } from "preact/hooks";
import { useResource, withParams } from "../../api";
import { Card, Legend, Page, Segmented } from "../../components/layout";
import { Empty, Load } from "../../components/states";
import { formatCount, formatTime, pluralize } from "../../format";
import { useQuery } from "../../query";
import { useSession } from "../../session";
import { currentTime, parseTime, secondsBetween } from "../../time";
import { PlanMaintenance } from "./actions";
import { Gantt } from "./gantt";
import { PastNotices, PastTables, RangeChooser } from "./past";
import { hasLoad, newColoring, type ColorBy, type Plan } from "./plan";
import { PlanTables } from "./tables";
import "./schedule.css";

const ranges: [seconds: string, text: string][] = [
  ["900", "15m"],
  ["3600", "1h"],
  ["21600", "6h"],
  ["43200", "12h"],
  ["86400", "24h"],
  ["259200", "3d"],
  ["604800", "7d"],
];
const colorings: [ColorBy, string][] = [
  ["team", "Team"],
  ["user", "User"],
  ["state", "State"],
];

export function ScheduleView() {
  const [query, setQuery] = useQuery();
  const { partition, nodes, range } = query;
  const { operator } = useSession();
  const [from, to] = [query.from, query.to].map(parseTime);
  const chosen = from && to ? { from, to } : undefined;
  const isOver = chosen !== undefined && chosen.to < currentTime();
  const resource = useResource<Plan>(withParams("/ui/plan", { partition, nodes, ...(chosen ?? { horizon_seconds: range }) }), { refresh: isOver ? "never" : "live" });
  const plan = resource.data;
  const partitions = [...new Set([...(plan?.partitions ?? []), ...(partition ? [partition] : [])])];
  const actions = (
    <>
      {(partitions.length > 1 || partition) && (
        <select aria-label="Partition" value={partition ?? ""} onChange={(event) => setQuery({ partition: event.currentTarget.value, nodes: undefined })}>
          <option value="">All partitions</option>
          {partitions.map((name) => (
            <option value={name}>{name}</option>
          ))}
        </select>
      )}
      <Segmented label="Time ahead" options={ranges} value={range ?? String(plan?.horizon_seconds)} onChange={(value) => setQuery({ range: value, from: undefined, to: undefined })} />
      {operator && <PlanMaintenance nodes={nodes} />}
    </>
  );
  return (
    <Page title="Schedule" subtitle={plan && summarize(plan)} actions={actions}>
      <RangeChooser chosen={chosen} onChange={(next) => setQuery({ ...next, range: undefined })} />
      <Load resource={resource}>
        {(data) => (
          <>
            <PastNotices plan={data} />
            <ChartCard plan={data} />
            {(!chosen || secondsBetween(data.now, data.to) > 60) && <PlanTables plan={data} />}
            <PastTables plan={data} />
          </>
        )}
      </Load>
    </Page>
  );
}

function summarize({ from, to, horizon_seconds, running, planned, unplanned, past }: Plan): string {
  if (horizon_seconds === 0) {
    return `${formatTime(from)} to ${formatTime(to)} · ${pluralize(past.finished, "finished job")}, ${formatCount(past.failed)} failed`;
  }
  const parts = [`${pluralize(running, "job")} running`, `${formatCount(planned)} planned`];
  if (unplanned > 0) {
    parts.push(`${formatCount(unplanned)} pending without a planned start`);
  }
  return parts.join(" · ");
}

function ChartCard({ plan }: { plan: Plan }) {
  const [query, setQuery] = useQuery();
  const hasTeams = plan.jobs.some((job) => job.account);
  const colorBy = colorings.find(([name]) => name === query.color)?.[0] ?? (hasTeams ? "team" : "user");
  const coloring = useMemo(() => newColoring(plan.jobs, colorBy), [plan, colorBy]);
  const zoomHref = (nodes?: string) => withParams("/schedule", { ...query, nodes });
  const nodeCount = plan.rows.reduce((sum, row) => sum + row.node_count, 0);
  const isGrouped = nodeCount > plan.rows.length;
  const actions = (
    <>
      {query.nodes && (
        <a class="button" href={zoomHref()}>
          <ZoomOut size={15} />
          All nodes
        </a>
      )}
      <span class="small muted">Color by</span>
      <Segmented label="Color by" options={colorings} value={colorBy} onChange={(color) => setQuery({ color })} />
    </>
  );
  return (
    <Card flush title={pluralize(nodeCount, "node") + (isGrouped ? ", grouped; select a row to zoom in" : "")} actions={actions}>
      {nodeCount === 0 ? (
        <Empty icon={Server} title="No nodes match" />
      ) : (
        <>
          <Gantt plan={plan} coloring={coloring} zoomHref={zoomHref} />
          <div class="gantt-footer row">
            <Legend items={coloring.legend} />
            <span class="spacer" />
            <Key plan={plan} />
          </div>
        </>
      )}
    </Card>
  );
}

/** Explains the shapes that occur in the chart. */
function Key({ plan }: { plan: Plan }) {
  const { user } = useSession();
  const shapes: [shape: string, label: string, occurs: boolean][] = [
    ["running", "Running, until its limit", plan.jobs.some((job) => job.state === "running")],
    ["planned", "Planned", plan.to > plan.now],
    ["finished", "Finished", plan.jobs.some((job) => job.state === "finished")],
    ["failed", "Failed", plan.jobs.some((job) => job.failed)],
    ["incident", "Incident", plan.past.events.some((e) => e.kind === "incident")],
    ["own", "Yours", plan.jobs.some((job) => job.user === user) && plan.jobs.some((job) => job.user !== user)],
    ["load", "Small jobs, combined", plan.rows.some(hasLoad)],
    ["reserved", "Reservation", plan.reservations.some((r) => r.periods[0].start < plan.to)],
    ["out", "Out of service", plan.rows.some((row) => row.unavailable === row.node_count) || plan.past.events.some((e) => !e.name)],
  ];
  return (
    <ul class="legend gantt-key">
      {shapes
        .filter(([, , occurs]) => occurs)
        .map(([shape, label]) => (
          <li key={shape}>
            <i class={`gantt-key-${shape}`} />
            {label}
          </li>
        ))}
    </ul>
  );
}
