import { withParams, type Schemas } from "../../api";
import { Card } from "../../components/layout";
import { Empty } from "../../components/states";
import { Badge, Time, type Tone } from "../../components/status";
import { humanize } from "../../format";
import { useQuery } from "../../query";

type Event = Schemas["NotableEvent"];

const kinds: Record<string, [label: string, tone: Tone]> = {
  "job.interrupted": ["Job interrupted", "bad"],
  "job.recovered": ["Job recovered", "ok"],
  "node.up": ["Node up", "ok"],
  "node.down": ["Node down", "bad"],
  "node.not-responding": ["Not responding", "bad"],
  "node.responding": ["Responding", "ok"],
  "node.drained": ["Node drained", "warn"],
  "node.resumed": ["Node resumed", "ok"],
  "node.invalid": ["Node invalid", "bad"],
  "health.raised": ["Fault found", "bad"],
  "health.cleared": ["Fault cleared", "ok"],
  "health.breaker-opened": ["Breaker opened", "bad"],
  "health.breaker-closed": ["Breaker closed", "ok"],
  "health.test-failed": ["Test failed", "bad"],
  "health.repair-failed": ["Repair failed", "bad"],
  "health.repair-exhausted": ["Repair exhausted", "bad"],
  "health.repair-completed": ["Repaired", "ok"],
  "health.straggler": ["Straggler", "warn"],
  "controller.elected": ["Leader elected", "accent"],
  "controller.outage": ["Outage", "bad"],
};

export function Events({ events, hasMore }: { events: Event[]; hasMore: boolean }) {
  const [query, setQuery] = useQuery();
  const showsAll = query.events === "all";
  const actions = (
    <>
      <a class="small" href="/incidents">All incidents</a>
      {(hasMore || showsAll) && <button onClick={() => setQuery({ events: showsAll ? undefined : "all" })}>{showsAll ? "Fewer events" : "More events"}</button>}
    </>
  );
  return (
    <Card title="Recent events" flush actions={actions}>
      {events.length === 0 && <Empty title="No notable events">Faults, drained nodes, interrupted jobs and failovers appear here.</Empty>}
      <div class="overview-events">
        {events.map((event) => (
          <EventRow key={event.cursor} event={event} />
        ))}
      </div>
      {showsAll && (
        <p class="overview-note small muted">
          <code>muster events</code> also lists older and routine events.
        </p>
      )}
    </Card>
  );
}

function EventRow({ event }: { event: Event }) {
  const [label, tone] = kinds[event.type] ?? [humanize(event.type.replace("health.", "").replace(".", " ")), "neutral"];
  const href = subjectPath(event);
  return (
    <div>
      <span>
        <Badge tone={tone}>{label}</Badge>
      </span>
      {href ? <a class="overview-subject" href={href}>{event.message}</a> : <span>{event.message}</span>}
      <span class="small muted">
        <Time at={event.time} relative />
      </span>
    </div>
  );
}

function subjectPath(event: Event): string | undefined {
  if (event.job_id) {
    return withParams("/incidents", { job: event.job_id, at: event.time, failed: event.failed_node });
  }
  return event.node && `/nodes/${encodeURIComponent(event.node)}`;
}
