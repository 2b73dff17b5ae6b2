// Messages that report the result of an action.
import { X } from "lucide-preact";
import { useEffect, useState } from "preact/hooks";
import type { ApiError } from "../api";
import { Notice } from "./states";
import type { Tone } from "./status";

interface Toast {
  tone: Tone;
  text: string;
}

const toastEvent = "muster:toast";
const toastMs = 6000;

/** Shows a success for a few seconds, and any other message until it is dismissed. */
export function toast(tone: Tone, text: string): void {
  dispatchEvent(new CustomEvent<Toast>(toastEvent, { detail: { tone, text } }));
}

/** Reports a failure that has no dialog to appear in. what is a sentence such as "The download failed." */
export function toastError(what: string, error: ApiError): void {
  toast("bad", [what, error.message.replace(/\.?$/, "."), error.hint].filter(Boolean).join(" "));
}

export function Toasts() {
  const [toasts, setToasts] = useState<Toast[]>([]);
  const remove = (removed: Toast) => setToasts((old) => old.filter((t) => t !== removed));
  useEffect(() => {
    const add = (event: Event) => {
      const added = (event as CustomEvent<Toast>).detail;
      setToasts((old) => [...old.filter((t) => t.text !== added.text), added]);
      if (added.tone === "ok") {
        setTimeout(() => remove(added), toastMs);
      }
    };
    addEventListener(toastEvent, add);
    return () => removeEventListener(toastEvent, add);
  }, []);
  return (
    <div class="toasts" role="status">
      {toasts.map((t) => (
        <Notice key={t.text} tone={t.tone}>
          {t.text}
          {t.tone !== "ok" && (
            <button class="quiet" aria-label="Dismiss" title="Dismiss" onClick={() => remove(t)}>
              <X size={14} />
            </button>
          )}
        </Notice>
      ))}
    </div>
  );
}
