// The page of one node.
import { Lock } from "lucide-preact";
import { useResource, withParams, type Schemas } from "../../api";
import { measuredActivity } from "../../components/activity";
import { KeptGPUs } from "../../components/kept";
import { Card, Facts, Page, Stat } from "../../components/layout";
import { Empty, Load, Notice } from "../../components/states";
import { Badge, JobLink, JobState, Meter, Time, type Tone } from "../../components/status";
import { Table, type Column } from "../../components/table";
import { Topology, type GPUMark } from "../../components/topology";
import { formatBytes, formatCount, formatDuration, formatPercent, GiB, missing, pluralize } from "../../format";
import { NodeActions } from "./actions";
import { NodeFacts } from "./facts";
import { Conditions, History } from "./health";
import { NodesHidden } from "./map";
import { formatCelsius, nodePath, NodeState, nodeStates } from "./scales";

type Node = Schemas["Node"];
type Device = Schemas["NodeDevice"];

export function NodeView({ name }: { name: string }) {
  const resource = useResource<Node>(nodePath(name));
  const node = resource.data;
  return (
    <Page title={name} parent={{ href: "/nodes", label: "Nodes" }} status={node && <NodeState node={node} />} actions={node && <NodeActions node={node} />}>
      {resource.error?.status === 403 ? <NodesHidden /> : <Load resource={resource}>{(data) => <Sections node={data} />}</Load>}
    </Page>
  );
}

function Sections({ node }: { node: Node }) {
  return (
    <>
      <Reason node={node} />
      <Conditions name={node.name} health={node.health} />
      <Usage node={node} />
      <KeptGPUs kept={node.kept_gpus} />
      <div class="split node-sections">
        <div class="stack">
          {node.devices.length > 0 && (
            <Card title="GPUs" actions={<span class="small muted">{[...new Set(node.devices.map((d) => d.reading.model))].filter(Boolean).join(", ")}</span>} flush>
              <Table label="GPU readings" columns={deviceColumns(node)} rows={node.devices} rowKey={(d) => d.reading.name} />
            </Card>
          )}
          <Activity devices={node.devices} />
          <Jobs node={node} />
          {node.topology.domains.length > 0 && (
            <Card title="Links">
              <Topology label={`Links between the GPUs and NICs of ${node.name}`} topology={node.topology} marks={markDevices(node)} />
            </Card>
          )}
        </div>
        <div class="stack">
          <Details node={node} />
          <NodeFacts facts={node.health.facts} drift={node.drift} />
          <History node={node} />
        </div>
      </div>
    </>
  );
}

/** Says why the node is out of service, unless the list of conditions already does. */
function Reason({ node }: { node: Node }) {
  const { state, reason, reporting, condition_count } = node;
  if (state === "off") {
    return <Notice tone="neutral">This node is off to save power, so there are no readings. It is powered up when a job needs it.</Notice>;
  }
  const isOutOfService = state === "down" || state === "drain" || state === "unknown";
  const isExplainedBelow = condition_count > 0 && node.reason_by === "muster" && reporting;
  if (!isOutOfService || isExplainedBelow) {
    return null;
  }
  return (
    <Notice tone={nodeStates[state].tone}>
      <strong>This node takes no new jobs{reason ? `: ${reason}` : "."}</strong>
      {node.reason_by && (
        <div>
          {node.reason_automatic || node.reason_by === "muster" ? "Set automatically" : `Set by ${node.reason_by}`}, <Time at={node.reason_time} />.
        </div>
      )}
      {!reporting && <div>It is not sending heartbeats, so there are no readings.</div>}
    </Notice>
  );
}

