// Plain words for the causes and outcomes of incidents.
import type { Schemas } from "../../api";
import type { Tone } from "../../components/status";
import { humanize } from "../../format";

export type Incident = Schemas["Incident"];

const causes: Record<string, string> = {
  health_check: "Health check failed",
  not_responding: "Node stopped responding",
  reboot: "Node rebooted",
  node_down: "Node was set down",
  node_fault: "Node could not run the job",
  hang: "Job stopped making progress",
  straggler: "Node was too slow",
  drain: "Node was drained",
  crash: "Job crashed on healthy nodes",
  warning: "Job ended after a warning",
  freeze: "Job was frozen by its lease",
};

export function describeCause({ cause, evidence }: Incident): string {
  if (cause === "health_check" && /^gpu\d/.test(evidence)) {
    return "GPU fault";
  }
  return causes[cause] ?? humanize(cause);
}

const outcomes: Record<string, [string, Tone]> = {
  recovering: ["Recovering", "warn"],
  restarted_job: ["Restarted in place", "ok"],
  restarted_step: ["Step restarted", "ok"],
  continued: ["Continued", "ok"],
  shrunk: ["Continued on fewer nodes", "ok"],
  requeued: ["Requeued and restarted", "ok"],
  failed: ["Job failed", "bad"],
  cancelled: ["Job cancelled", "neutral"],
};

export function describeOutcome({ outcome, open, replacement }: Incident): [text: string, tone: Tone] {
  if (outcome === "restarted_job" && replacement) {
    return ["Restarted on a new node", "ok"];
  }
  if (outcome === "requeued" && open) {
    return ["Requeued, waiting", "warn"];
  }
  return outcomes[outcome] ?? [humanize(outcome), "neutral"];
}

/** Rounds down, so that an interrupted job never shows 100%. */
export function formatETTR(percent: number): string {
  return `${(Math.floor(percent * 10) / 10).toFixed(1)}%`;
}
