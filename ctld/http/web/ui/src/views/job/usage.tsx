// How a job uses its allocation: curves, totals once it has ended, and its GPUs on the node.
import { Activity, Lock } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useResource, withParams, type Schemas } from "../../api";
import { measuredActivity } from "../../components/activity";
import { TimeChart, type Series } from "../../components/chart";
import { Card, Facts } from "../../components/layout";
import { Empty, Load, Notice } from "../../components/states";
import { Meter, NodeLink } from "../../components/status";
import { Topology, type GPUMark } from "../../components/topology";
import { formatBytes, formatDuration, formatPercent, GiB, MiB, pluralize } from "../../format";
import { useQuery } from "../../query";

type Telemetry = Schemas["JobTelemetry"];
type Job = Schemas["Job"];
/** Known only for the latest attempt. Earlier ones may have had another size. */
type Size = Pick<Job, "cpus" | "gpus">;
type NodeUsage = Schemas["JobNodeUsage"];
type Point = Schemas["JobUsagePoint"];

/** Returns the numbers of the attempts that have started, in order. */
export function startedAttempts(attempts: Job["attempts"]): number[] {
  return [...new Set(attempts.filter((a) => a.start_time).map((a) => a.number))];
}

export function Usage({ path, job }: { path: string; job: Job }) {
  const [query, setQuery] = useQuery();
  const isFinal = !!job.end_time && job.state !== "COMPLETING";
  const resource = useResource<Telemetry>(withParams(path + "/telemetry", { node: query.node, attempt: query.attempt }), { refresh: isFinal ? "never" : "live" });
  const nodes = resource.data?.node_names ?? [];
  const node = resource.data?.node;
  const activity = resource.data?.gpu_activity;
  // The picker remains if the selected node has left the job, so that the user can get out of the error.
  const picker = (nodes.length > 1 || query.node) && (
    <select aria-label="Node" value={query.node ?? ""} onChange={(event) => setQuery({ node: event.currentTarget.value })}>
      <option value="">All nodes</option>
      {(nodes.length > 0 ? nodes : [query.node]).map((name) => (
        <option key={name}>{name}</option>
      ))}
    </select>
  );
  const attempts = startedAttempts(job.attempts);
  const attemptPicker = (attempts.length > 1 || query.attempt) && (
    <select aria-label="Attempt" value={query.attempt ?? ""} onChange={(event) => setQuery({ attempt: event.currentTarget.value, node: undefined })}>
      {attempts.map((number, i) => (
        <option key={number} value={i === attempts.length - 1 ? "" : number}>Attempt {number} of {attempts[attempts.length - 1]}</option>
      ))}
    </select>
  );
  const nodePicker = !resource.data?.totals && picker;
  return (
    <>
      {node?.topology && node.gpus.length > 0 && (
        <Card title={`Its GPUs on ${node.name}`} actions={picker}>
          <Topology label={`Topology of ${node.name}`} topology={node.topology} marks={Object.fromEntries(node.gpus.map((gpu) => [gpu.name, markGPU(gpu)]))} />
          <p class="small muted job-caption">
            The job's {node.gpus.length === 1 ? "GPU is" : `${node.gpus.length} GPUs are`} highlighted. Open <NodeLink name={node.name} /> for the node's health and other jobs.
          </p>
        </Card>
      )}
      <Card title="Utilization" actions={(attemptPicker || nodePicker) && <>{attemptPicker}{nodePicker}</>}>
        <Load resource={resource}>{(telemetry) => <Utilization telemetry={telemetry} size={query.attempt ? undefined : job} />}</Load>
      </Card>
      {activity && (
        <Card title="GPU activity" actions={<span class="small muted">Means per GPU {attempts.length > 1 ? "in this attempt" : "since the job started"}</span>}>
          <Facts items={measuredActivity([activity]).map(({ label, format }) => [label, format(activity)])} />
        </Card>
      )}
    </>
  );
}

function markGPU({ utilization_percent: percent, memory_bytes, memory_total_bytes }: Schemas["JobGPU"]): GPUMark {
  if (percent === undefined) {
    return { tone: "accent", label: "This job" };
  }
  return { tone: percent === 0 ? "warn" : "accent", label: formatPercent(percent), percent, detail: memory_total_bytes ? formatBytes(memory_bytes ?? 0) : undefined };
}

function Utilization({ telemetry, size }: { telemetry: Telemetry; size?: Size }) {
  const { points, totals, node, unreachable_nodes } = telemetry;
  if (telemetry.private) {
    return <Empty icon={Lock} title="The usage of this job is private" />;
  }
  if (totals) {
    return (
      <div class="stack">
        <Totals totals={totals} size={size} />
        {node && points.length > 1 && <Curves telemetry={telemetry} node={node} />}
      </div>
    );
  }
  return (
    <div class="stack">
      {unreachable_nodes && <Notice tone="warn">No measurements from {unreachable_nodes}.</Notice>}
      {node && points.length > 1 ? (
        <Curves telemetry={telemetry} node={node} />
      ) : (
        <Empty icon={Activity} title="No measurements yet">
          Nodes sample a running job every five seconds.
        </Empty>
      )}
    </div>
  );
}

