// A job's pipeline as a graph, and the button that resumes it.
import { RotateCcw } from "lucide-preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { ApiError, send, useResource, type Schemas } from "../../api";
import { Action } from "../../components/actions";
import { Card } from "../../components/layout";
import { Load } from "../../components/states";
import { Badge, JobLink, type Tone } from "../../components/status";
import { toast } from "../../components/toasts";
import { formatCount, pluralize } from "../../format";
import { rerunPath } from "./script";

type Pipeline = Schemas["Pipeline"];
type Group = Schemas["StageGroup"];
type Resume = Schemas["PipelineResume"];

const outcomes: Record<Group["outcome"], [string, Tone]> = {
  waiting: ["Waiting", "warn"],
  running: ["Running", "accent"],
  succeeded: ["Succeeded", "ok"],
  failed: ["Failed", "bad"],
  never: ["Blocked", "neutral"],
  skipped: ["Skipped", "neutral"],
  replaced: ["Submitted again", "neutral"],
};

/** Each refresh follows all dependencies, so a larger pipeline is refreshed once a minute. */
const maxLiveStages = 1000;

/** Shows nothing for a job that is in no pipeline. */
export function PipelineCard({ path, job }: { path: string; job: Schemas["Job"] }) {
  const [pace, setPace] = useState<"live" | "slow" | "never">("slow");
  const pipeline = useResource<Pipeline>(`/ui${path}/pipeline`, { refresh: pace, key: job.state });
  const { data, error, reload } = pipeline;
  useEffect(() => {
    if (data) {
      setPace(data.active && data.stage_count <= maxLiveStages ? "live" : data.rows.length === 0 && job.finished ? "never" : "slow");
    }
  }, [data]);
  if (data ? data.rows.length === 0 : !error) {
    return null;
  }
  return (
    <Card title={data ? `Pipeline of ${pluralize(data.stage_count, "stage")}` : "Pipeline"} actions={data?.resume && <ResumeButton resume={data.resume} onChange={reload} />}>
      <Load resource={pipeline}>{({ rows }) => <div class="pipeline-frame"><Graph rows={rows} /></div>}</Load>
    </Card>
  );
}

function Graph({ rows }: { rows: Group[][] }) {
  const element = useRef<HTMLDivElement>(null);
  const [edges, setEdges] = useState("");
  useLayoutEffect(() => {
    const graph = element.current!;
    const draw = () => {
      const boxes = new Map([...graph.querySelectorAll<HTMLElement>("[data-stage]")].map((box) => [box.dataset.stage!, box]));
      const edge = (from: HTMLElement, to: HTMLElement) => {
        const [x1, y1, x2, y2] = [from.offsetLeft + from.offsetWidth / 2, from.offsetTop + from.offsetHeight, to.offsetLeft + to.offsetWidth / 2, to.offsetTop];
        return `M${x1} ${y1}C${x1} ${y1 + 20} ${x2} ${y2 - 24} ${x2} ${y2 - 4}V${y2}m-4 -5l4 5l4 -5`;
      };
      setEdges(rows.flat().flatMap((group) => group.after.map((id) => edge(boxes.get(id)!, boxes.get(group.jobs.first[0])!))).join(""));
    };
    const observer = new ResizeObserver(draw); // which also calls it at once
    observer.observe(graph);
    return () => observer.disconnect();
  }, [rows]);
  return (
    <div ref={element} class="pipeline">
      <svg aria-hidden="true">
        <path d={edges} />
      </svg>
      {rows.map((row) => (
        <ul>
          {row.map((group) => (
            <Stage key={group.jobs.first[0]} group={group} />
          ))}
        </ul>
      ))}
    </div>
  );
}

