// The live connection: one stream of server-sent events that says when to fetch again. The server
// paces the events, so that many browsers cannot slow down the scheduler.
import { useEffect, useState } from "preact/hooks";
import { openEvents, type EventStream } from "./credential";
import { currentTime, type Timestamp } from "./time";

export interface Connection {
  state: "connecting" | "live" | "reconnecting";
  /** Set while it is reconnecting. */
  lostAt?: Timestamp;
}

/** Why to fetch again: the cluster has changed, the user has changed it, or the connection has returned. */
type Cause = "change" | "action" | "reconnection";
type Listener = (cause: Cause) => void;

const listeners = new Set<Listener>();

/** Calls a function whenever the page's data may have changed. It returns a function that unsubscribes. */
export function onRefresh(listener: Listener): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

export function refresh(cause: Cause = "change"): void {
  listeners.forEach((listener) => listener(cause));
}

/** The server sends at least a ping every five seconds. A longer silence means that its host is gone. */
const silenceMs = 12_000;
const firstRetryMs = 500;
const maxRetryMs = 8_000;

/** Keeps the stream open while the tab is visible, and returns its state. */
export function useLiveConnection(): Connection {
  const [connection, setConnection] = useState<Connection>({ state: "connecting" });
  useEffect(() => {
    let source: EventStream | undefined;
    let timer: number | undefined;
    let retryMs = firstRetryMs;
    let missedChanges = false;
    let isLost = false;

    const close = () => {
      source?.close();
      clearTimeout(timer);
    };
    const retry = () => {
      close();
      missedChanges = true;
      isLost = true;
      setConnection((old) => (old.lostAt ? old : { state: "reconnecting", lostAt: currentTime() }));
      refresh(); // an EventSource does not say why it failed, but a request reveals an expired session
      timer = setTimeout(open, retryMs * (0.5 + Math.random()));
      retryMs = Math.min(2 * retryMs, maxRetryMs);
    };
    const markAlive = () => {
      clearTimeout(timer);
      timer = setTimeout(retry, silenceMs);
      retryMs = firstRetryMs;
      setConnection((old) => (old.state === "live" ? old : { state: "live" }));
      if (missedChanges) {
        refresh(isLost ? "reconnection" : "change");
      }
      missedChanges = isLost = false;
    };
    const open = () => {
      close();
      if (document.hidden) {
        missedChanges = true;
        return;
      }
      source = openEvents("/ui/changes");
      timer = setTimeout(retry, silenceMs);
      source.onerror = retry;
      source.addEventListener("ping", markAlive);
      source.addEventListener("renew", open);
      source.addEventListener("change", () => {
        missedChanges = true;
        markAlive();
      });
    };
    open();
    document.addEventListener("visibilitychange", open);
    return () => {
      document.removeEventListener("visibilitychange", open);
      close();
    };
  }, []);
  return connection;
}
