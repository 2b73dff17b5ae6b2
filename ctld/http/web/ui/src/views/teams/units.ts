// Names and amounts of a TRES, such as gres/gpu or mem.
import { formatBytes, formatCount, MiB } from "../../format";

export interface Unit {
  /** Such as "GPUs". */
  name: string;
  /** Such as "GPU-hours". */
  hoursName: string;
  format(amount: number): string;
  formatHours(hours: number): string;
}

const nouns: Record<string, string> = { "gres/gpu": "GPU", cpu: "CPU", node: "Node" };

export function unitOf(tres: string): Unit {
  if (tres === "mem") {
    return { name: "Memory", hoursName: "GiB-hours", format: (amount) => formatBytes(amount * MiB), formatHours: (hours) => formatHours(hours / 1024) };
  }
  const noun = nouns[tres];
  return { name: noun ? `${noun}s` : tres, hoursName: noun ? `${noun}-hours` : `${tres} hours`, format: formatCount, formatHours };
}

function formatHours(hours: number): string {
  return hours.toLocaleString("en-US", { maximumFractionDigits: hours < 10 ? 2 : 0 });
}
