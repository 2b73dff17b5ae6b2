import type { Schemas } from "../../api";
import { Card, Legend } from "../../components/layout";
import { Time, type Tone } from "../../components/status";
import { formatDuration } from "../../format";
import { secondsBetween } from "../../time";

type Milestone = Schemas["JobMilestone"];

const tones: Partial<Record<Milestone["kind"], Tone>> = {
  started: "accent",
  recovered: "ok",
  resized: "accent",
  completed: "ok",
  postponed: "warn",
  suspended: "warn",
  preempted: "warn",
  requeued: "warn",
  interrupted: "bad",
  failed: "bad",
};

export function TimelineCard({ job }: { job: Schemas["Job"] }) {
  return (
    <Card title="Timeline">
      <div class="stack">
        <Phases job={job} />
        <ol class="milestones">
          {job.timeline.map((m) => (
            <li class={`tone-${tones[m.kind] ?? "neutral"}${m.time > job.time ? " future" : ""}`}>
              <strong>{m.incident ? <a href={`/incidents/${m.incident}`}>{m.title}</a> : m.title}</strong>
              <Time at={m.time} />
              {m.detail && <p>{m.detail}</p>}
            </li>
          ))}
        </ol>
      </div>
    </Card>
  );
}

const phaseColors = { Waiting: "--warn-fill", Running: "--accent-fill" };

/** A bar of the job's life so far, to scale. */
function Phases({ job }: { job: Schemas["Job"] }) {
  const phases = job.attempts.flatMap((a) => {
    const end = a.end_time ?? job.time;
    const start = a.start_time ?? end;
    return [
      { name: "Waiting" as const, seconds: secondsBetween(a.queued_time, start) },
      { name: "Running" as const, seconds: secondsBetween(start, end) },
    ].filter((phase) => phase.seconds > 0);
  });
  const total = (name: string) => phases.reduce((sum, phase) => sum + (phase.name === name ? phase.seconds : 0), 0);
  const lifetime = total("Waiting") + total("Running");
  const legend = Object.entries(phaseColors).filter(([name]) => total(name) > 0);
  if (legend.length === 0) {
    return null;
  }
  return (
    <div class="phases">
      <div aria-hidden="true">
        {phases.map((phase) => (
          <span style={{ flexGrow: (100 * phase.seconds) / lifetime, background: `var(${phaseColors[phase.name]})` }} />
        ))}
      </div>
      <Legend items={legend.map(([label, color]) => ({ label, color, value: formatDuration(total(label)) }))} />
    </div>
  );
}
