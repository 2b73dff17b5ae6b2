// The form that submits a batch job.
import "./jobs.css";

import { CalendarClock, Send } from "lucide-preact";
import { useRef, useState } from "preact/hooks";
import { request, useResource, type ApiError, type Schemas } from "../../api";
import { Card, Page, Segmented } from "../../components/layout";
import { ErrorNotice, Load, Notice } from "../../components/states";
import { toast } from "../../components/toasts";
import { formatTime, formatUpcoming } from "../../format";
import { useQuery } from "../../query";
import { useSession } from "../../session";
import { capitalize } from "../services/status";
import { Field, Fields, fieldText, Input, readOverrides } from "./fields";
import { PreviewCard } from "./preview";
import { DraftNotice, useDraft, useSubmitJob } from "./submission";

type Choices = Schemas["SubmitChoices"];
type Estimate = Schemas["JobEstimate"];

const exampleScript = `#!/bin/bash

srun hostname
`;

export function SubmitView() {
  const { user } = useSession();
  const choices = useResource<Choices>("/ui/submit-choices", { refresh: "never", key: user });
  return (
    <Page title="Submit a job" parent={{ href: "/jobs", label: "Jobs" }}>
      <Load resource={choices}>{(data) => <SubmitForm key={user} choices={data} />}</Load>
    </Page>
  );
}

function SubmitForm({ choices }: { choices: Choices }) {
  const submitJob = useSubmitJob();
  const draft = useDraft("submit");
  const form = useRef<HTMLFormElement>(null);
  const [isBusy, setBusy] = useState(false);
  const [outcome, setOutcome] = useState<{ input?: string; error?: ApiError; estimate?: Estimate }>({});
  const [query, setQuery] = useQuery();
  const template = choices.templates.find((t) => t.name === query.template);
  const kind = template?.name ?? "";
  const kinds = choices.templates.map((t): [string, string] => [t.name, t.name]);
  const problem = template && choices.template_problem;
  const scriptField = `script ${kind}`; // so that a look at a template does not discard what the user has typed
  const submission: Schemas["JobSubmission"] = {
    script: draft.values[scriptField] ?? template?.script ?? exampleScript,
    name: template?.name,
    working_directory: fieldText(draft.values, "working_directory"),
    overrides: readOverrides(draft.values),
  };
  const input = JSON.stringify(submission);

  const run = async (action: () => Promise<void>) => {
    if (isBusy || problem || !form.current!.reportValidity()) {
      return;
    }
    setBusy(true);
    await action().catch((error: ApiError) => setOutcome({ error }));
    setBusy(false);
  };
  const estimate = async () => setOutcome({ input, estimate: await request<Estimate>("POST", "/jobs/estimate", submission) });
  const submit = async () => {
    toast("ok", await submitJob("/jobs", submission));
    draft.discard();
  };
  const onSubmit = (event: SubmitEvent) => {
    event.preventDefault();
    run(submit);
  };
  const choose = (name: string) => {
    setOutcome({});
    setQuery({ template: name || undefined });
  };
  const script = (
    <>
      <textarea class="mono" name="script" aria-label="Script" required spellcheck={false} autocapitalize="off" wrap="off"
        value={submission.script} onInput={(event) => draft.set(scriptField, event.currentTarget.value)} />
      <p class="small muted">
        <code>#SBATCH</code> lines apply as with sbatch.
      </p>
    </>
  );

  return (
    <form ref={form} class={template ? "job-form from-template" : "job-form"} onSubmit={onSubmit}>
      <DraftNotice draft={draft} />
      <div class="row job-form-header">
        <Segmented label="What to run" options={[["", "Batch script"], ...kinds]} value={kind} onChange={choose} />
        <span class="muted">{template?.description}</span>
      </div>
      {problem && (
        <div class="job-form-header" role="alert">
          <Notice tone="warn">{capitalize(problem)}.</Notice>
        </div>
      )}
      {!template && <Card title="Script">{script}</Card>}
      <Card title="Settings">
        <Fields choices={choices} draft={draft}>
          <Field label="Working directory" help="It must exist, and you must be able to write the output there. ~ is your home." wide>
            <Input draft={draft} name="working_directory" required={!choices.home} />
          </Field>
        </Fields>
      </Card>
      {template && (
        <details class="card" onInvalidCapture={(event) => (event.currentTarget.open = true)}>
          <summary>Edit the script</summary>
          {script}
        </details>
      )}
      <div class="stack job-form-footer">
        <PreviewCard path="/ui/jobs/preview" body={submission} />
        {outcome.error && <ErrorNotice error={outcome.error} />}
        <div role="status">{outcome.estimate && outcome.input === input && <EstimateNotice estimate={outcome.estimate} />}</div>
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
