// The cards about nodes: their health and their states.
import { ShieldCheck } from "lucide-preact";
import type { Schemas } from "../../api";
import { Card } from "../../components/layout";
import { Empty, Notice } from "../../components/states";
import { Badge, Meter, NodeLink, Time, type Tone } from "../../components/status";
import { formatCount, humanize, pluralize } from "../../format";
import { DriftEntry } from "../nodes/facts";

type Nodes = Schemas["NodeOverview"];

const severityTones: Record<Schemas["ConditionOverview"]["severity"], Tone> = { info: "neutral", application: "neutral", degraded: "warn", broken: "bad" };

export function Health({ nodes }: { nodes: Nodes }) {
  const count = nodes.condition_count;
  const unlisted = nodes.drift_count - nodes.drift.length;
  return (
    <Card title="Health" flush actions={count > 0 && <a class="small" href="/nodes?state=unhealthy">{pluralize(count, "open condition")}</a>}>
      {nodes.breaker_open && (
        <div class="card-body">
          <Notice tone="bad">A check failed on too many nodes at once, so its circuit breaker withholds evictions and repairs.</Notice>
        </div>
      )}
      {count === 0 && <Empty icon={ShieldCheck} tone="ok" title="No open health conditions" />}
      <div class="overview-conditions">
        {nodes.conditions.map((condition) => (
          <div key={condition.node + condition.summary}>
            <div class="row">
              <NodeLink name={condition.node} />
              <Badge tone={severityTones[condition.severity]}>{humanize(condition.severity)}</Badge>
              <span class="spacer" />
              <span class="small muted">
                <Time at={condition.since} relative />
              </span>
            </div>
            <div>{condition.summary}</div>
            {condition.blocks && <div class="small muted">New jobs are kept off this hardware.</div>}
          </div>
        ))}
        {nodes.drift.map((drift) => (
          <DriftEntry key={drift.nodes + drift.fact} drift={drift} />
        ))}
        {unlisted > 0 && (
          <div class="small muted">
            <code>muster health</code> lists {pluralize(unlisted, "more difference")} between like nodes.
          </div>
        )}
      </div>
    </Card>
  );
}

const states: { state: string; label: string; tone: Tone; isRare?: boolean }[] = [
  { state: "allocated", label: "Fully allocated", tone: "accent" },
  { state: "mixed", label: "Partly allocated", tone: "accent" },
  { state: "idle", label: "Idle", tone: "neutral" },
  { state: "reserved", label: "Reserved", tone: "neutral", isRare: true },
  { state: "off", label: "Powered off", tone: "neutral", isRare: true },
  { state: "drain", label: "Draining or drained", tone: "warn" },
  { state: "down", label: "Down", tone: "bad" },
  { state: "unknown", label: "Not registered", tone: "neutral", isRare: true },
];

export function NodeStates({ nodes }: { nodes: Nodes }) {
  const rows = states.map((row) => ({ ...row, count: nodes.states[row.state] ?? 0 })).filter((row) => row.count > 0 || !row.isRare);
  return (
    <Card title="Nodes" actions={<a class="small" href="/nodes">{pluralize(nodes.total, "node")}</a>}>
      <div class="overview-bars">
        {rows.map(({ state, label, tone, count }) => (
          <a key={state} href={`/nodes?state=${state}`}>
            <span class={count === 0 ? "muted" : undefined}>{label}</span>
            <span />
            <b class={count === 0 ? "muted" : undefined}>{formatCount(count)}</b>
            <Meter label={`of ${pluralize(nodes.total, "node")}`} total={nodes.total} parts={count > 0 ? [[count, tone]] : []} />
          </a>
        ))}
      </div>
    </Card>
  );
}
