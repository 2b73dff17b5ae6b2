// The form that submits a batch job.
import "./jobs.css";

import { CalendarClock, Send } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useLocation } from "preact-iso/router";
import { useRef, useState } from "preact/hooks";
import { newRequestKey, request, send, useResource, type ApiError, type Schemas } from "../../api";
import { toast } from "../../components/toasts";
import { describeFree, gpuTypeName, type GPUCount } from "../../components/gpus";
import { Card, Page, Segmented } from "../../components/layout";
import { ErrorNotice, Load, Notice } from "../../components/states";
import { formatDuration, formatTime, formatUpcoming } from "../../format";
import { useQuery } from "../../query";
import { capitalize } from "../services/status";

type Choices = Schemas["SubmitChoices"];
type Submission = Schemas["JobSubmission"];
type Estimate = Schemas["JobEstimate"];

const exampleScript = `#!/bin/bash

srun hostname
`;

export function SubmitView() {
  const choices = useResource<Choices>("/ui/submit-choices", { refresh: "never" });
  return (
    <Page title="Submit a job" parent={{ href: "/jobs", label: "Jobs" }}>
      <Load resource={choices}>{(data) => <SubmitForm choices={data} />}</Load>
    </Page>
  );
}

/**
 * Returns a function that submits a job, reports its warnings, opens its page and returns a message for the user.
 * Until a submission has been accepted or refused, repeating it cannot create a second job.
 */
export function useSubmitJob(): (path: string, body: Submission | Schemas["JobRerun"]) => Promise<string> {
  const { route } = useLocation();
  const unanswered = useRef<{ input: string; key: string } | undefined>(undefined);
  return async (path, body) => {
    const input = JSON.stringify([path, body]);
    if (unanswered.current?.input !== input) {
      unanswered.current = { input, key: newRequestKey() };
    }
    const job = await send<Schemas["SubmittedJob"]>("POST", path, body, unanswered.current.key).catch((error: ApiError) => {
      // A busy or unavailable controller says nothing about an earlier try.
      if (!error.isTransient) {
        unanswered.current = undefined;
      }
      throw error;
    });
    unanswered.current = undefined;
    job.warnings.forEach((warning) => toast("warn", warning));
    route(`/jobs/${job.id}`);
    return `Job ${job.id} was submitted.`;
  };
}

/** Returns the submission in a form. Empty fields are left out, so that the script and the defaults apply. */
function readSubmission(form: HTMLFormElement): Submission {
  const value = (name: string) => (form.elements.namedItem(name) as HTMLInputElement).value;
  const text = (name: string) => value(name).trim() || undefined;
  const count = (name: string) => (text(name) ? Number(text(name)) : undefined);
  // The value of a type is its option without the number. Choosing one without a number asks for one GPU.
  const gpuType = form.elements.namedItem("gpu_type") ? text("gpu_type") : undefined;
  const typedGPUs = gpuType ? [`${gpuType}:${count("gpus_per_node") ?? 1}`] : [];
  return {
    script: value("script"),
    name: text("name"),
    partition: text("partition"),
    account: text("account"),
    node_count: count("node_count"),
    gpus_per_node: gpuType ? undefined : count("gpus_per_node"),
    cpus_per_task: count("cpus_per_task"),
    working_directory: text("working_directory"),
    container_image: text("container_image"),
    // These fields have the syntax of sbatch, which the server parses.
    options: [...typedGPUs, ...["mem", "time"].filter(text).map((name) => `--${name}=${text(name)}`)],
  };
}

function SubmitForm({ choices }: { choices: Choices }) {
  const submitJob = useSubmitJob();
  const form = useRef<HTMLFormElement>(null);
  const [isBusy, setBusy] = useState(false);
  const [outcome, setOutcome] = useState<{ error?: ApiError; estimate?: Estimate }>({});
  const [query, setQuery] = useQuery();
  const template = choices.templates.find((t) => t.name === query.template);
  const kind = template?.name ?? "";
  const kinds: Choice[] = [["", "Batch script"], ...choices.templates.map((t): Choice => [t.name, t.name])];
  const problem = template && choices.template_problem;
  // By kind, so that a look at a template does not discard what the user has typed.
  const [drafts, setDrafts] = useState(new Map<string, string>());
  const choose = (name: string) => {
    setOutcome({});
    setQuery({ template: name || undefined });
  };

  const run = async (action: (submission: Submission) => Promise<void>) => {
    if (isBusy || problem || !form.current!.reportValidity()) {
      return;
    }
    setBusy(true);
    try {
      await action(readSubmission(form.current!));
    } catch (thrown) {
      setOutcome({ error: thrown as ApiError });
    }
    setBusy(false);
  };
  const estimate = async (submission: Submission) => setOutcome({ estimate: await request<Estimate>("POST", "/jobs/estimate", submission) });
  const submit = async (submission: Submission) => {
    toast("ok", await submitJob("/jobs", submission));
  };
  const onSubmit = (event: SubmitEvent) => {
    event.preventDefault();
    run(submit);
  };
  const script = (
    <>
      <textarea class="mono" name="script" aria-label="Script" required spellcheck={false} autocapitalize="off" wrap="off"
        value={drafts.get(kind) ?? template?.script ?? exampleScript} onInput={(event) => setDrafts(new Map(drafts).set(kind, event.currentTarget.value))} />
      <p class="small muted">
        <code>#SBATCH</code> lines apply as with sbatch. A field that you fill in overrides them.
      </p>
    </>
  );

  return (
    <form ref={form} class={template ? "job-form from-template" : "job-form"} onSubmit={onSubmit} onInput={() => outcome.estimate && setOutcome({})}>
      <div class="row job-form-header">
        <Segmented label="What to run" options={kinds} value={kind} onChange={choose} />
        <span class="muted">{template?.description}</span>
      </div>
      {problem && (
        <div class="job-form-header" role="alert">
          <Notice tone="warn">{capitalize(problem)}.</Notice>
        </div>
      )}
      {!template && <Card title="Script">{script}</Card>}
      <Card title="Settings">
        <Settings choices={choices} name={kind} />
      </Card>
      {template && (
        <details class="card" onInvalidCapture={(event) => (event.currentTarget.open = true)}>
          <summary>Edit the script</summary>
          {script}
        </details>
      )}
      <div class="stack job-form-footer">
        {outcome.error && <ErrorNotice error={outcome.error} />}
        <div role="status">{outcome.estimate && <EstimateNotice estimate={outcome.estimate} />}</div>
        <div class="row">
          <button class="primary" aria-disabled={isBusy || !!problem}>
            <Send size={15} /> Submit job
          </button>
          <button type="button" aria-disabled={isBusy || !!problem} onClick={() => run(estimate)}>
            <CalendarClock size={15} /> When would it start?
          </button>
        </div>
      </div>
    </form>
  );
}