function Stage({ group }: { group: Group }) {
  const { jobs, name, outcome, after } = group;
  const [text, tone] = outcomes[outcome];
  return (
    <li data-stage={jobs.first[0]} class={outcome === "failed" ? "failed" : undefined} aria-current={group.current}>
      <div class="row">
        <strong>{jobs.count === 1 ? name : name ? `${formatCount(jobs.count)} × ${name}` : pluralize(jobs.count, "stage")}</strong>
        <Badge tone={tone}>{text}</Badge>
      </div>
      <div class="small muted">
        <Jobs sample={jobs} />
        {group.rerun && " · rerun"}
        {group.current && " · this stage"}
        {after.length > 0 && ` · after ${after.join(", ")}`}
      </div>
    </li>
  );
}

/** Names some jobs. In a dialog they are no links, because it would stay open. */
function Jobs({ sample: { count, first }, isPlain }: { sample: Schemas["JobSample"]; isPlain?: boolean }) {
  return (
    <>
      {first.map((id, i) => [i > 0 && ", ", isPlain ? id : <JobLink id={id} />])}
      {count > first.length && ` and ${formatCount(count - first.length)} more`}
    </>
  );
}

/** Submits the failed stages again. With the same key, it completes what an earlier try has begun. */
async function resumePipeline({ reruns }: Resume, requestKey: string): Promise<string> {
  const submitted: string[] = [];
  const warnings = new Set<string>();
  const problems = new Map<string, string | undefined>(); // a later rerun may remove what an earlier one left
  for (const { id, tasks } of reruns) {
    const job = await send<Schemas["SubmittedJob"]>("POST", rerunPath(id), { tasks }, `${requestKey}-${id}`);
    if (job.resume_interrupted) { // as a transient error, so that the dialog keeps its key
      throw new ApiError(503, `Job ${job.id} was submitted, but not all jobs behind it were resumed.`, `Press Resume again to continue. (${job.warnings.join("; ")})`);
    }
    submitted.push(job.id);
    job.warnings.forEach((warning) => warnings.add(warning));
    job.resumed?.forEach((behind) => problems.set(behind.id, behind.problem));
  }
  [...warnings].slice(0, 3).forEach((warning) => toast("warn", warning));
  const stuck = [...problems].filter(([, problem]) => problem);
  if (stuck.length > 0) {
    toast("warn", `${pluralize(stuck.length, "job")} still cannot start, such as ${stuck[0][0]}: ${stuck[0][1]}`);
  }
  return `The pipeline continues with ${submitted.length === 1 ? `job ${submitted[0]}` : pluralize(submitted.length, "new job")}.`;
}

function ResumeButton({ resume, onChange }: { resume: Resume; onChange(): void }) {
  const { reruns, blocked, canceled, other_failed } = resume;
  const body = (
    <>
      <p>{reruns.length === 1 ? "This job is" : `These ${reruns.length} jobs are`} submitted again, with the same script and options:</p>
      <ul class="pipeline-reruns" tabIndex={reruns.length > 5 ? 0 : undefined}>
        {reruns.map(({ id, name, task_count }) => (
          <li>
            Job {id}, {name}{task_count && `, only its ${pluralize(task_count, "unsuccessful task")}`}
          </li>
        ))}
      </ul>
      {blocked.count > 0 && <p>{pluralize(blocked.count, "blocked job")} will run afterward: <Jobs sample={blocked} isPlain />.</p>}
      {canceled.count > 0 && <p>{pluralize(canceled.count, "job")} that the failure had canceled will be submitted again: <Jobs sample={canceled} isPlain />.</p>}
      {other_failed > 0 && <p>This leaves {pluralize(other_failed, "other failed stage")}, and the jobs that depend on those stay blocked.</p>}
      <p>Jobs that have succeeded do not run again.</p>
    </>
  );
  return (
    <Action run={(_, key) => resumePipeline(resume, key).finally(onChange)} confirm={{ title: "Resume the pipeline?", body, button: "Resume" }}>
      <RotateCcw size={15} /> Resume pipeline
    </Action>
  );
}
