// Small indicators of state and time.
import type { ComponentChildren } from "preact";
import { formatRelative, formatTime, humanize, missing } from "../format";
import type { Timestamp } from "../time";

export type Tone = "accent" | "ok" | "warn" | "bad" | "neutral";

export function Badge({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return <span class={`badge tone-${tone}`}>{children}</span>;
}

const jobTones: Record<string, Tone> = {
  RUNNING: "accent",
  CONFIGURING: "accent",
  COMPLETING: "accent",
  COMPLETED: "ok",
  PENDING: "warn",
  SUSPENDED: "warn",
  FAILED: "bad",
  NODE_FAIL: "bad",
  BOOT_FAIL: "bad",
  OUT_OF_MEMORY: "bad",
  TIMEOUT: "bad",
  DEADLINE: "bad",
};

/** Shows a job state that is named as in squeue, such as NODE_FAIL. */
export function JobState({ state }: { state: string }) {
  return <Badge tone={jobTones[state] ?? "neutral"}>{humanize(state)}</Badge>;
}

/** A bar of consecutive parts of a total. The label describes it to screen readers. */
export function Meter({ label, total, parts }: { label: string; total: number; parts: [value: number, tone: Tone][] }) {
  return (
    <div class="meter" role="img" aria-label={label}>
      {parts.map(([value, tone]) => (
        <span class={`tone-${tone}`} style={{ width: `${total > 0 ? (100 * value) / total : 0}%` }} />
      ))}
    </div>
  );
}

/** Shows a time, and the full date when the pointer rests on it. */
export function Time({ at, relative }: { at?: Timestamp; relative?: boolean }) {
  if (!at) {
    return <span class="muted">{missing}</span>;
  }
  return (
    <time dateTime={at} title={new Date(at).toString()}>
      {relative ? formatRelative(at) : formatTime(at)}
    </time>
  );
}

export function JobLink({ id }: { id: string }) {
  return <a href={`/jobs/${encodeURIComponent(id)}`}>{id}</a>;
}

export function NodeLink({ name }: { name: string }) {
  return <a href={`/nodes/${encodeURIComponent(name)}`}>{name}</a>;
}
