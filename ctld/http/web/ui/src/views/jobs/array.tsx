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

export function TaskCounts({ counts }: { counts: Counts }) {
  const parts = groups.filter((group) => counts[group] > 0).map((group) => `${formatCount(counts[group])} ${group}`);
  return <span class="job-reason">{parts.join(", ")}</span>;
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
