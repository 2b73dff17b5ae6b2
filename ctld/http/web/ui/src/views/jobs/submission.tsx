// What the forms for a new job and for a rerun share: the draft, and sending it.
import { useLocation } from "preact-iso/router";
import { useRef, useState } from "preact/hooks";
import { newRequestKey, send, type ApiError, type Schemas } from "../../api";
import { Notice } from "../../components/states";
import { toast } from "../../components/toasts";
import { loadDraft, saveDraft } from "../../draft";

/** A submission that may have been accepted. It is stored like a draft, so that a retry after a reload has the same key. */
interface Unanswered {
  input: string;
  key: string;
}

/**
 * Returns a function that submits a job, reports its warnings, opens its page and returns a message for the user.
 * Until a submission has been accepted or refused, repeating it cannot create a second job.
 */
export function useSubmitJob(): (path: string, body: Schemas["JobSubmission"] | Schemas["JobRerun"]) => Promise<string> {
  const { route } = useLocation();
  const unanswered = useRef<Unanswered | undefined>(undefined); // in case the browser cannot store it
  const remember = (value?: Unanswered) => saveDraft("unanswered", (unanswered.current = value));
  return async (path, body) => {
    const input = JSON.stringify([path, body]);
    const earlier = unanswered.current ?? loadDraft<Unanswered>("unanswered");
    const key = earlier?.input === input ? earlier.key : newRequestKey();
    remember({ input, key });
    const job = await send<Schemas["SubmittedJob"]>("POST", path, body, key).catch((error: ApiError) => {
      // A busy or unavailable controller says nothing about an earlier try.
      if (!error.isTransient) {
        remember(undefined);
      }
      throw error;
    });
    remember(undefined);
    job.warnings.forEach((warning) => toast("warn", warning));
    route(`/jobs/${job.id}`);
    return `Job ${job.id} was submitted.`;
  };
}

/** What the user has typed into a form, by the name of the field. A field that she has not touched is missing. */
export type Values = Record<string, string | undefined>;

export interface Draft {
  values: Values;
  set(name: string, value: string): void;
  discard(): void;
  isRestored: boolean;
  isUnsaved: boolean;
}

/** Keeps a form's values in the browser. The form must be mounted anew when its name or the user changes. */
export function useDraft(form: string): Draft {
  const [state, setState] = useState(() => {
    const values = loadDraft<Values>(form);
    return { values: values ?? {}, isRestored: !!values, isUnsaved: false };
  });
  const latest = useRef(state.values); // several fields may change before the next rendering
  const replace = (values?: Values) => {
    latest.current = values ?? {};
    const isUnsaved = !saveDraft(form, values);
    setState((old) => ({ values: latest.current, isRestored: old.isRestored && !!values, isUnsaved }));
  };
  return { ...state, set: (name, value) => replace({ ...latest.current, [name]: value }), discard: () => replace(undefined) };
}

export function DraftNotice({ draft }: { draft: Draft }) {
  if (!draft.isRestored && !draft.isUnsaved) {
    return null;
  }
  return (
    <div class="job-form-header">
      <Notice tone={draft.isUnsaved ? "warn" : "neutral"}>
        {draft.isUnsaved ? "The browser has no room for this draft, so it is lost if you leave the page." : "This is the draft that you have not submitted yet."}{" "}
        <button type="button" onClick={draft.discard}>Discard the draft</button>
      </Notice>
    </div>
  );
}
