// The Jobs view: a search over running, pending and finished jobs.
import "./jobs.css";

import { ChevronLeft, ChevronRight, History, Plus, SearchX } from "lucide-preact";
import { useRef } from "preact/hooks";
import { useResource, withParams, type Schemas } from "../../api";
import { Card, Page } from "../../components/layout";
import { Empty, Load, Notice } from "../../components/states";
import { formatCount, formatTime } from "../../format";
import { useQuery } from "../../query";
import type { Timestamp } from "../../time";
import { clearedFilters, FilterBar, FilterChips, periodStart, StateTabs, type ChangeQuery } from "./filters";
import { JobTable } from "./table";

type JobList = Schemas["JobTable"];

export function JobsView() {
  const [query, setQuery] = useQuery();
  const { q, state, mine, user, account, partition, node, reason, array, idle, period, until, sort, cursor } = query;
  // The period's start moves on, except while the user pages through the jobs.
  const start = useRef<Timestamp | undefined>(undefined);
  const params = () => {
    start.current = cursor && start.current ? start.current : periodStart(period);
    return { since: start.current ?? query.since };
  };
  const filters = { q, state, mine, user, account, partition, node, reason, array, idle, until, sort, cursor };
  const resource = useResource<JobList>(withParams("/ui/jobs", filters), { params, key: `${period} ${query.since}` });
  const change: ChangeQuery = (changes) => setQuery({ ...changes, cursor: undefined });
  const isFiltered = Object.keys(clearedFilters).some((name) => query[name]);

  return (
    <Page title="Jobs" actions={<SubmitLink />}>
      <FilterBar query={query} onChange={change} />
      <FilterChips query={query} onChange={change} />
      {resource.data?.history_error && <Notice tone="warn">Only current and very recent jobs are listed: {resource.data.history_error}</Notice>}
      <Card flush>
        <StateTabs query={query} list={resource.data} onChange={change} />
        <Load resource={resource}>
          {(list) => (
            <div aria-busy={resource.stale}>
              {list.jobs.length > 0 ? (
                <JobTable jobs={list.jobs} sort={sort} onChange={change} />
              ) : (
                <NoJobs list={list} state={state} isFiltered={isFiltered} onClear={() => change(clearedFilters)} />
              )}
              <Pager list={list} cursor={cursor} includesFinished={state !== "running" && state !== "pending"} onMove={(to) => setQuery({ cursor: to })} />
            </div>
          )}
        </Load>
      </Card>
    </Page>
  );
}

function SubmitLink() {
  return (
    <a class="button primary" href="/jobs/new">
      <Plus size={16} /> Submit job
    </a>
  );
}

function NoJobs({ list, state, isFiltered, onClear }: { list: JobList; state?: string; isFiltered: boolean; onClear(): void }) {
  if (list.next_cursor) {
    return (
      <Empty icon={History} title="No matches in this part of the history">
        Older jobs have not been searched yet.
      </Empty>
    );
  }
  if (list.older || list.total > 0) {
    return <Empty title="No more jobs" />;
  }
  if (isFiltered) {
    return (
      <Empty icon={SearchX} title={`No ${state ?? ""} jobs match your search`}>
        <button onClick={onClear}>Clear filters</button>
      </Empty>
    );
  }
  if (state) {
    return <Empty title={`No ${state} jobs`} />;
  }
  return (
    <Empty title="No jobs yet">
      Jobs appear here as soon as they are submitted, with the button above or with <code>sbatch</code>.
    </Empty>
  );
}

interface PagerProps {
  list: JobList;
  cursor?: string;
  includesFinished: boolean;
  onMove(cursor?: string): void;
}

function Pager({ list, cursor, includesFinished, onMove }: PagerProps) {
  // Cursors only lead forward, so each page's predecessor is remembered. After a reload, the way back leads to the first page.
  const predecessors = useRef(new Map<string, string | undefined>());
  if (list.jobs.length === 0 && !cursor && !list.next_cursor) {
    return null;
  }
  const last = list.offset + list.jobs.length;
  const isCutOff = list.truncated && includesFinished;
  const goForward = () => {
    predecessors.current.set(list.next_cursor!, cursor);
    onMove(list.next_cursor);
    scrollTo(0, 0);
  };
  return (
    <nav class="job-pager row" aria-label="Pages">
      <span class="muted">
        {list.jobs.length > 0 && `${formatCount(list.offset + 1)}–${formatCount(last)} of ${formatCount(list.total)}${list.older ? " older jobs" : ""}`}
        {list.jobs.length > 0 && isCutOff && " · "}
        {isCutOff && `Finished jobs searched back to ${formatTime(list.searched_back_to)}`}
      </span>
      <span class="spacer" />
      {(cursor || list.next_cursor) && (
        <>
          <button disabled={!cursor} onClick={() => onMove(predecessors.current.get(cursor!))}>
            <ChevronLeft size={15} /> {cursor && !predecessors.current.has(cursor) ? "First page" : "Previous"}
          </button>
          <button disabled={!list.next_cursor} onClick={goForward}>
            {isCutOff && last >= list.total ? "Search older jobs" : "Next"} <ChevronRight size={15} />
          </button>
        </>
      )}
    </nav>
  );
}
