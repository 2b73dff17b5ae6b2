// The form that submits a job again with changes.
import { Send } from "lucide-preact";
import { useState } from "preact/hooks";
import { useResource, type ApiError, type Schemas } from "../../api";
import { Card, Page } from "../../components/layout";
import { ErrorNotice, Load } from "../../components/states";
import { toast } from "../../components/toasts";
import { useQuery } from "../../query";
import { useSession } from "../../session";
import { Field, Fields, readOverrides } from "../jobs/fields";
import { PreviewCard } from "../jobs/preview";
import { DraftNotice, useDraft, useSubmitJob } from "../jobs/submission";
import { Notes, rerunPath } from "./script";

type Script = Schemas["JobScript"];
type Choices = Schemas["SubmitChoices"];

export function RerunView({ id }: { id: string }) {
  const { user } = useSession();
  const [query] = useQuery();
  const failed = query.failed === "true";
  const script = useResource<Script>(`/jobs/${encodeURIComponent(id)}/script`, { refresh: "never", key: user });
  const choices = useResource<Choices>("/ui/submit-choices", { refresh: "never", key: user });
  const form = (original: Script) => <Load resource={choices}>{(data) => <RerunForm key={`${user} ${id}`} id={id} original={original} choices={data} failed={failed} />}</Load>;
  return (
    <Page title={failed ? `Rerun the failed tasks of array ${id}` : `Resubmit job ${id}`} parent={{ href: `/jobs/${encodeURIComponent(id)}`, label: `Job ${id}` }}>
      <Load resource={script}>{(data) => (data.can_rerun ? form(data) : <Notes script={data} />)}</Load>
    </Page>
  );
}

// A line feed within an option is shown as ␊.
const formatOptions = (options: string[]) => options.map((option) => option.replaceAll("\n", "␊")).join("\n");
const parseOptions = (text: string) => text.split("\n").filter((line) => line.trim()).map((line) => line.trimStart().replaceAll("␊", "\n"));

function RerunForm({ id, original, choices, failed }: { id: string; original: Script; choices: Choices; failed: boolean }) {
  const submitJob = useSubmitJob();
  const draft = useDraft(`rerun ${id}`);
  const [force, setForce] = useState(false);
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<ApiError>();
  // Only what the user has edited is sent, because a text area does not keep every byte.
  const { script, options } = draft.values;
  const changes: Schemas["JobRerun"] = { script, options: options === undefined ? undefined : parseOptions(options), overrides: readOverrides(draft.values), failed, force };
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    if (isBusy) {
      return;
    }
    setBusy(true);
    try {
      toast("ok", await submitJob(rerunPath(id), changes));
      draft.discard();
    } catch (thrown) {
      setError(thrown as ApiError);
    }
    setBusy(false);
  };
  return (
    <form class="job-form" onSubmit={submit}>
      <DraftNotice draft={draft} />
      <Card title="Script">
        <textarea class="mono" name="script" aria-label="Script" value={script ?? original.script} required spellcheck={false} autocapitalize="off" wrap="off"
          onInput={(event) => draft.set("script", event.currentTarget.value)} />
        <Field label="Options" help="One option of sbatch on each line, without quotes. They apply as on its command line. The job keeps its arguments and environment.">
          <textarea class="mono job-options" name="options" value={options ?? formatOptions(original.options)} spellcheck={false} autocapitalize="off" wrap="off"
            onInput={(event) => draft.set("options", event.currentTarget.value)} />
        </Field>
      </Card>
      <Card title="Changes">
        <Fields choices={choices} draft={draft} />
      </Card>
      <div class="stack job-form-footer">
        <PreviewCard path={`/ui${rerunPath(id)}/preview`} body={changes} />
        {original.silent_nodes && (
          <label>
            <input name="force" type="checkbox" onInput={(event) => setForce(event.currentTarget.checked)} /> Submit it although it may still be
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