function Usage({ node }: { node: Node }) {
  const { usage } = node;
  const { gpus } = usage;
  const notMeasured = "Use is not measured";
  return (
    <div class="stats">
      {node.gpus_total > 0 && (
        <Stat
          label="GPUs allocated"
          value={`${node.gpus_allocated} of ${node.gpus_total}`}
          detail={gpus.busy === undefined ? notMeasured : `${gpus.busy} busy, mean utilization ${formatPercent(gpus.utilization_percent)}`}
        />
      )}
      <Stat label="CPUs allocated" value={`${node.cpus_allocated} of ${node.cpus_total}`} detail={usage.cpus_used === undefined ? notMeasured : `${usage.cpus_used.toFixed(1)} in use`} />
      <Stat
        label="Memory allocated"
        value={formatBytes(node.memory_allocated_bytes)}
        detail={`of ${formatBytes(usage.memory_total_bytes)}${usage.memory_used_bytes === undefined ? "" : `, ${formatBytes(usage.memory_used_bytes)} in use`}`}
      />
      {gpus.temperature_celsius !== undefined && (
        <Stat label="Hottest GPU" value={formatCelsius(gpus.temperature_celsius)} detail={gpus.power_watts !== undefined && `All GPUs draw ${formatWatts(gpus.power_watts)}`} />
      )}
    </div>
  );
}

function formatWatts(watts?: number): string {
  return watts === undefined ? missing : `${formatCount(watts)} W`;
}

function deviceStatus({ reading, allocated, blocked, condition }: Device): [text: string, tone: Tone] {
  if (reading.obstacle === "used_outside") {
    return ["Used outside Muster", "warn"];
  }
  if (blocked) {
    return ["Faulty", "bad"];
  }
  if (reading.obstacle && !allocated) {
    return reading.obstacle === "reserved" ? ["Reserved", "warn"] : ["Unavailable", "neutral"];
  }
  if (reading.error) {
    return ["Unmonitored", "warn"];
  }
  if (condition) {
    return ["Warning", "warn"];
  }
  if (reading.idle) {
    return ["Idle", "warn"];
  }
  return allocated ? ["Allocated", "accent"] : ["Free", "neutral"];
}

function DeviceStatus({ device }: { device: Device }) {
  const [text, tone] = deviceStatus(device);
  const { error, unused_seconds } = device.reading;
  return (
    <span title={device.reading.cause || device.condition || error || undefined}>
      <Badge tone={tone}>{text === "Idle" ? `Idle for ${formatDuration(unused_seconds)}` : text}</Badge>
    </span>
  );
}

/** Returns a job's ID as the list of jobs shows it, such as 12_3. */
function displayID({ jobs }: Node, id: number): string {
  return jobs.find((j) => j.job_id === id)?.id ?? String(id);
}

function DeviceJobs({ node, device }: { node: Node; device: Device }) {
  const ids = device.reading.job_ids;
  if (ids.length === 0) {
    return <span class="muted">{device.allocated ? "Private" : missing}</span>;
  }
  return <>{ids.flatMap((id, i) => [i > 0 && ", ", <JobLink id={displayID(node, id)} />])}</>;
}

function Utilization({ percent }: { percent?: number }) {
  if (percent === undefined) {
    return <span class="muted">{missing}</span>;
  }
  return (
    <div class="node-meter">
      <Meter label="Utilization" total={100} parts={[[percent, "accent"]]} />
      {formatPercent(percent)}
    </div>
  );
}

function formatDeviceMemory({ memory_used_bytes: used, memory_total_bytes: total }: Device["reading"]): string {
  return used === undefined || total === undefined ? missing : `${Math.round(used / GiB)} / ${Math.round(total / GiB)} GiB`;
}

const deviceColumns = (node: Node): Column<Device>[] => [
  { header: "GPU", cell: (d) => d.reading.name },
  { header: "Status", cell: (d) => <DeviceStatus device={d} /> },
  { header: "Job", cell: (d) => <DeviceJobs node={node} device={d} /> },
  { header: "Utilization", cell: (d) => <Utilization percent={d.reading.utilization_percent} /> },
  { header: "Memory", layout: "numeric", cell: (d) => formatDeviceMemory(d.reading) },
  { header: "Temperature", layout: "numeric", cell: (d) => formatCelsius(d.reading.temperature_celsius) },
  { header: "Power", layout: "numeric", cell: (d) => formatWatts(d.reading.power_watts) },
];

