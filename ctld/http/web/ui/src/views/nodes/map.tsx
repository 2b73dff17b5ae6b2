// The Nodes view: filters, and the selected nodes as a map or a table.
import { Lock, SearchX, X } from "lucide-preact";
import { useResource, withParams, type Schemas } from "../../api";
import { formatGPUs } from "../../components/gpus";
import { KeptGPUs } from "../../components/kept";
import { Card, Page, Segmented } from "../../components/layout";
import { Empty, Load } from "../../components/states";
import { Meter, NodeLink } from "../../components/status";
import { Table, type Column } from "../../components/table";
import { formatCount, formatPercent, missing, pluralize } from "../../format";
import { useQuery } from "../../query";
import { useSession } from "../../session";
import { NodeSetActions } from "./actions";
import { NodeCards } from "./cards";
import { NodeGrid } from "./grid";
import "./nodes.css";
import { RolloutCard } from "./rollout";
import { formatCelsius, hasProblem, measurement, NodeState, nodeStates, scales, stepColor, stepOf, type Coloring, type Metric, type NodeSummary } from "./scales";

type NodeList = Schemas["NodeMap"];

/** The most nodes that the map draws as cards. */
const maxCards = 32;
const pageSize = 50;
const maxProblemRows = 8;
const noFilters = { name: "", partition: "", state: "", group: "", offset: "" };

export function NodesView() {
  const [query, setQuery] = useQuery();
  const { operator } = useSession();
  const isTable = query.view === "table";
  const coloring: Coloring = query.color === "utilization" || query.color === "temperature" ? query.color : "state";
  const filters = { name: query.name, partition: query.partition, state: query.state, group: query.group };
  const page = isTable ? { format: "table", sort: query.sort, offset: query.offset, limit: pageSize } : { sort: "-state", limit: maxCards };
  const resource = useResource<NodeList>(withParams("/ui/nodes", { ...filters, ...page }));

  if (resource.error?.status === 403) {
    return (
      <Page title="Nodes">
        <NodesHidden />
      </Page>
    );
  }
  const list = resource.data;
  const views = <Segmented label="View" value={isTable ? "table" : ""} options={[["", "Map"], ["table", "Table"]]} onChange={(view) => setQuery({ view })} />;
  const actions = (
    <>
      {operator && <NodeSetActions nodes={query.name} />}
      {views}
    </>
  );
  return (
    <Page title="Nodes" subtitle={list && summarize(list, Object.values(filters).some(Boolean))} actions={actions}>
      {list?.rollout && <RolloutCard rollout={list.rollout} />}
      <div class="row">
        <Filters list={list} />
        <span class="spacer" />
        {!isTable && (
          <Segmented<Coloring>
            label="Color by"
            value={coloring}
            options={[["state", "State"], ["utilization", "Utilization"], ["temperature", "Temperature"]]}
            onChange={(color) => setQuery({ color: color === "state" ? "" : color })}
          />
        )}
      </div>
      {list && list.matched > 0 ? (
        isTable ? <NodeTable list={list} /> : <NodeMap list={list} coloring={coloring} />
      ) : (
        <Card>
          <Load resource={resource}>{({ total }) => <NoNodes total={total} />}</Load>
        </Card>
      )}
    </Page>
  );
}

export function NodesHidden() {
  return (
    <Card>
      <Empty icon={Lock} title="Nodes are private on this cluster">
        Only operators and administrators can see them. <a href="/jobs">Go to your jobs</a>
      </Empty>
    </Card>
  );
}

function NoNodes({ total }: { total: number }) {
  const [, setQuery] = useQuery();
  if (total === 0) {
    return <Empty title="This cluster has no nodes">An administrator can add them with muster join.</Empty>;
  }
  return (
    <Empty icon={SearchX} title="No nodes match these filters">
      <button onClick={() => setQuery(noFilters)}>Clear the filters</button>
    </Empty>
  );
}

function summarize({ total, matched, states }: NodeList, isFiltered: boolean): string {
  if (isFiltered) {
    return `${formatCount(matched)} of ${pluralize(total, "node")}`;
  }
  const phrases = { off: "powered off", down: "down", drain: "drained", unknown: "not registered", unhealthy: "with a health condition" };
  const problems = Object.entries(phrases).flatMap(([state, phrase]) => (states[state] ? [`${formatCount(states[state])} ${phrase}`] : []));
  return `${pluralize(total, "node")}${problems.length > 0 ? ": " + problems.join(", ") : ", all in service"}`;
}