function Curves({ telemetry, node }: { telemetry: Telemetry; node: NodeUsage }) {
  const { points, sampled_node_count, node_names } = telemetry;
  const times = points.map((p) => p.time);
  const curve = (label: string, color: string, value: (p: Point) => number | undefined, style: Series["style"] = "area"): Series => ({
    label, color, style, values: points.map((p) => value(p) ?? null),
  });
  const chart = (title: string, series: Series[], max: number, format: (value: number) => string) => (
    <div>
      <h3>{title}</h3>
      <TimeChart label={title} times={times} series={series} max={max} format={format} height={140} />
    </div>
  );
  const utilization = [curve("Mean", "--series-1", (p) => p.gpu_utilization_percent)];
  if (sampled_node_count > 1) {
    utilization.push(curve("Least busy node", "--series-3", (p) => p.lowest_gpu_utilization_percent, "dashed"));
  }
  const gpuMemory = node.gpus[0]?.memory_total_bytes || telemetry.totals?.gpu?.memory_total_bytes || undefined;
  const hasGPUs = points.some((p) => p.gpu_utilization_percent !== undefined);
  // Whole GiB give the axis round ticks.
  const gibibytes = (gib: number) => (gib === 0 ? "0" : formatBytes(gib * GiB));
  const rates = (title: string, series: Series[]) =>
    chart(title, series, Math.max(1, ...series.flatMap((s) => s.values.map((mib) => mib ?? 0))), (mib) => String(Number(mib.toFixed(mib < 10 ? 2 : 0))));
  return (
    <>
      <div class="job-charts">
        {hasGPUs && chart("GPU utilization", utilization, 100, formatPercent)}
        {hasGPUs && gpuMemory && chart(`GPU memory, of ${formatBytes(gpuMemory)}`, [curve("Per GPU", "--series-4", (p) => p.gpu_memory_bytes && p.gpu_memory_bytes / GiB)], gpuMemory / GiB, gibibytes)}
        {chart(`Busy CPUs, of ${node.cpus}`, [curve("Per node", "--series-2", (p) => p.cpus)], node.cpus, (n) => String(Number(n.toFixed(1))))}
        {chart(`Memory, of ${formatBytes(node.memory_bytes)}`, [curve("Per node", "--series-5", (p) => p.memory_bytes / GiB)], node.memory_bytes / GiB, gibibytes)}
        {rates("I/O per node, MiB/s", [curve("Read", "--series-1", (p) => p.read_bytes_per_second / MiB), curve("Written", "--series-3", (p) => p.written_bytes_per_second / MiB, "dashed")])}
        {rates("Network of each node, MiB/s", [curve("Received and sent", "--series-4", (p) => p.network_bytes_per_second / MiB)])}
      </div>
      {sampled_node_count > 1 && sampled_node_count < node_names.length && <p class="small muted">The curves are means over {sampled_node_count} of the job's nodes.</p>}
    </>
  );
}

function Totals({ totals, size }: { totals: Schemas["JobUsageTotals"]; size?: Size }) {
  const { gpu, cpu_seconds, allocated_cpu_seconds, memory_peak_bytes, memory_allocated_bytes } = totals;
  const cpuPercent = (100 * cpu_seconds) / allocated_cpu_seconds;
  return (
    <div class="stack">
      {gpu && gpu.unused > 0 && <Notice tone="warn">The job never used {gpu.unused} of its {size ? pluralize(size.gpus, "GPU") : "GPUs"}.</Notice>}
      <div class="job-charts">
        {gpu && (
          <Total label="Mean GPU utilization" value={formatPercent(gpu.mean_utilization_percent)} percent={gpu.mean_utilization_percent}>
            The peak was {formatPercent(gpu.peak_utilization_percent)}
          </Total>
        )}
        {gpu && gpu.memory_total_bytes > 0 && (
          <Total label="Peak GPU memory" value={formatBytes(gpu.memory_peak_bytes)} percent={(100 * gpu.memory_peak_bytes) / gpu.memory_total_bytes}>
            of {formatBytes(gpu.memory_total_bytes)} per GPU
          </Total>
        )}
        <Total label="CPU efficiency" value={allocated_cpu_seconds > 0 ? formatPercent(cpuPercent) : "Not measured"} percent={allocated_cpu_seconds > 0 ? Math.min(cpuPercent, 100) : 0}>
          {formatDuration(cpu_seconds)} of CPU time{size && ` on ${pluralize(size.cpus, "CPU")}`}
        </Total>
        {memory_peak_bytes > 0 && memory_allocated_bytes > 0 && (
          <Total label="Peak memory" value={formatBytes(memory_peak_bytes)} percent={(100 * memory_peak_bytes) / memory_allocated_bytes}>
            of {formatBytes(memory_allocated_bytes)}
          </Total>
        )}
      </div>
    </div>
  );
}

function Total({ label, value, percent, children }: { label: string; value: string; percent: number; children: ComponentChildren }) {
  return (
    <div class="job-total">
      <span class="stat-label">{label}</span>
      <strong>{value}</strong>
      <Meter label={`${label}: ${formatPercent(percent)}`} total={100} parts={[[Math.min(percent, 100), "accent"]]} />
      <span class="stat-detail">{children}</span>
    </div>
  );
}
