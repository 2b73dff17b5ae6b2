// Creating and deleting maintenance reservations.
import { Wrench } from "lucide-preact";
import { useState } from "preact/hooks";
import { send, useResource, withParams, type Schemas } from "../../api";
import { Action } from "../../components/actions";
import { Notice } from "../../components/states";
import { formatTime, pluralize } from "../../format";
import { addSeconds, type Timestamp } from "../../time";

type Preview = Schemas["MaintenancePreview"];

/** Converts the value of a datetime-local field, which may be incomplete or have a year that the API cannot read. */
function parseStart(text: string): Timestamp | undefined {
  return /^(19[7-9]|[2-8]\d\d)\d-/.test(text) ? new Date(text).toISOString() : undefined;
}

export function PlanMaintenance({ nodes }: { nodes?: string }) {
  const create = async (form: FormData) => {
    const name = String(form.get("name"));
    await send("POST", "/reservations", {
      name,
      nodes: String(form.get("nodes")).trim(),
      start_time: new Date(String(form.get("start"))).toISOString(),
      duration_seconds: 60 * Number(form.get("minutes")),
      ignore_jobs: form.has("ignore_jobs"),
    } satisfies Schemas["MaintenanceRequest"]);
    return `Reserved the nodes for ${name}.`;
  };
  const body = <MaintenanceFields nodes={nodes} />;
  return (
    <Action run={create} confirm={{ title: "Plan maintenance", body, button: "Reserve nodes" }}>
      <Wrench size={15} />
      Plan maintenance
    </Action>
  );
}

/** The fields, each with its problem, and what the reservation would do. */
function MaintenanceFields({ nodes: proposed = "" }: { nodes?: string }) {
  const [input, setInput] = useState({ name: "", nodes: proposed, start: "", minutes: "120" });
  const [ignoresJobs, setIgnoresJobs] = useState(false);
  const bind = (name: keyof typeof input) => {
    const update = (event: Event) => setInput((old) => ({ ...old, [name]: (event.target as HTMLInputElement).value }));
    return { name, required: true, autocomplete: "off", value: input[name], onInput: update, onChange: update };
  };
  const start = parseStart(input.start);
  const query = { name: input.name, nodes: input.nodes.trim(), start_time: start, ignore_jobs: ignoresJobs };
  const { data, error } = useResource<Preview>(withParams("/ui/maintenance", query), { isHidden: true });
  const preview = error ? undefined : data;
  const seconds = 60 * Number(input.minutes);
  const isComplete = preview && preview.node_count > 0 && !preview.start_problem && start && seconds > 0 && seconds <= 1e9;
  return (
    <>
      <label class="field">
        <span>Name</span>
        <input {...bind("name")} placeholder="firmware-update" />
        <Help problem={preview?.name_problem}>One word, without spaces or commas.</Help>
      </label>
      <label class="field">
        <span>Nodes</span>
        <input {...bind("nodes")} placeholder="n[1-4],n7" />
        <Help problem={preview?.nodes_problem}>Enter ALL for the whole cluster.</Help>
      </label>
      <label class="field">
        <span>Start</span>
        <input {...bind("start")} type="datetime-local" min="1970-01-01T00:00" max="8999-12-31T23:59" />
        <Help problem={preview?.start_problem}>In your browser's time zone.</Help>
      </label>
      <label class="field">
        <span>Duration in minutes</span>
        <input {...bind("minutes")} type="number" min={1} />
      </label>
      <label>
        <input name="ignore_jobs" type="checkbox" onChange={(event) => setIgnoresJobs(event.currentTarget.checked)} /> Reserve despite running jobs. They keep running.
      </label>
      <div role="status" class="stack maintenance-effect">
        {isComplete && !preview.jobs_problem && (
          <p>
            Reserves {pluralize(preview.node_count, "node")} from {formatTime(start)} to {formatTime(addSeconds(start, seconds))}: {preview.nodes}. A job starts there only if it will
            end before the maintenance begins.
          </p>
        )}
        {isComplete && preview.job_count > 0 && <Obstacles preview={preview} />}
      </div>
    </>
  );
}

function Help({ problem, children }: { problem?: string; children: string }) {
  return <small role="status" class={problem && "maintenance-problem"}>{problem ?? children}</small>;
}

function Obstacles({ preview: { jobs = [], job_count: count, jobs_problem: problem, free_time: free } }: { preview: Preview }) {
  return (
    <Notice tone={problem ? "bad" : "warn"}>
      <strong>{problem ? `${pluralize(count, "job")} would be in the way.` : `${pluralize(count, "job")} may still run during the maintenance.`}</strong>
      {jobs.map((job) => (
        <div key={job.job_id}>
          Job {job.job_id} ({job.name}) of {job.user} holds {job.nodes} {job.end_time ? `until ${formatTime(job.end_time)}` : "without a time limit"}.
        </div>
      ))}
      {count > jobs.length && <div>The other jobs end no later.</div>}
      {problem && free && <div>Start after {formatTime(free)}, when all have ended.</div>}
    </Notice>
  );
}

export function DeleteReservation({ name, nodes }: { name: string; nodes?: string }) {
  const remove = async () => {
    await send("DELETE", `/reservations/${encodeURIComponent(name)}`);
    return `Deleted the reservation ${name}.`;
  };
  return (
    <Action danger run={remove} confirm={{ title: `Delete ${name}?`, body: <p class="maintenance-effect">Other jobs can then use {nodes ?? "its nodes"}.</p>, button: "Delete reservation" }}>
      Delete
    </Action>
  );
}
