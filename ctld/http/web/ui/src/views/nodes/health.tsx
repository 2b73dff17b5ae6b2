// A node's health conditions and history.
import { Lock } from "lucide-preact";
import { withParams, type Schemas } from "../../api";
import { Card } from "../../components/layout";
import { Empty } from "../../components/states";
import { Badge, JobLink, Time, type Tone } from "../../components/status";
import { humanize, pluralize } from "../../format";
import { useSession } from "../../session";
import { ClearCondition } from "./actions";

type Node = Schemas["Node"];
type Condition = Schemas["HealthCondition"];

const withheldEffects: Record<string, string> = {
  "dry-run": "No action was taken, because the health policy is in dry-run mode.",
  breaker: "Many nodes have this fault, so the circuit breaker withholds evictions and repairs.",
  override: "An operator has overridden it, so jobs still start here.",
};

function describeEffect({ action, withheld, device, indexes }: Condition): string {
  if (withheld) {
    return withheldEffects[withheld];
  }
  const subject = indexes?.length ? device : "the node";
  const effects: Record<string, string> = {
    record: "It is only recorded; jobs still start here.",
    drain: `New jobs stay off ${subject}.`,
    repair: `New jobs stay off ${subject} until it is repaired.`,
    fail: `Any jobs on ${subject} were stopped, and new jobs stay off it.`,
  };
  return effects[action];
}

const clearingRules: Record<string, string> = {
  probe: "The condition clears when the check no longer finds the fault.",
  event: "The condition clears after a reset or reboot, or when an operator clears it.",
  test: "The condition clears when the same test passes.",
};

const severityTones: Record<string, Tone> = { broken: "bad", degraded: "warn" };

function describeRepair({ device = "the node", phase, last_step, next_step }: Schemas["HealthRepair"]): string {
  const descriptions: Record<string, string> = {
    waiting: `Waiting to start the step "${next_step}" on ${device}.`,
    running: `The step "${last_step}" is running on ${device}.`,
    verifying: `Checking whether the step "${last_step}" has repaired ${device}.`,
  };
  return descriptions[phase] ?? "No automatic repair is left. An administrator needs to look at this node.";
}

export function Conditions({ name, health }: { name: string; health: Node["health"] }) {
  const { operator } = useSession();
  // An exhausted repair of a device continues as a repair of the node.
  const repairs = (health.repairs ?? []).filter((r) => r.phase !== "done" && !(r.device && r.phase === "exhausted"));
  if (health.conditions.length === 0 && repairs.length === 0) {
    return null;
  }
  return (
    <Card title="Open conditions" flush>
      <ul class="node-conditions">
        {health.conditions.map((c) => (
          <li key={`${c.owner} ${c.check} ${c.code} ${c.device}`}>
            <div class="row">
              <Badge tone={severityTones[c.severity] ?? "neutral"}>{humanize(c.severity)}</Badge>
              <strong>{c.device ? `${c.device}: ${c.summary}` : c.summary}</strong>
              <span class="spacer" />
              <span class="small muted">
                Since <Time at={c.first_time} />
                {c.count > 1 && `, seen ${pluralize(c.count, "time")}`}
              </span>
              {operator && c.owner !== "probe" && <ClearCondition node={name} condition={c} />}
            </div>
            <p class="muted">
              {describeEffect(c)} {clearingRules[c.owner]}
            </p>
            {c.evidence && <pre>{c.evidence}</pre>}
          </li>
        ))}
        {repairs.map((r) => (
          <li key={`repair ${r.device}`}>
            <div class="row">
              <Badge tone={r.phase === "exhausted" ? "warn" : "accent"}>Repair</Badge>
              <span>{describeRepair(r)}</span>
            </div>
            {r.error && <pre>{r.error}</pre>}
          </li>
        ))}
      </ul>
    </Card>
  );
}

const changeTypes: Record<string, [title: string, tone: Tone] | undefined> = {
  "node.up": ["Came up", "ok"],
  "node.down": ["Went down", "bad"],
  "node.not-responding": ["Stopped responding", "bad"],
  "node.responding": ["Responded again", "ok"],
  "node.drained": ["Drained", "warn"],
  "node.resumed": ["Resumed", "ok"],
  "node.invalid": ["Registered with a problem", "bad"],
  "health.raised": ["Fault found", "bad"],
  "health.updated": ["Condition changed", "warn"],
  "health.cleared": ["Condition cleared", "ok"],
  "health.repair-completed": ["Repaired", "ok"],
  "health.repair-failed": ["Repair failed", "bad"],
  "health.repair-exhausted": ["Needs a manual repair", "bad"],
  "health.test-passed": ["Test passed", "ok"],
  "health.test-failed": ["Test failed", "bad"],
  "health.straggler": ["Slowed down a job", "warn"],
  "job.interrupted": ["Interrupted job", "bad"],
};

export function History({ node }: { node: Node }) {
  if (node.history_hidden) {
    return (
      <Card title="History">
        <Empty icon={Lock} title="The history is private">
          Only operators and administrators can see it.
        </Empty>
      </Card>
    );
  }
  return (
    <Card title="History" actions={<a href={withParams("/incidents", { node: node.name })}>Incidents</a>}>
      {node.history.length === 0 ? (
        <Empty title="No recent changes" />
      ) : (
        <ol class="node-history" aria-label="Changes, newest first" tabIndex={0}>
          {node.history.map((change) => (
            <Change key={change.cursor} change={change} />
          ))}
        </ol>
      )}
    </Card>
  );
}

function Change({ change }: { change: Schemas["NodeChange"] }) {
  const [title, tone] = changeTypes[change.type] ?? [humanize(change.type.split(".")[1]), "neutral"];
  return (
    <li class={`tone-${tone}`}>
      <div>
        <strong>{title}</strong> {change.job && <JobLink id={change.job} />}
        {change.user && `by ${change.user}`}
        {change.detail && <p class="muted">{change.detail}</p>}
      </div>
      <span class="small muted">
        <Time at={change.time} />
      </span>
    </li>
  );
}
