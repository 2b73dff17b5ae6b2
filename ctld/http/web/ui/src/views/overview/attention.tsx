// What is out of order: interrupted jobs, dead nodes and a rolling update.
import type { ComponentChildren } from "preact";
import type { Schemas } from "../../api";
import { Card } from "../../components/layout";
import { Badge, JobLink, NodeLink, Time } from "../../components/status";
import { pluralize } from "../../format";
import { describeCause } from "../incidents/wording";
import { describeProgress, RolloutState } from "../nodes/rollout";

export function Attention({ attention }: { attention: Schemas["Attention"] }) {
  const { interrupted = [], down = [], rollout } = attention;
  if (interrupted.length + down.length === 0 && !rollout) {
    return null;
  }
  const moreJobs = attention.interrupted_count - interrupted.length;
  const moreNodes = attention.down_count - down.length;
  return (
    <Card title="Needs attention" flush>
      <div class="overview-events">
        {interrupted.map((job) => (
          <InterruptedJob key={job.incident.id} job={job} />
        ))}
        {moreJobs > 0 && (
          <Row>
            <a href="/incidents">{pluralize(moreJobs, "more interrupted job")}</a>
          </Row>
        )}
        {down.map(({ name, responding, reason }) => (
          <Row key={name} badge={<Badge tone="bad">{responding ? "Node down" : "Not responding"}</Badge>}>
            <NodeLink name={name} /> takes no jobs{reason ? `: ${reason}` : "."}
          </Row>
        ))}
        {moreNodes > 0 && (
          <Row>
            <a href="/nodes?state=down">{pluralize(moreNodes, "more node")} down</a>
          </Row>
        )}
        {rollout && <Rollout rollout={rollout} />}
      </div>
    </Card>
  );
}

function Row({ badge, aside, children }: { badge?: ComponentChildren; aside?: ComponentChildren; children: ComponentChildren }) {
  return (
    <div>
      <span>{badge}</span>
      <p>{children}</p>
      <span class="small muted">{aside}</span>
    </div>
  );
}

function InterruptedJob({ job: { name, incident, vacancies } }: { job: Schemas["InterruptedJob"] }) {
  const state = vacancies ? `waits for a replacement for ${vacancies}` : incident.outcome === "requeued" ? "waits in the queue again" : "is recovering";
  return (
    <Row badge={<Badge tone="warn">Job interrupted</Badge>} aside={<Time at={incident.detect_time} relative />}>
      Job <JobLink id={incident.job} /> ({name}) of {incident.user} {state}. Cause: <a href={`/incidents/${incident.id}`}>{describeCause(incident)}</a>
    </Row>
  );
}

function Rollout({ rollout }: { rollout: Schemas["Rollout"] }) {
  const first = rollout.groups[0]; // it has failed or is in progress, if any has
  return (
    <Row badge={<RolloutState rollout={rollout} prefix="Update" />} aside={<Time at={rollout.start_time} relative />}>
      <a href="/nodes">Rolling update</a>: {describeProgress(rollout)}. {rollout.summary} {first?.detail && `${first.nodes}: ${first.detail}.`}
    </Row>
  );
}
