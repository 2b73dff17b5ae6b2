// The values of a GPUActivity, as the pages of nodes and jobs show them.
import type { Schemas } from "../api";
import { formatMegabytes, formatPercent, missing } from "../format";

type Activity = Schemas["GPUActivity"];

export interface ActivityValue {
  label: string;
  format: (activity: Activity) => string;
}

function formatRates(received: number | null, sent: number | null): string {
  return received === null && sent === null ? missing : [received, sent].map((mb) => (mb === null ? missing : `${formatMegabytes(mb)}/s`)).join(", ");
}

const values: ActivityValue[] = [
  { label: "SM activity", format: (a) => formatPercent(a.sm_percent) },
  { label: "SM occupancy", format: (a) => formatPercent(a.occupancy_percent) },
  { label: "Tensor activity", format: (a) => formatPercent(a.tensor_percent) },
  { label: "PCIe in, out", format: (a) => formatRates(a.pcie_received_mb_per_s, a.pcie_sent_mb_per_s) },
  { label: "GPU links in, out", format: (a) => formatRates(a.link_received_mb_per_s, a.link_sent_mb_per_s) },
];

/** Returns the values that any of the activities has measured. */
export function measuredActivity(activities: Activity[]): ActivityValue[] {
  return values.filter(({ format }) => activities.some((a) => format(a) !== missing));
}
