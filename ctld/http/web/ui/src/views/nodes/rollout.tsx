// The progress of the rolling update, which administrators control with muster rollout.
import type { Schemas } from "../../api";
import { Card } from "../../components/layout";
import { Badge, Meter, NodeLink, Time, type Tone } from "../../components/status";
import { Table, type Column } from "../../components/table";
import { formatCount, humanize, pluralize } from "../../format";

type Group = Schemas["RolloutGroup"];

const stateTones: Record<string, Tone> = { running: "accent", paused: "warn", stopped: "bad" };
/** The phases that are not listed are those of nodes in progress. */
const phaseTones: Record<string, Tone> = { queued: "neutral", updated: "ok", failed: "bad", skipped: "warn" };
const toneOf = (group: Group) => phaseTones[group.phase] ?? "accent";

const columns: Column<Group>[] = [
  { header: "Nodes", layout: "truncate", cell: (group) => (group.node_count === 1 ? <NodeLink name={group.nodes} /> : group.nodes) },
  { header: "Phase", cell: (group) => <Badge tone={toneOf(group)}>{humanize(group.phase)}</Badge> },
  { header: "Since", cell: (group) => <Time at={group.since_time} relative /> },
  { header: "Detail", layout: "wrap", cell: (group) => group.detail },
];

export function RolloutCard({ rollout }: { rollout: Schemas["Rollout"] }) {
  const progress = `${formatCount(rollout.updated_count)} of ${pluralize(rollout.node_count, "node")} updated`;
  const count = (tone: Tone) => rollout.groups.reduce((sum, group) => sum + (toneOf(group) === tone ? group.node_count : 0), 0);
  const tones: Tone[] = ["ok", "accent", "bad", "warn"];
  return (
    <Card title="Rolling update" actions={<Badge tone={stateTones[rollout.state] ?? "neutral"}>{humanize(rollout.state)}</Badge>}>
      <div class="stack">
        <p>
          <strong>{progress}.</strong> {rollout.summary}
        </p>
        <Meter label={progress} total={rollout.node_count} parts={tones.map((tone) => [count(tone), tone])} />
        <Table label="Nodes of the rolling update" columns={columns} rows={rollout.groups} rowKey={(group) => group.nodes} />
      </div>
    </Card>
  );
}
