import { useResource, withParams, type Schemas } from "../../api";
import { Card, Facts, Legend, Page } from "../../components/layout";
import { Load } from "../../components/states";
import { JobLink, NodeLink, type Tone } from "../../components/status";
import { pluralize } from "../../format";
import { formatPhase, Story } from "./story";
import { FailedNodes, OutcomeBadge } from "./table";
import { describeCause, formatETTR, parseTime, type Incident } from "./wording";

type Detail = Schemas["IncidentDetail"];

const parent = { href: "/incidents", label: "Incidents" };

export function IncidentView({ id }: { id: string }) {
  const resource = useResource<Detail>(`/incidents/${encodeURIComponent(id)}`);
  const incident = resource.data?.incident;
  const title = incident ? describeCause(incident) + (incident.node && ` on ${incident.node}`) : `Incident ${id}`;
  return (
    <Page title={title} parent={parent} status={incident && <OutcomeBadge incident={incident} />} subtitle={incident?.evidence}>
      <Load resource={resource}>
        {(detail) => (
          <>
            <Card title={summarize(detail.incident)}>
              <Phases incident={detail.incident} />
            </Card>
            <div class="split">
              <Card title="From evidence to restart">
                <Story incident={detail.incident} condition={detail.condition} />
              </Card>
              <Card title="Details">
                <Details detail={detail} />
              </Card>
            </div>
          </>
        )}
      </Load>
    </Page>
  );
}

function summarize(incident: Incident): string {
  const lost = formatPhase(incident.lost_ms);
  if (incident.open) {
    return `Job ${incident.job} has been interrupted for ${lost}`;
  }
  if (!incident.resumed_at) {
    return `Job ${incident.job} ended ${lost} after the fault`;
  }
  return `Job ${incident.job} was ${incident.first_progress_at ? "productive" : "running"} again ${lost} after the fault`;
}

interface Phase {
  label: string;
  tone: Tone;
  ms: number;
}

/** Divides the lost time into consecutive phases. An unfinished phase takes the rest. */
function listPhases(incident: Incident): Phase[] {
  const boundaries: [string, Tone, string | null][] = [
    ["Detect", "bad", incident.detected_at],
    ["Stop and fence", "warn", incident.fenced_at],
    [incident.outcome === "requeued" ? "Wait in the queue" : "Replace and restart", "accent", incident.resumed_at],
    ["Reach first progress", "ok", incident.first_progress_at],
  ];
  let from = parseTime(incident.fault_at) ?? 0;
  const end = from + incident.lost_ms;
  const phases: Phase[] = [];
  for (const [label, tone, time] of boundaries) {
    const until = Math.max(from, Math.min(parseTime(time) ?? end, end));
    if (time || until > from) {
      phases.push({ label, tone, ms: until - from });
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
        {phases.map(({ tone, ms }) => (
          <span class={`tone-${tone}`} style={{ flexGrow: ms }} />
        ))}
      </div>
      <Legend items={phases.map(({ label, tone, ms }) => ({ label, color: `--${tone}-fill`, value: formatPhase(ms) }))} />
    </div>
  );
}

function Details({ detail }: { detail: Detail }) {
  const { incident, ettr_percent: ettr } = detail;
  const job = (
    <>
      <JobLink id={incident.job} /> {detail.job_name}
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
        ["Job's history", <a href={withParams("/incidents", { job: incident.job })}>{pluralize(detail.job_incidents, "incident")}</a>],
        ["Node's history", incident.node && <a href={withParams("/incidents", { node: incident.node })}>Incidents on {incident.node}</a>],
      ]}
    />
  );
}
