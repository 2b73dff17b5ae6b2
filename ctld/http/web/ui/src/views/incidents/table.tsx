import { Badge, JobLink, NodeLink, Time } from "../../components/status";
import { Table, type Column } from "../../components/table";
import { formatDuration, missing } from "../../format";
import { describeCause, describeOutcome, type Incident } from "./wording";
import "./incidents.css";

export function OutcomeBadge({ incident }: { incident: Incident }) {
  const [text, tone] = describeOutcome(incident);
  return <Badge tone={tone}>{text}</Badge>;
}

function CauseCell({ incident }: { incident: Incident }) {
  return (
    <div class="incident-cause">
      <a href={`/incidents/${incident.id}`}>{describeCause(incident)}</a>
      <span class="small muted">{incident.evidence}</span>
    </div>
  );
}

export function FailedNodes({ incident }: { incident: Incident }) {
  if (!incident.node) {
    return <span class="muted">{missing}</span>;
  }
  return (
    <>
      <NodeLink name={incident.node} />
      {incident.other_nodes && ` and ${incident.other_nodes}`}
    </>
  );
}

const columns: Column<Incident>[] = [
  { header: "Cause", layout: "wrap", cell: (i) => <CauseCell incident={i} /> },
  { header: "Detected", cell: (i) => <Time at={i.detect_time} /> },
  { header: "Job", cell: (i) => <JobLink id={i.job} /> },
  { header: "User", cell: (i) => i.user },
  { header: "Node", cell: (i) => <FailedNodes incident={i} /> },
  { header: "Outcome", cell: (i) => <OutcomeBadge incident={i} /> },
  { header: "Time lost", layout: "numeric", cell: (i) => formatDuration(i.lost_seconds) },
];

const omittedHeaders = { job: ["Job", "User"], node: ["Node"] };

/** Lists incidents. The page of a job or node omits the columns that would repeat its subject. */
export function IncidentTable({ incidents, omit }: { incidents: Incident[]; omit?: "job" | "node" }) {
  const shown = columns.filter(({ header }) => !omit || !omittedHeaders[omit].includes(header));
  return <Table label="Incidents" columns={shown} rows={incidents} rowKey={(i) => i.id + i.detect_time} />;
}
