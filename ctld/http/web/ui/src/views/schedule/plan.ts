// The plan's types, and the rules that the chart and the tables share.
import type { Schemas } from "../../api";
import { seriesColor } from "../../components/chart";
import { pluralize } from "../../format";

export type Plan = Schemas["Plan"];
export type PlanRow = Schemas["PlanRow"];
export type PlanJob = Schemas["PlanJob"];
export type PlanEvent = Schemas["PlanEvent"];
export type Reservation = Schemas["PlanReservation"];

export type ColorBy = "team" | "user" | "state";

export const stateLabels = { running: "Running", suspended: "Suspended", planned: "Planned", finished: "Finished" };

export const eventLabels = { incident: "Incident", down: "Down", drain: "Drained", not_responding: "Not responding", maintenance: "Maintenance", reservation: "Reserved" };

/** The color of private jobs, and of categories beyond the palette. */
export const otherColor = "--neutral-fill";
const stateColors = { running: "--series-1", suspended: "--series-4", planned: "--series-2", finished: "--series-3" };
const paletteSize = 8;

export interface Coloring {
  /** Returns a design token. */
  colorOf(job: PlanJob): string;
  legend: { label: string; color: string }[];
}

/** Gives each of the most frequent categories a color. Sorting by name keeps the colors stable as jobs come and go. */
export function newColoring(jobs: PlanJob[], by: ColorBy): Coloring {
  if (by === "state") {
    const states = [...new Set(jobs.map((job) => job.state))];
    return { colorOf: (job) => stateColors[job.state], legend: states.map((state) => ({ label: stateLabels[state], color: stateColors[state] })) };
  }
  const categoryOf = (job: PlanJob) => (job.id ? (by === "team" ? job.account || "No team" : job.user) : undefined);
  const counts = new Map<string, number>();
  for (const category of jobs.map(categoryOf)) {
    if (category) {
      counts.set(category, (counts.get(category) ?? 0) + 1);
    }
  }
  const named = [...counts.keys()].sort((a, b) => counts.get(b)! - counts.get(a)!).slice(0, paletteSize).sort();
  const colors = new Map<string | undefined, string>(named.map((name, i) => [name, seriesColor(i)]));
  const legend = named.map((label) => ({ label, color: colors.get(label)! }));
  if (jobs.some((job) => !colors.has(categoryOf(job)))) {
    legend.push({ label: "Others", color: otherColor });
  }
  return { colorOf: (job) => colors.get(categoryOf(job)) ?? otherColor, legend };
}

/** Describes the size of a job, as in "16 GPUs on n[1-2]". */
export function describeSize(job: PlanJob): string {
  const amount = job.gpus ? pluralize(job.gpus, "GPU") : pluralize(job.cpus ?? 0, "CPU");
  return `${amount} on ${job.nodes ?? pluralize(job.node_count ?? 0, "node")}`;
}

export function reservationTitle({ name, maintenance }: Reservation): string {
  return [maintenance ? "Maintenance" : "Reserved", name].filter(Boolean).join(": ");
}

export function hasLoad(row: PlanRow): boolean {
  return row.running_load_percent.length + row.planned_load_percent.length > 0;
}
