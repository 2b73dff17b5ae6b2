import type { Schemas } from "../../api";
import { Card, Legend } from "../../components/layout";
import { Time, type Tone } from "../../components/status";
import { formatDuration } from "../../format";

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

export function TimelineCard({ page }: { page: Schemas["JobPage"] }) {
  return (
    <Card title="Timeline">
      <div class="stack">
        <Phases page={page} />
        <ol class="milestones">
          {page.timeline.map((m) => (
            <li class={`tone-${tones[m.kind] ?? "neutral"}${m.time > page.now ? " future" : ""}`}>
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
function Phases({ page }: { page: Schemas["JobPage"] }) {
  const phases = page.attempts.flatMap((a) => {
    const end = a.end_time ?? page.now;
    const start = a.start_time ?? end;
    return [
      { name: "Waiting" as const, ms: start - a.queued_time },
      { name: "Running" as const, ms: end - start },
    ].filter((phase) => phase.ms > 0);
  });
  const total = (name: string) => phases.reduce((sum, phase) => sum + (phase.name === name ? phase.ms : 0), 0);
  const legend = Object.entries(phaseColors).filter(([name]) => total(name) > 0);
  if (legend.length === 0) {
    return null;
  }
  return (
    <div class="phases">
      <div aria-hidden="true">
        {phases.map((phase) => (
          <span style={{ flexGrow: phase.ms, background: `var(${phaseColors[phase.name]})` }} />
        ))}
      </div>
      <Legend items={legend.map(([label, color]) => ({ label, color, value: formatDuration(total(label)) }))} />
    </div>
  );
}
