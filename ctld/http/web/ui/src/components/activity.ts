// The values of a GPUActivity, as the pages of nodes and jobs show them.
import type { Schemas } from "../api";
import { formatBytes, formatPercent, missing } from "../format";

type Activity = Schemas["GPUActivity"];

export interface ActivityValue {
  label: string;
  format: (activity: Activity) => string;
}

function formatRates(received?: number, sent?: number): string {
  return received === undefined && sent === undefined ? missing : [received, sent].map((bytes) => (bytes === undefined ? missing : `${formatBytes(bytes)}/s`)).join(", ");
}

const values: ActivityValue[] = [
  { label: "SM activity", format: (a) => formatPercent(a.sm_percent) },
  { label: "SM occupancy", format: (a) => formatPercent(a.occupancy_percent) },
  { label: "Tensor activity", format: (a) => formatPercent(a.tensor_percent) },
  { label: "PCIe in, out", format: (a) => formatRates(a.pcie_received_bytes_per_second, a.pcie_sent_bytes_per_second) },
  { label: "GPU links in, out", format: (a) => formatRates(a.link_received_bytes_per_second, a.link_sent_bytes_per_second) },
];

/** Returns the values that any of the activities has measured. */
export function measuredActivity(activities: Activity[]): ActivityValue[] {
  return values.filter(({ format }) => activities.some((a) => format(a) !== missing));
}
