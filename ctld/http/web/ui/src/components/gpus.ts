// The words for the counts of GPUs by type, which the overview and the submit form share.
import type { Schemas } from "../api";
import { formatCount } from "../format";

export type GPUCount = Schemas["GPUCount"];

export function gpuTypeName(count: GPUCount): string {
  return count.type ?? count.gres;
}

/** Rounds down, because the shards that are left of a GPU are not a free GPU. */
export function formatGPUs(n: number): string {
  return formatCount(Math.floor(10 * n) / 10);
}

export function describeFree(count: GPUCount): string {
  return `${formatGPUs(count.free)} free of ${formatGPUs(count.total)}`;
}
