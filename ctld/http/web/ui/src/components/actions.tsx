// Buttons that change the cluster, and the messages that report the result.
import type { ComponentChildren } from "preact";
import { useEffect, useId, useRef, useState } from "preact/hooks";
import type { ApiError } from "../api";
import { ErrorNotice, Notice } from "./states";
import type { Tone } from "./status";

interface Toast {
  tone: Tone;
  text: string;
}

const toastEvent = "muster:toast";
const toastMs = 6000;

/** Shows a message for a few seconds. */
export function toast(tone: Tone, text: string): void {
  dispatchEvent(new CustomEvent<Toast>(toastEvent, { detail: { tone, text } }));
}

export function Toasts() {
  const [toasts, setToasts] = useState<Toast[]>([]);
  useEffect(() => {
    const add = (event: Event) => {
      const added = (event as CustomEvent<Toast>).detail;
      setToasts((old) => [...old, added]);
      setTimeout(() => setToasts((old) => old.filter((t) => t !== added)), toastMs);
    };
    addEventListener(toastEvent, add);
    return () => removeEventListener(toastEvent, add);
  }, []);
  return (
    <div class="toasts" role="status">
      {toasts.map((t) => (
        <Notice tone={t.tone}>{t.text}</Notice>
      ))}
    </div>
  );
}

interface ActionProps {
  /** The content of the button. */
  children: ComponentChildren;
  /** Makes the change and returns a message that reports it. form holds the dialog's named inputs. */
  run(form: FormData): Promise<string>;
  danger?: boolean;
  /** Asks before the change is made. */
  confirm?: { title: string; body: ComponentChildren; button: string };
}

export function Action({ children, run, danger, confirm }: ActionProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const titleID = useId();
  const [isRunning, setRunning] = useState(false);
  const [error, setError] = useState<ApiError>();

  const execute = async (form: FormData) => {
    setRunning(true);
    try {
      toast("ok", await run(form));
      dialog.current?.close();
    } catch (thrown) {
      const failure = thrown as ApiError;
      if (confirm) {
        setError(failure);
      } else {
        toast("bad", `${failure.message} ${failure.hint}`);
      }
    }
    setRunning(false);
  };
  const begin = () => {
    setError(undefined);
    if (confirm) {
      dialog.current?.showModal();
    } else {
      execute(new FormData());
    }
  };
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    execute(new FormData(event.target as HTMLFormElement));
  };

  return (
    <>
      <button class={danger ? "danger" : undefined} disabled={isRunning} onClick={begin}>
        {children}
      </button>
      {confirm && (
        <dialog ref={dialog} aria-labelledby={titleID}>
          <form class="stack" onSubmit={submit}>
            <h2 id={titleID}>{confirm.title}</h2>
            {confirm.body}
            {error && <ErrorNotice error={error} />}
            <div class="row">
              <span class="spacer" />
              <button type="button" onClick={() => dialog.current?.close()}>
                Go back
              </button>
              <button class={danger ? "primary danger" : "primary"} disabled={isRunning}>
                {confirm.button}
              </button>
            </div>
          </form>
        </dialog>
      )}
    </>
  );
}
