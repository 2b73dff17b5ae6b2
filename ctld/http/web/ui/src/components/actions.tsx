// Buttons that change the cluster or save a file, and the one dialog that asks first.
import { Download } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useEffect, useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { download, newRequestKey, type ApiError } from "../api";
import { ErrorNotice } from "./states";
import { toast, toastError } from "./toasts";

/** Makes a change and returns a message that reports it. form holds the dialog's named inputs. A retry has the same requestKey. */
type Run = (form: FormData, requestKey: string) => Promise<string>;

/** body must say what will happen, and to what. It is mounted anew for each opening. To follow the cluster, it loads its own data. */
interface Confirmation {
  title: string;
  body: ComponentChildren;
  button: string;
}

interface ActionProps {
  /** The content of the button. */
  children: ComponentChildren;
  run: Run;
  danger?: boolean;
  /** Asks before the change is made. */
  confirm?: Confirmation;
}

interface Question extends Confirmation {
  run: Run;
  danger?: boolean;
  requestKey: string;
}

const askEvent = "muster:ask";

/** The second click of a double click would hit whatever the first has put under the pointer. */
const isRepeat = (event: MouseEvent) => event.detail > 1;

/** Keeps the keyboard's place when the element with the focus is about to disappear. */
function passFocusOn(from: Element | null): void {
  const neighbor = [...(from?.parentElement?.querySelectorAll<HTMLElement>("button, a[href]") ?? [])].find((e) => e !== from);
  const main = document.querySelector("main");
  queueMicrotask(() => (neighbor?.isConnected ? neighbor : main)?.focus({ preventScroll: true }));
}

export function Action({ children, run, danger, confirm }: ActionProps) {
  const button = useRef<HTMLButtonElement>(null);
  const [isRunning, setRunning] = useState(false);
  useLayoutEffect(() => {
    const element = button.current;
    return () => void (document.activeElement === element && passFocusOn(element));
  }, []);
  const begin = async (event: MouseEvent) => {
    if (isRunning || isRepeat(event)) {
      return;
    }
    if (confirm) {
      dispatchEvent(new CustomEvent<Question>(askEvent, { detail: { ...confirm, run, danger, requestKey: newRequestKey() } }));
      return;
    }
    setRunning(true);
    await run(new FormData(), newRequestKey()).then((text) => toast("ok", text), (error) => toastError("", error));
    setRunning(false);
  };
  return (
    <button ref={button} type="button" class={danger ? "danger" : undefined} aria-disabled={isRunning} onClick={begin}>
      {children}
    </button>
  );
}

/** Shows the dialogs of all actions. It is outside the views, so a dialog outlasts its button and the page's data. */
export function DialogHost() {
  const [question, setQuestion] = useState<Question>();
  useEffect(() => {
    const ask = (event: Event) => setQuestion((event as CustomEvent<Question>).detail);
    addEventListener(askEvent, ask);
    return () => removeEventListener(askEvent, ask);
  }, []);
  return question ? <Dialog key={question.requestKey} question={question} onClose={() => setQuestion((open) => (open === question ? undefined : open))} /> : null;
}

function Dialog({ question: { title, body, button, run, danger, requestKey }, onClose }: { question: Question; onClose(): void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const titleID = useId();
  const [isRunning, setRunning] = useState(false);
  const [error, setError] = useState<ApiError>();
  const key = useRef(requestKey);
  useLayoutEffect(() => dialog.current?.showModal(), []);

  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    if (isRunning) {
      return;
    }
    setRunning(true);
    setError(undefined);
    try {
      toast("ok", await run(new FormData(event.target as HTMLFormElement), key.current));
      dialog.current?.close();
    } catch (thrown) {
      const failure = thrown as ApiError;
      if (!failure.isTransient) { // the key would repeat the refusal
        key.current = newRequestKey();
      }
      if (dialog.current?.open) {
        setError(failure);
      } else {
        toastError(`${button} failed.`, failure);
      }
    }
    setRunning(false);
  };
  const close = () => {
    if (!document.querySelector("main")?.contains(document.activeElement)) { // the button that opened it is gone
      passFocusOn(null);
    }
    onClose();
  };

  return (
    <dialog ref={dialog} aria-labelledby={titleID} onClose={close}>
      <form class="stack" onSubmit={submit}>
        <h2 id={titleID}>{title}</h2>
        {body}
        {error && <p class="small muted">The last try failed{error.isTransient && ", but may have taken effect"}:</p>}
        {error && <ErrorNotice error={error} />}
        <div class="row">
          <span class="spacer" />
          <button type="button" onClick={(event) => isRepeat(event) || dialog.current?.close()}>
            Go back
          </button>
          <button class={danger ? "primary danger" : "primary"} aria-disabled={isRunning} onClick={(event) => isRepeat(event) && event.preventDefault()}>
            {button}
          </button>
        </div>
      </form>
    </dialog>
  );
}

/** Saves the file at a path below /api/v1. */
export function DownloadButton({ path, children }: { path: string; children: ComponentChildren }) {
  const [isRunning, setRunning] = useState(false);
  const save = async () => {
    setRunning(true);
    await download(path).catch((error) => toastError("The download failed.", error));
    setRunning(false);
  };
  return (
    <button type="button" aria-disabled={isRunning} onClick={() => isRunning || save()}>
      <Download size={15} /> {children}
    </button>
  );
}
