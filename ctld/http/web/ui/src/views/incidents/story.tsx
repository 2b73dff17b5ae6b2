// The events of an incident, from the evidence to the restart.
import type { ComponentChildren } from "preact";
import type { Schemas } from "../../api";
import { NodeLink, type Tone } from "../../components/status";
import { formatDuration, formatTime, humanize } from "../../format";
import { addSeconds, compareTimes, secondsBetween, type Timestamp } from "../../time";
import { describeCause, type Incident } from "./wording";

type Detail = Schemas["IncidentDetail"];
type Condition = Schemas["IncidentCondition"];

interface StoryEvent {
  /** Absent if the event is still awaited. */
  at?: Timestamp;
  /** The event happened at an unknown time before at. */
  isBound?: boolean;
  tone: Tone;
  title: string;
  body?: ComponentChildren;
}

const actions: Record<string, string> = {
  record: "record the fault",
  drain: "keep new jobs away",
  repair: "keep new jobs away and repair it once its jobs have ended",
  fail: "stop its jobs at once and keep new jobs away",
};

const faults: Record<string, string> = {
  not_responding: "No heartbeat from here on",
  hang: "Last sign of progress",
};

function faultEvent(incident: Detail, condition?: Condition): StoryEvent {
  if (incident.leaderless) {
    const { start_time, end_time } = incident.leaderless;
    const body = `The cluster had no leader from ${formatTime(start_time)} to ${formatTime(end_time)}, and the node fell silent in that time or right after it. The times on this page count from its end, so the job may have lost more.`;
    return { at: incident.fault_time, isBound: true, tone: "bad", title: "The node's last heartbeat is unknown", body };
  }
  const evidence = condition?.evidence || incident.evidence;
  return { at: incident.fault_time, tone: "bad", title: faults[incident.cause] ?? describeCause(incident), body: evidence && <pre>{evidence}</pre> };
}

function detectionEvent(incident: Incident, condition?: Condition): StoryEvent {
  const at = incident.detect_time;
  if (!condition || !incident.node) {
    return { at, tone: "warn", title: "Detected", body: `${describeCause(incident)}, which interrupted the job.` };
  }
  const body = (
    <>
      The <code>{condition.check}</code> check marked {condition.device && `${condition.device} of `}
      <NodeLink name={incident.node} /> as {condition.severity}. The policy is to {actions[condition.action] ?? condition.action}.
    </>
  );
  return { at, tone: "warn", title: "Health condition raised", body };
}

function fenceEvent(incident: Incident): StoryEvent {
  const at = incident.fence_time;
  if (!at) {
    return { tone: "warn", title: "Stopping the job", body: "Waiting until its processes have exited, or until the lease of an unreachable node has expired." };
  }
  const requeued = incident.outcome === "requeued" ? " The job returned to the queue." : "";
  return { at, tone: "accent", title: "Fenced", body: `The interrupted processes have stopped and can no longer write.${requeued}` };
}

const resumptions: Record<string, string> = {
  restarted_job: "Job restarted in its allocation",
  restarted_step: "Step ready to launch again",
  continued: "Job continued",
  shrunk: "Job continued without the node",
  requeued: "Job started again",
};

function outcomeEvent(incident: Incident): StoryEvent {
  const { outcome, replacement, node } = incident;
  if (incident.open) {
    const body = (
      <>
        See <a href={`/jobs/${incident.job}`}>the job's page</a> for the reason.
      </>
    );
    return { tone: "warn", title: outcome === "requeued" ? "Waiting in the queue" : "Waiting to resume", body };
  }
  if (!incident.resume_time) {
    const at = addSeconds(incident.fault_time!, incident.lost_seconds);
    const titles: Record<string, string> = { failed: "Job failed", cancelled: "Job was cancelled or timed out before it resumed" };
    return { at, tone: outcome === "failed" ? "bad" : "neutral", title: titles[outcome] ?? "Job completed" };
  }
  const body = replacement && node && (
    <>
      {incident.replacement_source === "own_spare" && "The job's spare node "}
      <NodeLink name={replacement} /> replaced <NodeLink name={node} />.
    </>
  );
  return { at: incident.resume_time, tone: "ok", title: resumptions[outcome] ?? "Job resumed", body };
}

const nodeChanges: Record<string, string> = {
  cleared: "Condition cleared",
  "repair-exhausted": "Automatic repair ended",
};

/** Returns the events in order, with the awaited events last. */
function listEvents(incident: Detail, condition?: Condition): StoryEvent[] {
  const events = [faultEvent(incident, condition), detectionEvent(incident, condition)];
  if (incident.fence_time || incident.open) {
    events.push(fenceEvent(incident));
  }
  events.push(outcomeEvent(incident));
  if (incident.first_step_time) {
    events.push({ at: incident.first_step_time, tone: "ok", title: "First step started" });
  }
  if (incident.first_progress_time) {
    events.push({ at: incident.first_progress_time, tone: "ok", title: "First progress", body: "The job is productive again." });
  }
  // The first change raised the condition, which detectionEvent covers.
  for (const { time: at, kind, detail } of condition?.changes.slice(1) ?? []) {
    events.push({ at, tone: "neutral", title: `${nodeChanges[kind] ?? humanize(kind)} on ${incident.node}`, body: detail && detail[0].toUpperCase() + detail.slice(1) });
  }
  return events.sort((a, b) => compareTimes(a.at, b.at));
}

/** Formats a duration, with tenths of a second if it is short. */
export function formatPhase(seconds: number): string {
  return seconds >= 1 && seconds < 60 ? `${seconds.toFixed(1)}s` : formatDuration(seconds);
}

export function Story({ incident, condition }: { incident: Detail; condition?: Condition }) {
  const faultAt = incident.fault_time!;
  return (
    <ol class="incident-story">
      {listEvents(incident, condition).map(({ at, isBound, tone, title, body }) => (
        <li class={at ? `tone-${tone}` : `tone-${tone} awaited`}>
          <div class="incident-when">
            {isBound ? "Unknown" : at ? <time dateTime={at}>{formatTime(at)}</time> : "Pending"}
            {at !== undefined && at > faultAt && <span class="small muted">+{formatPhase(secondsBetween(faultAt, at))}</span>}
          </div>
          <div class="incident-event">
            <h3>{title}</h3>
            {body && <div class="muted">{body}</div>}
          </div>
        </li>
      ))}
    </ol>
  );
}
