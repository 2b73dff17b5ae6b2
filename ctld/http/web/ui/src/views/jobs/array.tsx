// The parts of an array's row in the list of jobs.
import { ChevronDown, ChevronRight } from "lucide-preact";
import { useResource, withParams, type Schemas } from "../../api";
import { Load } from "../../components/states";
import { formatCount, pluralize } from "../../format";
import { useQuery } from "../../query";
import { MembersTable } from "../job/tables";

type Counts = Schemas["JobStateCounts"];

const groups = ["running", "pending", "failed", "cancelled", "completed"] as const;
const previewedTasks = 10;

export function countTasks(counts: Counts): number {
  return groups.reduce((sum, group) => sum + counts[group], 0);
}

function describeCounts(counts: Counts): string {
  return groups
    .filter((group) => counts[group] > 0)
    .map((group) => `${formatCount(counts[group])} ${group}`)
    .join(", ");
}

export function TaskCounts({ counts }: { counts: Counts }) {
  return <span class="job-reason">{describeCounts(counts)}</span>;
}

/** Names the job that took the place of a failed job or of failed tasks, and says how it has fared. */
export function Rerun({ rerun: { job_id, tasks }, isArray }: { rerun: Schemas["LatestRerun"]; isArray: boolean }) {
  return (
    <span class="job-reason">
      <a href={`/jobs/${job_id}`} style={{ textDecoration: "underline" }}>Rerun as {job_id}</a>: {isArray ? describeCounts(tasks) : groups.find((group) => tasks[group] > 0)}
    </span>
  );
}

export function ArrayToggle({ counts, isExpanded, onToggle }: { counts: Counts; isExpanded: boolean; onToggle(): void }) {
  const Icon = isExpanded ? ChevronDown : ChevronRight;
  return (
    <button class="job-filter-by" aria-expanded={isExpanded} onClick={onToggle}>
      <Icon size={11} /> {pluralize(countTasks(counts), "task")}
    </button>
  );
}

/** The first of an array's tasks in the selected state, and a link to all of them. */
export function ArrayTasks({ id }: { id: string }) {
  const [{ state, node }] = useQuery();
  const resource = useResource<Schemas["JobTable"]>(withParams("/ui/jobs", { array: id, state, node, limit: previewedTasks }));
  return (
    <Load resource={resource}>
      {(list) => (
        <div class="job-tasks">
          <MembersTable label={`Tasks of array ${id}`} jobs={list.jobs} />
          {list.next_cursor && <a href={withParams("/jobs", { array: id, state, node })}>List all {state} tasks</a>}
        </div>
      )}
    </Load>
  );
}