function Filters({ list }: { list?: NodeList }) {
  const [query, setQuery] = useQuery();
  const filter = (name: string) => (event: Event) => setQuery({ [name]: (event.target as HTMLInputElement).value, offset: "" });
  const partitions = [...new Set([...(list?.partitions ?? []), query.partition ?? ""])].filter(Boolean);
  const states = [...Object.entries(nodeStates).map(([state, { label }]) => [state, label]), ["unhealthy", "With a health condition"]];
  return (
    <>
      <input class="node-search" type="search" aria-label="Name or hostlist" placeholder="Name, or a list like n[1-4]" value={query.name ?? ""} onInput={filter("name")} />
      {partitions.length > 0 && (
        <select aria-label="Partition" value={query.partition ?? ""} onChange={filter("partition")}>
          <option value="">All partitions</option>
          {partitions.map((name) => (
            <option value={name}>{name}</option>
          ))}
        </select>
      )}
      <select aria-label="State" value={query.state ?? ""} onChange={filter("state")}>
        <option value="">All states</option>
        {states.map(([state, label]) => (
          <option value={state}>
            {label} ({formatCount(list?.states[state] ?? 0)})
          </option>
        ))}
      </select>
      {query.group && (
        <button aria-label={`Remove the filter ${query.group}`} onClick={() => setQuery({ group: "", offset: "" })}>
          {query.group}
          <X size={14} />
        </button>
      )}
    </>
  );
}

function NodeMap({ list, coloring }: { list: NodeList; coloring: Coloring }) {
  const [query, setQuery] = useQuery();
  // Right after a switch from the table, the list has no groups yet.
  if (list.groups.length === 0) {
    return null;
  }
  if (list.matched <= maxCards) {
    return (
      <>
        <NodeCards list={list} coloring={coloring} />
        {list.nodes.some((n) => n.gpus_total > 0) && <MapLegend entries={coloring === "state" ? gpuLegend(list) : scaleLegend(coloring)} />}
        {coloring === "state" && <KeptGPUs kept={list.kept_gpus} />}
      </>
    );
  }
  const problems = list.nodes.filter((n) => hasProblem(n.state, n.condition_count));
  const tableLink = <a href={withParams("/nodes", { ...query, view: "table", sort: "-state" })}>Show all in the table</a>;
  return (
    <>
      <Card>
        <div class="stack">
          <div class="row">
            <MapLegend entries={gridLegend(list, coloring)} />
            <span class="spacer" />
            <span class="small muted">Grouped by {list.grouping === "switch" ? "leaf switch" : list.grouping}</span>
          </div>
          <NodeGrid groups={list.groups} coloring={coloring} onGroup={(group) => setQuery({ group })} />
        </div>
      </Card>
      {problems.length > 0 && (
        <Card title="Needs attention" actions={problems.length > maxProblemRows && tableLink} flush>
          <Table label="Nodes that need attention" columns={[nameColumn, stateColumn, groupColumn, reasonColumn]} rows={problems.slice(0, maxProblemRows)} rowKey={(n) => n.name} />
        </Card>
      )}
    </>
  );
}

interface LegendEntry {
  label: string;
  /** A design token. Without it, the swatch is hollow. */
  color?: string;
  /** The outline that the map draws around a node with a problem, or the hatching of a GPU. */
  ring?: "down" | "warn" | "closed";
  count?: number;
}

function MapLegend({ entries }: { entries: LegendEntry[] }) {
  return (
    <ul class="legend node-legend">
      {entries.map(({ label, color, ring, count }) => (
        <li key={label}>
          <i class={ring ?? (color ? undefined : "hollow")} style={color ? { backgroundColor: `var(${color})` } : undefined} />
          {label}
          {count !== undefined && <b>{formatGPUs(count)}</b>}
        </li>
      ))}
    </ul>
  );
}

function gpuLegend({ gpus, nodes }: NodeList): LegendEntry[] {
  const faulty = nodes.flatMap((n) => n.gpu_marks).filter((mark) => mark.faulty).length;
  return [
    { label: "Allocated GPUs", color: "--accent-fill", count: gpus.allocated },
    { label: "Free", color: "--node-idle", count: gpus.free },
    { label: "Reserved or used outside Muster", color: "--warn-fill", count: gpus.reserved + gpus.used_outside },
    { label: "Out of service", ring: "closed", count: gpus.out_of_service },
    { label: "Faulty, in use or not", color: "--bad", count: faulty },
  ];
}

