import { useResource, withParams, type Schemas } from "../../api";
import { Card, Facts, Legend, Page } from "../../components/layout";
import { Load } from "../../components/states";
import { JobLink, NodeLink, type Tone } from "../../components/status";
import { pluralize } from "../../format";
import { secondsBetween, type Timestamp } from "../../time";
import { formatPhase, Story } from "./story";
import { FailedNodes, OutcomeBadge } from "./table";
import { describeCause, formatETTR, type Incident } from "./wording";

type Detail = Schemas["IncidentDetail"];

const parent = { href: "/incidents", label: "Incidents" };

export function IncidentView({ id }: { id: string }) {
  const resource = useResource<Detail>(`/incidents/${encodeURIComponent(id)}`);
  const incident = resource.data;
  const title = incident ? describeCause(incident) + (incident.node ? ` on ${incident.node}` : "") : `Incident ${id}`;
  return (
    <Page title={title} parent={parent} status={incident && <OutcomeBadge incident={incident} />} subtitle={incident?.evidence}>
      <Load resource={resource}>
        {(detail) => (
          <>
            <Card title={summarize(detail)}>
              <Phases incident={detail} />
            </Card>
            <div class="split">
              <Card title="From evidence to restart">
                <Story incident={detail} condition={detail.condition} />
              </Card>
              <Card title="Details">
                <Details incident={detail} />
              </Card>
            </div>
          </>
        )}
      </Load>
    </Page>
  );
}

function summarize(incident: Detail): string {
  const lost = (incident.leaderless ? "at least " : "") + formatPhase(incident.lost_seconds);
  if (incident.open) {
    return `Job ${incident.job} has been interrupted for ${lost}`;
  }
  if (!incident.resume_time) {
    return `Job ${incident.job} ended ${lost} after the fault`;
  }
  return `Job ${incident.job} was ${incident.first_progress_time ? "productive" : "running"} again ${lost} after the fault`;
}

interface Phase {
  label: string;
  tone: Tone;
  seconds: number;
}

/** Divides the lost time into consecutive phases. An unfinished phase takes the rest. */
function listPhases(incident: Incident): Phase[] {
  const boundaries: [string, Tone, Timestamp | undefined][] = [
    ["Detect", "bad", incident.detect_time],
    ["Stop and fence", "warn", incident.fence_time],
    [incident.outcome === "requeued" ? "Wait in the queue" : "Replace and restart", "accent", incident.resume_time],
    ["Reach first progress", "ok", incident.first_progress_time],
  ];
  let from = 0;
  const end = incident.lost_seconds;
  const phases: Phase[] = [];
  for (const [label, tone, time] of boundaries) {
    const until = Math.max(from, Math.min(time ? secondsBetween(incident.fault_time!, time) : end, end));
    if (time || until > from) {
      phases.push({ label, tone, seconds: until - from });
    }
    from = until;
  }
  return phases;
}

function Phases({ incident }: { incident: Incident }) {
  const phases = listPhases(incident);
  return (
    <div class="chart">
      <div class="incident-phases" aria-hidden="true">
        {phases.map(({ tone, seconds }) => (
          <span class={`tone-${tone}`} style={{ flexGrow: (100 * seconds) / (incident.lost_seconds || 1) }} />
        ))}
      </div>
      <Legend items={phases.map(({ label, tone, seconds }) => ({ label, color: `--${tone}-fill`, value: formatPhase(seconds) }))} />
    </div>
  );
}

function Details({ incident }: { incident: Detail }) {
  const ettr = incident.ettr_percent;
  const job = (
    <>
      <JobLink id={incident.job} /> {incident.job_name}
    </>
  );
  return (
    <Facts
      items={[
        ["Job", job],
        ["User", incident.user],
        ["Team", incident.account],
        ["Failed node", incident.node && <FailedNodes incident={incident} />],
        ["Replacement", incident.replacement && <NodeLink name={incident.replacement} />],
        ["Job's ETTR", ettr !== undefined && `${formatETTR(ettr)} productive`],
        ["Job's history", <a href={withParams("/incidents", { job: incident.job })}>{pluralize(incident.job_incident_count, "incident")}</a>],
        ["Node's history", incident.node && <a href={withParams("/incidents", { node: incident.node })}>Incidents on {incident.node}</a>],
      ]}
    />
  );
}
