import { useLocation } from "preact-iso/router";
import { useEffect, useRef, useState } from "preact/hooks";
import { useWidth } from "../../components/chart";
import { Tooltip } from "../../components/layout";
import { NodeLink } from "../../components/status";
import { formatCount, formatRelative, formatTime, humanize, pluralize } from "../../format";
import { useSession } from "../../session";
import { useTheme } from "../../theme";
import type { Timestamp } from "../../time";
import { axisHeight, drawPlan, findTarget, newScale, type Target } from "./draw";
import { describeSize, eventLabels, hasLoad, reservationTitle, stateLabels, type Coloring, type Plan, type PlanJob, type PlanRow } from "./plan";

interface GanttProps {
  plan: Plan;
  coloring: Coloring;
  /** Returns the address of the schedule of some nodes. */
  zoomHref(nodes: string): string;
}

export function Gantt({ plan, coloring, zoomHref }: GanttProps) {
  const [container, width] = useWidth<HTMLDivElement>();
  const canvas = useRef<HTMLCanvasElement>(null);
  const [pointer, setPointer] = useState<PointerEvent>();
  const { route } = useLocation();
  const { user } = useSession();
  const theme = useTheme();
  const scale = newScale(plan, width);
  useEffect(() => {
    if (width > 0) {
      drawPlan(canvas.current!, plan, scale, coloring, user);
    }
  }, [plan, width, coloring, theme]);

  const targetOf = (event: MouseEvent) => {
    const { left, top } = canvas.current!.getBoundingClientRect();
    return findTarget(plan, scale, event.clientX - left, event.clientY - top);
  };
  const hrefOf = (target?: Target) => {
    if (target && "job" in target && target.job.id) {
      return `/jobs/${target.job.id}`;
    }
    if (target && "event" in target && target.event.incident) {
      return `/incidents/${target.event.incident}`;
    }
    const row = target && "row" in target ? plan.rows[target.row] : undefined;
    return row && row.node_count > 1 ? zoomHref(row.nodes) : undefined;
  };
  const open = (event: MouseEvent) => {
    const href = hrefOf(targetOf(event));
    if (href) {
      route(href);
    }
  };
  const target = pointer && targetOf(pointer);
  const details = target && describeTarget(plan, target);

  return (
    <div class="gantt">
      <ul class="gantt-rows" aria-label="Nodes" style={{ paddingTop: `${axisHeight}px` }}>
        {plan.rows.map((row, i) => (
          <li key={row.nodes} style={{ height: `${scale.rowHeight}px` }}>
            {row.node_count === 1 ? <NodeLink name={row.label} /> : <a href={zoomHref(row.nodes)}>{row.label}</a>}
            <RowNote row={row} isCurrent={plan.to >= plan.now} startsGroup={row.group !== plan.rows[i - 1]?.group} />
          </li>
        ))}
      </ul>
      <div ref={container}>
        <canvas
          ref={canvas}
          role="img"
          aria-label="Gantt chart of finished, running and planned jobs, incidents and reservations. The tables below list the most important."
          style={{ height: `${scale.y(plan.rows.length)}px`, cursor: hrefOf(target) ? "pointer" : "default" }}
          onPointerMove={setPointer}
          onPointerLeave={() => setPointer(undefined)}
          onClick={open}
        />
      </div>
      {pointer && details && (
        <Tooltip x={pointer.clientX} y={pointer.clientY}>
          <strong>{details[0]}</strong>
          {details.slice(1).map((line) => line && <div class="muted">{line}</div>)}
        </Tooltip>
      )}
    </div>
  );
}

function RowNote({ row, isCurrent, startsGroup }: { row: PlanRow; isCurrent: boolean; startsGroup: boolean }) {
  if (isCurrent && row.unavailable > 0) {
    return <span class="gantt-unavailable">{row.state ?? `${formatCount(row.unavailable)} out`}</span>;
  }
  return startsGroup && row.group ? <span class="gantt-group">{row.group}</span> : null;
}

/** Returns the title and the lines of a tooltip, or undefined if there is nothing to say. */
function describeTarget(plan: Plan, target: Target): (string | undefined)[] | undefined {
  if ("job" in target) {
    return describeJob(target.job, plan.now);
  }
  if ("event" in target) {
    const { kind, name, nodes, detail, start, end } = target.event;
    return [[eventLabels[kind], name].filter(Boolean).join(": "), nodes, detail, `From ${formatTime(start)} to ${formatTime(end)}`];
  }
  if ("reservation" in target) {
    const { reservation, period } = target;
    const end = period.end ? `to ${formatTime(period.end)}` : "without an end";
    return [reservationTitle(reservation), `From ${formatTime(period.start)} ${end}`, reservation.node_count && reservation.node_count > 32 ? pluralize(reservation.node_count, "node") : reservation.nodes];
  }
  const row = plan.rows[target.row];
  const load = hasLoad(row) ? `Small jobs: ${row.running_load_percent[target.step] ?? 0}% running, ${row.planned_load_percent[target.step] ?? 0}% planned` : undefined;
  if (row.node_count > 1) {
    const out = row.unavailable > 0 ? `, ${formatCount(row.unavailable)} out of service` : "";
    return [row.label, pluralize(row.node_count, "node") + out, load, "Click to zoom in"];
  }
  const state = row.state && [`${humanize(row.state)} now`, row.reason].filter(Boolean).join(": ");
  return state || load ? [row.label, state, load] : undefined;
}

function describeJob(job: PlanJob, now: Timestamp): (string | undefined)[] {
  const at = (time: Timestamp) => `${formatTime(time)} (${formatRelative(time, now)})`;
  const start = job.state === "planned" ? `Planned to start ${at(job.start)}` : `${job.outcome ? humanize(job.outcome) : stateLabels[job.state]}, on these nodes from ${at(job.start)}`;
  const noEnd = job.state === "suspended" ? undefined : "No time limit";
  const end = job.end ? `${job.state === "finished" ? "Ended" : "Ends by"} ${at(job.end)}` : noEnd;
  if (!job.id) {
    return ["Another user's job", start, end];
  }
  return [`${job.id} ${job.name ?? ""}`, [job.user, job.account].filter(Boolean).join(" · "), describeSize(job), start, end];
}
