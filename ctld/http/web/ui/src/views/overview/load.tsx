// Allocated against busy resources: the headline numbers and the chart.
import type { Schemas } from "../../api";
import { TimeChart, type Series } from "../../components/chart";
import { Card, Segmented, Stat } from "../../components/layout";
import { Meter } from "../../components/status";
import { formatCount, formatPercent, formatTime, missing, pluralize } from "../../format";
import { useQuery } from "../../query";
import { addSeconds, secondsBetween, type Timestamp } from "../../time";

export const rangeSeconds = { "15m": 900, "1h": 3600, "6h": 6 * 3600, "24h": 24 * 3600 };
type Range = keyof typeof rangeSeconds;
const ranges = Object.keys(rangeSeconds) as Range[];

export function parseRange(text?: string): Range {
  return ranges.find((range) => range === text) ?? "1h";
}

/** Shards and CPU time make amounts fractional, which matters only while they are small. */
function formatAmount(n: number): string {
  return formatCount(n < 10 ? Math.round(10 * n) / 10 : Math.round(n));
}

export function Headlines({ overview: { load, queue, nodes } }: { overview: Schemas["Overview"] }) {
  const pendingGPUs = queue.reasons.reduce((sum, reason) => sum + reason.gpus, 0);
  const pendingDetail = pendingGPUs > 0 ? `asking for ${pluralize(pendingGPUs, "GPU")}` : undefined;
  const outOfService = (nodes?.states.down ?? 0) + (nodes?.states.drain ?? 0) + (nodes?.states.unknown ?? 0);
  const runningDetail = nodes && `${pluralize(nodes.total - outOfService, "node")} in service`;
  return (
    <div class="overview-grid">
      {load && <LoadHeadlines load={load} />}
      <div class="overview-stats">
        <Stat label="Running jobs" value={formatCount(queue.running)} detail={queue.is_partial ? "that you may see" : runningDetail} href="/jobs?state=running" />
        <Stat label="Pending jobs" value={formatCount(queue.pending)} detail={queue.is_partial ? "that you may see" : pendingDetail} href="/jobs?state=pending" />
      </div>
    </div>
  );
}

function LoadHeadlines({ load }: { load: Schemas["ClusterLoad"] }) {
  const hasGPUs = load.gpus.total > 0;
  const unit = hasGPUs ? "GPUs" : "CPUs";
  const { total, allocated, unavailable: outOfService, busy } = hasGPUs ? load.gpus : load.cpus;
  const unavailable = (load.gpu_types ?? []).reduce((sum, count) => sum + count.reserved + count.used_outside, outOfService);
  const free = total - allocated - unavailable;
  const share = `${formatPercent((100 * allocated) / total)} of ${formatCount(total)}`;
  const unavailableText = unavailable > 0 ? ` · ${formatAmount(unavailable)} unavailable` : "";
  const busyShare = Math.min(busy ?? 0, allocated);
  // A GPU without readings, or with a short pause, is neither busy nor idle.
  const wasted = hasGPUs ? (load.idle_gpus ?? 0) : allocated - busyShare;
  const busyText = hasGPUs && busy !== undefined && allocated > 0 ? `${formatCount(wasted)} allocated but idle` : describeBusy(busy, allocated);
  return (
    <div class="overview-stats">
      <Stat
        label={`${unit} allocated`}
        value={formatAmount(allocated)}
        href="/nodes"
        detail={
          <>
            {share} · {formatAmount(free)} free{unavailableText}
            <Meter label={share} total={total} parts={[[allocated, "accent"], [outOfService, "bad"], [unavailable - outOfService, "warn"]]} />
          </>
        }
      />
      <Stat
        label={`${unit} busy`}
        value={busy === undefined ? missing : formatAmount(busy)}
        href={hasGPUs ? "/jobs?idle=true&sort=-idle" : undefined}
        detail={
          <>
            {busyText}
            {hasGPUs && !!load.silent_gpus && ` · ${formatCount(load.silent_gpus)} not reporting`}
            {hasGPUs && load.gpu_utilization_percent !== undefined && ` · ${formatPercent(load.gpu_utilization_percent)} utilization`}
            <Meter label={busyText} total={total} parts={busy === undefined ? [] : [[busyShare, "ok"], [wasted, "warn"]]} />
          </>
        }
      />
    </div>
  );
}

function describeBusy(busy: number | undefined, allocated: number): string {
  if (busy === undefined) {
    return "Readings from the nodes are missing";
  }
  if (allocated === 0) {
    return "None is allocated";
  }
  return busy >= allocated ? "All allocated are in use" : `${formatAmount(allocated - busy)} allocated but unused`;
}

interface LoadChartProps {
  load: Schemas["ClusterLoad"];
  history: Schemas["LoadHistory"];
  now: Timestamp;
}

export function LoadChart({ load, history, now }: LoadChartProps) {
  const [query, setQuery] = useQuery();
  const range = parseRange(query.range);
  const unit = history.resource === "gpu" ? "GPUs" : "CPUs";
  const current = history.resource === "gpu" ? load.gpus : load.cpus;
  const points = toPoints(history, { time: now, in_service: current.total - current.unavailable, allocated: current.allocated, busy: current.busy });
  const series: Series[] = [
    { label: "Allocated", color: "--accent-fill", style: "area", values: points.map((p) => p.allocated ?? null) },
    { label: "Busy", color: "--ok-fill", style: "area", values: points.map((p) => p.busy ?? null) },
    { label: "In service", color: "--text-muted", style: "dashed", values: points.map((p) => p.in_service ?? null) },
  ];
  const isShort = secondsBetween(points[0].time, now) < 0.9 * rangeSeconds[range];
  const actions = (
    <>
      {load.gpus.total > 0 && <a class="small" href="/usage?report=gpus">Where GPU hours went</a>}
      {load.gpus.total > 0 && (
        <Segmented label="Resource" options={[["gpu", "GPUs"], ["cpu", "CPUs"]]} value={history.resource} onChange={(r) => setQuery({ resource: r === "cpu" ? r : undefined })} />
      )}
      <Segmented label="Time range" options={ranges.map((r) => [r, r])} value={range} onChange={(r) => setQuery({ range: r })} />
    </>
  );
  return (
    <Card title={`${unit} allocated and busy`} actions={actions}>
      <TimeChart label={`${unit} allocated and busy during the last ${range}`} times={points.map((p) => p.time)} series={series} format={formatAmount} max={current.total} height={220} />
      {isShort && <p class="small muted overview-footnote">The history begins at {formatTime(points[0].time)}.</p>}
    </Card>
  );
}

type Point = { time: Timestamp } & Partial<Schemas["LoadSample"]>;

/** Appends the current load to the history, and marks each gap with a point without values. */
function toPoints({ samples, step_seconds: step }: Schemas["LoadHistory"], current: Point): Point[] {
  const points: Point[] = [];
  for (const sample of samples.filter((s) => s.time < current.time)) {
    const previous = points.at(-1);
    if (previous && secondsBetween(previous.time, sample.time) > step) {
      points.push({ time: addSeconds(previous.time, step) });
    }
    points.push(sample);
  }
  const last = points.at(-1);
  if (last && secondsBetween(last.time, current.time) > 2 * step) {
    points.push({ time: addSeconds(last.time, step) });
  }
  return [...points, current];
}
