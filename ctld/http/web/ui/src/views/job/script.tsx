// A job's script, the failures of an array, and the ways to run them again.
import { Pencil, RotateCcw } from "lucide-preact";
import { withParams, type Resource, type Schemas } from "../../api";
import { Action } from "../../components/actions";
import { Card, Facts } from "../../components/layout";
import { Load, Notice } from "../../components/states";
import { JobLink, NodeLink } from "../../components/status";
import { formatCount, pluralize } from "../../format";
import { useSubmitJob } from "../jobs/submission";

type Script = Schemas["JobScript"];

/** A longer script is cut off on the job's page. */
const maxShownLength = 100_000;

export const rerunPath = (id: string) => `/jobs/${encodeURIComponent(id)}/rerun`;

export function Notes({ script }: { script: Script }) {
  return <>{script.notes.map((note) => <Notice tone={script.can_rerun ? "warn" : "neutral"}>{note[0].toUpperCase() + note.slice(1)}.</Notice>)}</>;
}

export function ScriptCard({ id, script }: { id: string; script: Resource<Script> }) {
  const edit = script.data?.can_rerun && (
    <a class="button" href={rerunPath(id)}>
      <Pencil size={15} /> Edit and resubmit
    </a>
  );
  return (
    <Card title="Script" actions={edit}>
      <Load resource={script}>
        {(data) => (
          <div class="stack">
            <Facts items={[["Submit line", data.submit_line && <span class="mono">{data.submit_line}</span>]]} />
            {data.script && (
              <pre class="job-script" tabIndex={0}>
                {data.script.slice(0, maxShownLength)}
                {data.script.length > maxShownLength && "\n… (sacct --batch-script prints the whole script)"}
              </pre>
            )}
            <Notes script={data} />
          </div>
        )}
      </Load>
    </Card>
  );
}

export function FailuresCard({ id, failures, canRerun }: { id: string; failures: Schemas["JobArrayFailure"][]; canRerun: boolean }) {
  const submitJob = useSubmitJob();
  const rerun = (label: string, count: number, body: Schemas["JobRerun"]) => {
    const tasks = pluralize(count, "task");
    const confirm = { title: `Rerun ${tasks}?`, body: <p>They are submitted as a new array, with the same script, options, directory and environment.</p>, button: `Submit ${tasks}` };
    return (
      <Action run={() => submitJob(rerunPath(id), body)} confirm={confirm}>
        <RotateCcw size={15} /> {label}
      </Action>
    );
  };
  const total = failures.reduce((sum, f) => sum + f.count, 0);
  const actions = canRerun && (
    <>
      {rerun("Rerun failed tasks", total, { failed: true })}
      <a class="button" href={withParams(rerunPath(id), { failed: true })}>
        <Pencil size={15} /> Edit first
      </a>
    </>
  );
  return (
    <Card title={pluralize(total, "failed task")} actions={actions} flush>
      <div class="failures">
        {failures.map((f) => (
          <section key={f.cause + f.title}>
            <div class="row">
              <strong>{f.title}</strong>
              <span class="muted">
                {pluralize(f.count, "task")}, such as <JobLink id={f.example} />
              </span>
              <span class="spacer" />
              {canRerun && failures.length > 1 && rerun("Rerun these", f.count, { tasks: f.indexes })}
            </div>
            <pre tabIndex={0}>--array={f.indexes}</pre>
            {f.nodes.length > 0 && (
              <details>
                <summary>
                  On {f.nodes.map((n) => `${n.node} (${formatCount(n.count)})`).join(", ")}
                  {f.omitted_node_count > 0 && ` and ${pluralize(f.omitted_node_count, "more node")}`}
                </summary>
                {f.nodes.map((n) => (
                  <p>
                    <NodeLink name={n.node} /> <span class="mono output-path">{n.indexes}</span>
                  </p>
                ))}
              </details>
            )}
          </section>
        ))}
      </div>
    </Card>
  );
}
