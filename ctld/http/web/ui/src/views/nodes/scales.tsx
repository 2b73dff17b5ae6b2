// The names and colors of node states and measurements.
import type { Schemas } from "../../api";
import { Badge, type Tone } from "../../components/status";
import { humanize, missing } from "../../format";

export type NodeSummary = Schemas["NodeSummary"];
export type Metric = "utilization" | "temperature";
export type Coloring = "state" | Metric;

/** The classes of states, in the order of the legend. A color is a design token. */
export const nodeStates: Record<string, { label: string; color?: string; tone: Tone }> = {
  allocated: { label: "Allocated", color: "--node-allocated", tone: "accent" },
  mixed: { label: "Partly allocated", color: "--node-mixed", tone: "accent" },
  idle: { label: "Idle", color: "--node-idle", tone: "neutral" },
  reserved: { label: "Reserved", color: "--series-2", tone: "neutral" },
  off: { label: "Powered off", tone: "neutral" },
  unknown: { label: "Not registered", color: "--text-muted", tone: "neutral" },
  drain: { label: "Drained", color: "--warn-fill", tone: "warn" },
  down: { label: "Down", color: "--node-down", tone: "bad" },
};

interface Scale {
  /** The lower bound of each step. */
  bounds: number[];
  labels: string[];
  token: string;
}

export const scales: Record<Metric, Scale> = {
  utilization: { bounds: [0, 5, 25, 50, 80], labels: ["Under 5%", "5–24%", "25–49%", "50–79%", "80% or more"], token: "--load" },
  temperature: { bounds: [0, 45, 60, 75, 85], labels: ["Under 45 °C", "45–59 °C", "60–74 °C", "75–84 °C", "85 °C or more"], token: "--heat" },
};

/** Returns the step of a measurement, from 1 to 5, or 0 if the value is absent or negative. */
export function stepOf(metric: Metric, value: number | undefined): number {
  return scales[metric].bounds.filter((bound) => (value ?? -1) >= bound).length;
}

export function stepColor(metric: Metric, step: number): string {
  return `${scales[metric].token}-${step}`;
}

/** Returns a measurement of anything that has both, such as a node, a GPU or a group's lists. */
export function measurement<T>(metric: Metric, source: { utilization_percent?: T; temperature_celsius?: T }): T | undefined {
  return metric === "utilization" ? source.utilization_percent : source.temperature_celsius;
}

export function formatCelsius(celsius: number | undefined): string {
  return celsius === undefined || celsius < 0 ? missing : `${celsius} °C`;
}

export function hasProblem(state: string, conditions: number): boolean {
  return state === "down" || state === "drain" || conditions > 0;
}

export function nodePath(name: string): string {
  return `/nodes/${encodeURIComponent(name)}`;
}

/** The suffixes with which sinfo marks a power state. */
const powerMarks: Record<string, string> = { "~": "powered down", "#": "powering up", "%": "powering down", "!": "to be powered down" };

/** Spells out sinfo's state, whose suffixes and abbreviations few users know. */
function describeState({ state, slurm_state }: NodeSummary): string {
  if (slurm_state.includes("*") && state === "down" && !slurm_state.startsWith("down")) {
    return "Not responding";
  }
  const word = slurm_state.replace(/\W+$/, "");
  const words: Record<string, string> = { inval: "Invalid", maint: "Maintenance", reboot: "Rebooting", mixed: nodeStates[state].label, unknown: nodeStates.unknown.label };
  const text = words[word] ?? humanize(word);
  const power = powerMarks[slurm_state.slice(-1)];
  if (!power) {
    return text;
  }
  return state === "off" ? humanize(power) : `${text}, ${power}`;
}

export function NodeState({ node }: { node: NodeSummary }) {
  return <Badge tone={nodeStates[node.state].tone}>{describeState(node)}</Badge>;
}
