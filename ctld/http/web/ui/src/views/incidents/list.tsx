import { ShieldCheck } from "lucide-preact";
import { useEffect } from "preact/hooks";
import { useLocation } from "preact-iso/router";
import { useResource, withParams, type Schemas } from "../../api";
import { Card, Page, Segmented, Stat } from "../../components/layout";
import { Empty, Load } from "../../components/states";
import { formatCount, formatDuration, missing, pluralize } from "../../format";
import { useQuery } from "../../query";
import { addSeconds, currentMinute } from "../../time";
import { IncidentTable } from "./table";
import { formatETTR } from "./wording";

type IncidentPage = Schemas["IncidentTable"];

const pageSize = 50;
const daySeconds = 86_400;
/** A longer period selects all incidents. Its start may not be a valid time. */
const maxDays = 36_500;
const periods: [days: string, text: string][] = [
  ["1", "24 hours"],
  ["7", "7 days"],
  ["30", "30 days"],
  ["", "All"],
];
const filters = [
  ["job", "Job ID"],
  ["node", "Node"],
  ["user", "User"],
] as const;

export function IncidentsView() {
  const [query, setQuery] = useQuery();
  const { job, node, user, days = "" } = query;
  const offset = Number(query.offset) || 0;
  const params = () => ({ since: Number(days) > 0 && Number(days) <= maxDays ? addSeconds(currentMinute(), -Number(days) * daySeconds) : undefined });
  const resource = useResource<IncidentPage>(withParams("/ui/incidents", { job, nodes: node, user, offset, limit: pageSize }), { params, key: days });
  useIncidentOfEvent(resource.stale ? undefined : resource.data);
  const isFiltered = Boolean(job || node || user || days);
  return (
    <Page
      title="Incidents"
      subtitle="Faults that interrupted a job, and how the job recovered"
      actions={<Segmented label="Period" options={periods} value={days} onChange={(value) => setQuery({ days: value, offset: undefined })} />}
    >
      {resource.data && resource.data.total > 0 && <Headlines page={resource.data} />}
      <div class="row incident-filters" role="search">
        {filters.map(([name, label]) => (
          <input
            type="search"
            aria-label={label}
            placeholder={label}
            key={name + (query[name] ?? "")}
            defaultValue={query[name]}
            onChange={(event) => setQuery({ [name]: event.currentTarget.value.trim(), offset: undefined, at: undefined, failed: undefined })}
          />
        ))}
        {isFiltered && <a href="/incidents">Clear filters</a>}
      </div>
      <Card flush>
        <Load resource={resource}>
          {(page) =>
            page.total === 0 ? (
              <Empty icon={ShieldCheck} tone="ok" title={isFiltered ? "No matching incidents" : "No job has been interrupted"}>
                When a GPU or node fails under a job, its evidence and the recovery appear here.
              </Empty>
            ) : (
              <>
                <IncidentTable incidents={page.incidents} />
                {(page.total > pageSize || offset > 0) && <Pager offset={offset} total={page.total} onChange={(next) => setQuery({ offset: next || undefined })} />}
              </>
            )
          }
        </Load>
      </Card>
      <p class="small muted">
        A fault that interrupts no job is not an incident. See the <a href="/nodes?state=unhealthy">nodes with health conditions</a> for these.
      </p>
    </Page>
  );
}

/** An event does not know its incident's ID, so its link has the job, the failed node and its own time. This opens that incident. */
function useIncidentOfEvent(page?: IncidentPage): void {
  const { query, route } = useLocation();
  const { job, at, failed } = query;
  const id = at && page?.incidents.find((i) => String(i.job_id) === job && (i.node || "") === (failed ?? "") && i.detect_time <= at)?.id;
  useEffect(() => {
    if (id) {
      route(`/incidents/${id}`, true);
    }
  }, [id]);
}

function Headlines({ page: { total, summary } }: { page: IncidentPage }) {
  const { median_recovery_seconds: median, ettr_percent: ettr } = summary;
  const ettrScope = summary.ettr_jobs < summary.jobs ? `the last ${summary.ettr_jobs} interrupted jobs` : "the interrupted jobs";
  return (
    <div class="stats">
      <Stat label="Interruptions" value={formatCount(total)} detail={summary.open > 0 ? `${formatCount(summary.open)} in progress` : "None in progress"} tone={summary.open > 0 ? "warn" : undefined} />
      <Stat label="Median time to recover" value={median === undefined ? missing : formatDuration(median)} detail={`${formatCount(summary.resumed)} of ${formatCount(total)} resumed`} />
      <Stat label="Job time lost" value={formatDuration(summary.lost_seconds)} detail={`across ${pluralize(summary.jobs, "job")}`} />
      <Stat label="Productive time (ETTR)" value={ettr === undefined ? missing : formatETTR(ettr)} detail={`of ${ettrScope}`} />
    </div>
  );
}

function Pager({ offset, total, onChange }: { offset: number; total: number; onChange(offset: number): void }) {
  return (
    <nav class="row incident-pager" aria-label="Pages">
      <span class="muted">
        {formatCount(Math.min(offset + 1, total))}–{formatCount(Math.min(offset + pageSize, total))} of {formatCount(total)}
      </span>
      <span class="spacer" />
      <button disabled={offset === 0} onClick={() => onChange(Math.max(0, offset - pageSize))}>
        Newer
      </button>
      <button disabled={offset + pageSize >= total} onClick={() => onChange(offset + pageSize)}>
        Older
      </button>
    </nav>
  );
}