function Activity({ devices }: { devices: Device[] }) {
  const columns = measuredActivity(devices.map((d) => d.reading.activity)).map(
    ({ label, format }): Column<Device> => ({ header: label, layout: "numeric", cell: (d) => format(d.reading.activity) }),
  );
  if (columns.length === 0) {
    return null;
  }
  return (
    <Card title="GPU activity" flush>
      <Table label="GPU activity" columns={[{ header: "GPU", cell: (d) => d.reading.name }, ...columns]} rows={devices} rowKey={(d) => d.reading.name} />
    </Card>
  );
}

function markDevices(node: Node): Record<string, GPUMark> {
  const { devices } = node;
  // The diagram draws MIG slices, whose numbers differ from those of the physical GPUs.
  if (devices.length !== node.gpus_total) {
    return {};
  }
  const marks: Record<string, GPUMark> = {};
  for (const device of devices) {
    const [status, tone] = deviceStatus(device);
    const { name, job_ids, utilization_percent: percent } = device.reading;
    const label = status === "Allocated" && percent !== undefined ? formatPercent(percent) : status;
    marks[name] = { tone, label, detail: job_ids.length === 1 ? `Job ${displayID(node, job_ids[0])}` : undefined };
  }
  return marks;
}

const jobColumns: Column<Schemas["JobSummary"]>[] = [
  { header: "Job", cell: (j) => <JobLink id={j.id} /> },
  { header: "Name", layout: "wrap", cell: (j) => j.name },
  { header: "User", cell: (j) => j.user },
  { header: "State", cell: (j) => <JobState state={j.state} /> },
  { header: "Nodes", layout: "numeric", cell: (j) => formatCount(j.node_count) },
  { header: "Run time", layout: "numeric", cell: (j) => formatDuration(j.elapsed_seconds) },
  { header: "Time left", layout: "numeric", cell: (j) => (j.time_limit_seconds ? formatDuration(Math.max(0, j.time_limit_seconds - j.elapsed_seconds)) : "No limit") },
];

function Jobs({ node }: { node: Node }) {
  const { jobs, hidden_job_count: hidden } = node;
  return (
    <Card title="Jobs" actions={<a href={withParams("/jobs", { node: node.name })}>All jobs on this node</a>} flush>
      {jobs.length > 0 && <Table label="Jobs on this node" columns={jobColumns} rows={jobs} rowKey={(j) => j.job_id} />}
      {hidden > 0 && <Empty icon={Lock} title={`${pluralize(hidden, "job")} of other users`}>Jobs are private on this cluster.</Empty>}
      {jobs.length + hidden === 0 && <Empty title="No jobs are running here" />}
    </Card>
  );
}

function Details({ node }: { node: Node }) {
  const { system, health } = node;
  const partitions = node.partitions.flatMap((partition, i) => [i > 0 && ", ", <a href={withParams("/nodes", { partition })}>{partition}</a>]);
  const leaf = node.network.at(-1);
  const network = leaf && [...node.network.slice(0, -1).map((name) => `${name} › `), <a href={withParams("/nodes", { group: leaf })}>{leaf}</a>];
  const probation = health.pending_tests ? `Awaits the tests ${health.pending_tests.join(", ")}` : ["Until ", <Time at={health.probation_end_time} />];
  return (
    <Card title="Details">
      <Facts
        items={[
          ["Partitions", partitions.length > 0 && partitions],
          ["Network", network],
          ["Reservation", node.reservation],
          ["Spare pool", node.spare_pool],
          ["Fault score", [health.fault_score.toFixed(1), <div class="small muted">A fault counts 1, and half after 14 days.</div>]],
          ["Probation", health.on_probation && probation],
          ["Latest tests", health.test_results?.map((t) => `${t.test}: ${t.verdict}`).join(", ")],
          ["Processors", `${pluralize(system.sockets, "socket")} × ${pluralize(system.cores_per_socket, "core")} × ${pluralize(system.threads_per_core, "thread")}`],
          ["GRES", system.gres],
          ["Features", system.features.join(", ")],
          ["Address", system.address],
          ["System", [system.os?.split(" #")[0], system.arch].filter(Boolean).join(", ")],
          ["Muster version", system.version],
          ["Booted", system.boot_time ? <Time at={system.boot_time} relative /> : undefined],
          ["Comment", system.comment],
        ]}
      />
    </Card>
  );
}