/** Returns the steps of a scale, and "Not measured". counts is indexed by step. */
function scaleLegend(metric: Metric, counts: number[] = []): LegendEntry[] {
  const steps = scales[metric].labels.map((label, i) => ({ label, color: stepColor(metric, i + 1), count: counts[i + 1] }));
  return [...steps, { label: "Not measured", count: counts[0] }];
}

function gridLegend({ groups }: NodeList, coloring: Coloring): LegendEntry[] {
  const states = groups.flatMap((g) => g.states);
  const conditions = groups.flatMap((g) => g.conditions);
  const countState = (state: string) => states.filter((s) => s === state).length;
  const countFlagged = (excluded: string[]) => states.filter((s, i) => hasProblem(s, conditions[i]) && !excluded.includes(s)).length;
  const isPresent = (entry: LegendEntry) => entry.count !== 0;
  if (coloring === "state") {
    const rings: Record<string, LegendEntry["ring"]> = { down: "down", drain: "warn" };
    const entries: LegendEntry[] = Object.entries(nodeStates).map(([state, { label, color }]) => ({ label, color, ring: rings[state], count: countState(state) }));
    entries.push({ label: "In service with a condition", ring: "warn", count: countFlagged(["down", "drain"]) });
    return entries.filter(isPresent);
  }
  const counts = [0, ...scales[coloring].bounds.map(() => 0)];
  for (const value of groups.flatMap((g) => measurement(coloring, g)!)) {
    counts[stepOf(coloring, value)]++;
  }
  const problems: LegendEntry[] = [
    { label: "Drained or unhealthy", ring: "warn", count: countFlagged(["down"]) },
    { label: "Down", ring: "down", count: countState("down") },
  ];
  return [...scaleLegend(coloring, counts), ...problems.filter(isPresent)];
}

function Allocation({ allocated, total, noun }: { allocated: number; total: number; noun: string }) {
  if (total === 0) {
    return <span class="muted">{missing}</span>;
  }
  return (
    <div class="node-meter">
      <Meter label={`Allocated ${noun}`} total={total} parts={[[allocated, "accent"]]} />
      {allocated}/{total}
    </div>
  );
}

const nameColumn: Column<NodeSummary> = { header: "Node", sortKey: "name", cell: (n) => <NodeLink name={n.name} /> };
const stateColumn: Column<NodeSummary> = { header: "State", sortKey: "state", cell: (n) => <NodeState node={n} /> };
const groupColumn: Column<NodeSummary> = { header: "Group", cell: (n) => n.group };
const reasonColumn: Column<NodeSummary> = { header: "Problem", layout: "wrap", cell: (n) => n.reason };
const tableColumns: Column<NodeSummary>[] = [
  nameColumn,
  stateColumn,
  groupColumn,
  { header: "GPUs", sortKey: "gpus", cell: (n) => <Allocation allocated={n.gpus_allocated} total={n.gpus_total} noun="GPUs" /> },
  { header: "CPUs", sortKey: "cpus", cell: (n) => <Allocation allocated={n.cpus_allocated} total={n.cpus_total} noun="CPUs" /> },
  { header: "Utilization", sortKey: "utilization", layout: "numeric", cell: (n) => formatPercent(n.utilization_percent) },
  { header: "Hottest GPU", sortKey: "temperature", layout: "numeric", cell: (n) => formatCelsius(n.temperature_celsius) },
  reasonColumn,
];

function NodeTable({ list }: { list: NodeList }) {
  const [query, setQuery] = useQuery();
  const offset = Number(query.offset ?? 0);
  const end = Math.min(offset + pageSize, list.matched);
  return (
    <>
      <Card flush>
        <Table label="Nodes" columns={tableColumns} rows={list.nodes} rowKey={(n) => n.name} sort={query.sort ?? "name"} onSort={(sort) => setQuery({ sort, offset: "" })} />
      </Card>
      {(list.matched > pageSize || offset > 0) && (
        <nav class="row" aria-label="Pages">
          <span class="muted">
            {formatCount(Math.min(offset + 1, end))}–{formatCount(end)} of {formatCount(list.matched)}
          </span>
          <span class="spacer" />
          <button disabled={offset === 0} onClick={() => setQuery({ offset: Math.max(0, offset - pageSize) || "" })}>
            Previous
          </button>
          <button disabled={end >= list.matched} onClick={() => setQuery({ offset: end })}>
            Next
          </button>
        </nav>
      )}
    </>
  );
}
