// The session's secret, and the three ways to send it. It is in localStorage, which all tabs share and which browsers separate
// by port. A cookie would also go to other users' servers on the same host name.
import { EventSource } from "eventsource";

const storageKey = "muster.session";

export function setSecret(secret: string): void {
  localStorage.setItem(storageKey, secret);
}

/** Calls a function when another tab has signed out. It returns a function that unsubscribes. */
export function onSecretRemoved(listener: () => void): () => void {
  const check = (event: StorageEvent) => event.key === storageKey && !event.newValue && listener();
  addEventListener("storage", check);
  return () => removeEventListener("storage", check);
}

function getSecret(): string {
  return localStorage.getItem(storageKey) ?? "";
}

/** Fetches an address of this origin as the signed-in user. */
export function fetchSignedIn(url: string | URL, init: RequestInit & { headers: Record<string, string> }): Promise<Response> {
  return fetch(url, { ...init, headers: { ...init.headers, "X-Muster-Session": getSecret() } });
}

/** Unlike the browser's class, the library's would deliver the events that it has received before close. */
export class EventStream extends EventSource {
  override dispatchEvent(event: Event): boolean {
    return this.readyState === this.CLOSED || super.dispatchEvent(event);
  }
}

/** Opens a stream of server-sent events below /api/v1. The browser's own EventSource cannot send a header. */
export function openEvents(path: string): EventStream {
  return new EventStream("/api/v1" + path, { fetch: fetchSignedIn });
}

/** Saves the file at a path below /api/v1. With a form, the browser writes it to disk as it arrives. */
export function streamToDisk(path: string): void {
  const form = Object.assign(document.createElement("form"), { method: "post", action: "/download/api/v1" + path, target: "_blank" });
  form.append(Object.assign(document.createElement("input"), { type: "hidden", name: "session", value: getSecret() }));
  document.body.append(form);
  form.submit();
  form.remove();
}