function Settings({ choices, name }: { choices: Choices; name: string }) {
  const defaultPartition = choices.partitions.find((p) => p.default)?.name;
  const partitions = choices.partitions.map((p): Choice => [p.name, p.max_time_seconds ? `${p.name} (up to ${formatDuration(p.max_time_seconds)})` : p.name]);
  return (
    <div class="job-fields">
      <Field label="Name" wide>
        <input name="name" defaultValue={name} />
      </Field>
      <Field label="Partition">
        <Select name="partition" choices={partitions} fallback={defaultPartition} />
      </Field>
      <Field label="Account">
        <Select name="account" choices={choices.accounts.map((name) => [name, name])} fallback={choices.default_account} />
      </Field>
      <Field label="Nodes">
        <input name="node_count" type="number" min={1} placeholder="1" />
      </Field>
      <Field label="GPUs per node">
        <input name="gpus_per_node" type="number" min={0} placeholder="0" />
      </Field>
      {choices.gpu_types && (
        <Field label="GPU type" help={choices.gpu_types.map((count) => `${gpuTypeName(count)}: ${describeFree(count)}`).join(" · ")} wide>
          <select name="gpu_type">
            <option value="">Any</option>
            {choices.gpu_types.filter((count) => count.type || count.gres !== "gpu").map((count) => (
              <option value={gpuOption(count)}>{gpuTypeName(count)}</option>
            ))}
          </select>
        </Field>
      )}
      <Field label="CPUs per task">
        <input name="cpus_per_task" type="number" min={1} placeholder="1" />
      </Field>
      <Field label="Memory per node">
        <input name="mem" placeholder="Such as 16G" />
      </Field>
      <Field label="Time limit" help="A shorter limit often starts sooner." wide>
        <input name="time" placeholder="Minutes, H:MM:SS or DAYS-HOURS" />
      </Field>
      <Field label="Working directory" help="The output is written there, so you must be able to write to it." wide>
        <input name="working_directory" placeholder={choices.home} required={!choices.home} autocapitalize="off" />
      </Field>
      <Field label="Container image" wide>
        <input name="container_image" placeholder="Such as ubuntu:24.04" autocapitalize="off" />
      </Field>
    </div>
  );
}

/** Returns the option of sbatch that requests GPUs of a type, up to the colon before their number. */
function gpuOption({ gres, type }: GPUCount): string {
  return gres === "gpu" ? `--gpus-per-node=${type}` : `--gres=${gres}${type ? `:${type}` : ""}`;
}

function Field({ label, help, wide, children }: { label: string; help?: string; wide?: boolean; children: ComponentChildren }) {
  return (
    <label class={wide ? "field wide" : "field"}>
      <span>{label}</span>
      {children}
      {help && <small>{help}</small>}
    </label>
  );
}

type Choice = [value: string, text: string];

/** A list of choices, or a text field if the server lists none. */
function Select({ name, choices, fallback }: { name: string; choices: Choice[]; fallback?: string }) {
  if (choices.length === 0) {
    return <input name={name} placeholder="Default" autocapitalize="off" />;
  }
  return (
    <select name={name}>
      <option value="">{fallback ? `Default (${fallback})` : "Default"}</option>
      {choices.map(([value, text]) => (
        <option value={value}>{text}</option>
      ))}
    </select>
  );
}

function EstimateNotice({ estimate }: { estimate: Estimate }) {
  const distance = formatUpcoming(estimate.start_time);
  const startsNow = distance === "now";
  return (
    <Notice tone={startsNow ? "ok" : "accent"}>
      <strong>{startsNow ? "The job would start now" : `The job would start ${distance} (${formatTime(estimate.start_time)})`}</strong> on {estimate.nodes}, in the partition {estimate.partition}.
      {estimate.warnings.map((warning) => (
        <div>{warning}</div>
      ))}
    </Notice>
  );
}
