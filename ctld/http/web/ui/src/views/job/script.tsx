// A job's script, the failures of an array, and the ways to run them again.
import { Pencil, RotateCcw, Send } from "lucide-preact";
import { useState } from "preact/hooks";
import { useResource, withParams, type ApiError, type Resource, type Schemas } from "../../api";
import { Action } from "../../components/actions";
import { toast } from "../../components/toasts";
import { Card, Facts, Page } from "../../components/layout";
import { ErrorNotice, Load, Notice } from "../../components/states";
import { JobLink, NodeLink } from "../../components/status";
import { formatCount, pluralize } from "../../format";
import { useQuery } from "../../query";
import { useSubmitJob } from "../jobs/submit";

type Script = Schemas["JobScript"];

/** A longer script is cut off on the job's page. */
const maxShownLength = 100_000;

const rerunPath = (id: string) => `/jobs/${encodeURIComponent(id)}/rerun`;

function Notes({ script }: { script: Script }) {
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

export function RerunView({ id }: { id: string }) {
  const [query] = useQuery();
  const failed = query.failed === "true";
  const script = useResource<Script>(`/jobs/${encodeURIComponent(id)}/script`, { refresh: "never" });
  return (
    <Page title={failed ? `Rerun the failed tasks of array ${id}` : `Resubmit job ${id}`} parent={{ href: `/jobs/${encodeURIComponent(id)}`, label: `Job ${id}` }}>
      <Load resource={script}>{(data) => (data.can_rerun ? <RerunForm key={id} id={id} original={data} failed={failed} /> : <Notes script={data} />)}</Load>
    </Page>
  );
}

function RerunForm({ id, original, failed }: { id: string; original: Script; failed: boolean }) {
  const submitJob = useSubmitJob();
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<ApiError>();
  // Only what the user has edited is sent, because a text area does not keep every byte.
  const [changes, setChanges] = useState<Schemas["JobRerun"]>({});
  // A line feed within an option is shown as ␊.
  const options = original.options.map((option) => option.replaceAll("\n", "␊")).join("\n");
  const parseOptions = (text: string) => text.split("\n").filter((line) => line.trim()).map((line) => line.trimStart().replaceAll("␊", "\n"));
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    if (isBusy) {
      return;
    }
    setBusy(true);
    try {
      toast("ok", await submitJob(rerunPath(id), { ...changes, failed }));
    } catch (thrown) {
      setError(thrown as ApiError);
    }
    setBusy(false);
  };
  return (
    <form class="job-form" onSubmit={submit}>
      <Card title="Script">
        <textarea class="mono" name="script" aria-label="Script" defaultValue={original.script} required spellcheck={false} autocapitalize="off" wrap="off"
          onInput={(event) => setChanges({ ...changes, script: event.currentTarget.value })} />
      </Card>
      <Card title="Options">
        <textarea class="mono job-options" name="options" aria-label="Options" defaultValue={options} placeholder="--mem=64G" spellcheck={false} autocapitalize="off" wrap="off"
          onInput={(event) => setChanges({ ...changes, options: parseOptions(event.currentTarget.value) })} />
        <p class="small muted">
          One option of sbatch on each line, without quotes. They override the script's <code>#SBATCH</code> lines. The job keeps its arguments, environment and directory,{" "}
          <span class="mono output-path">{original.working_directory}</span>.
        </p>
      </Card>
      <div class="stack job-form-footer">
        <Notes script={original} />
        {original.silent_nodes && (
          <label>
            <input name="force" type="checkbox" onInput={(event) => setChanges({ ...changes, force: event.currentTarget.checked })} /> Submit it although it may still be
            running on {original.silent_nodes}, with which the controllers have lost contact. I know that it has stopped.
          </label>
        )}
        {error && <ErrorNotice error={error} />}
        <div class="row">
          <button class="primary" aria-disabled={isBusy}>
            <Send size={15} /> Submit job
          </button>
        </div>
      </div>
    </form>
  );
}
