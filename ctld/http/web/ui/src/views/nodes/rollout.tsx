// The progress of the rolling update, which administrators control with muster rollout.
import type { Schemas } from "../../api";
import { Card } from "../../components/layout";
import { Badge, JobLink, Meter, NodeLink, Time, type Tone } from "../../components/status";
import { formatCount, humanize, pluralize } from "../../format";

type Rollout = Schemas["Rollout"];
type Group = Schemas["RolloutGroup"];

const stateTones: Record<string, Tone> = { running: "accent", paused: "warn", stopped: "bad" };
/** The phases that are not listed are those of nodes in progress. */
const phaseTones: Record<string, Tone> = { queued: "neutral", updated: "ok", failed: "bad", skipped: "warn" };
const toneOf = (group: Group) => phaseTones[group.phase] ?? "accent";

const maxGroups = 12;
const maxJobLinks = 10;

export function describeProgress(rollout: Rollout): string {
  return `${formatCount(rollout.updated_count)} of ${pluralize(rollout.node_count, "node")} updated`;
}

export function RolloutState({ rollout: { state }, prefix }: { rollout: Rollout; prefix?: string }) {
  return <Badge tone={stateTones[state] ?? "neutral"}>{prefix ? `${prefix} ${state}` : humanize(state)}</Badge>;
}

function GroupRow({ group }: { group: Group }) {
  const jobs = group.job_ids ?? [];
  return (
    <li>
      <span>
        <Badge tone={toneOf(group)}>{humanize(group.phase)}</Badge>
      </span>
      <p>
        {group.node_count === 1 ? <NodeLink name={group.nodes} /> : group.nodes}
        {group.detail && `: ${group.detail}`}
        {jobs.length > 0 && <span class="small muted"> · Open {jobs.length === 1 ? "job" : "jobs"} {jobs.slice(0, maxJobLinks).flatMap((id, i) => [i > 0 && ", ", <JobLink id={String(id)} />])}</span>}
      </p>
      <span class="small muted">
        <Time at={group.since_time} relative />
      </span>
    </li>
  );
}

export function RolloutCard({ rollout }: { rollout: Rollout }) {
  const progress = describeProgress(rollout);
  const unlisted = rollout.groups.slice(maxGroups).reduce((sum, group) => sum + group.node_count, 0);
  const count = (tone: Tone) => rollout.groups.reduce((sum, group) => sum + (toneOf(group) === tone ? group.node_count : 0), 0);
  const tones: Tone[] = ["ok", "accent", "bad", "warn"];
  return (
    <Card title="Rolling update" actions={<RolloutState rollout={rollout} />}>
      <div class="stack">
        <p>
          <strong>{progress}.</strong> {rollout.summary}
        </p>
        <Meter label={progress} total={rollout.node_count} parts={tones.map((tone) => [count(tone), tone])} />
        <ul class="node-rollout" aria-label="Nodes of the rolling update">
          {rollout.groups.slice(0, maxGroups).map((group) => (
            <GroupRow key={group.nodes} group={group} />
          ))}
        </ul>
        <p class="small muted">
          Started by {rollout.started_by}, <Time at={rollout.start_time} />
          {rollout.program && <>, with <code>{rollout.program}</code></>}. Administrators control it with <code>muster rollout</code>
          {unlisted > 0 && `, which also lists the other ${pluralize(unlisted, "node")}`}.
        </p>
      </div>
    </Card>
  );
}
