// The client of /api/v1. Every view reads with useResource and writes with send.
import { useEffect, useRef, useState } from "preact/hooks";
import { fetchSignedIn, streamToDisk } from "./credential";
import { trackAge } from "./freshness";
import { onRefresh, refresh } from "./live";
import type { components } from "./schema";

/** The types of the API, generated from its OpenAPI description by `npm run check`. */
export type Schemas = components["schemas"];

/** A failed request. The status is 0 if no controller answered. */
export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
    readonly hint = "",
    readonly code = "",
  ) {
    super(message);
  }

  /** Whether the same request may yet succeed, or may already have. */
  get isTransient(): boolean {
    return this.status === 0 || this.status === 429 || this.status >= 500 || this.code === "outcome_unknown";
  }
}

type Params = Record<string, string | number | boolean | undefined>;

/** Appends the parameters that have a value to a path. The API refuses parameters that it does not know. */
export function withParams(path: string, params: Params): string {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(params)) {
    if (value !== undefined && value !== "" && value !== false) {
      query.set(name, String(value));
    }
  }
  return query.size > 0 ? `${path}${path.includes("?") ? "&" : "?"}${query}` : path;
}

/** The window event that reports an expired or missing session. */
export const signedOutEvent = "muster:signed-out";

const noResponse = () => new ApiError(0, "The controller did not respond.", "Check your network connection.");

/** Returns the successful response to a request, before its body has arrived. It throws an ApiError on failure. */
async function respond(path: string, init: Parameters<typeof fetchSignedIn>[1]): Promise<Response> {
  const response = await fetchSignedIn("/api/v1" + path, init).catch(() => Promise.reject(noResponse()));
  if (response.ok) {
    return response;
  }
  if (response.status === 401) {
    dispatchEvent(new Event(signedOutEvent));
  }
  const problem: Schemas["Error"] | undefined = await response.json().catch(() => undefined); // a proxy's errors have none
  throw new ApiError(response.status, problem?.detail ?? (response.statusText || `The request failed with status ${response.status}.`), problem?.hint, problem?.code);
}

/** Makes one request to a path below /api/v1. It throws an ApiError on failure. */
export async function request<T>(method: string, path: string, body?: unknown, signal?: AbortSignal, idempotencyKey?: string): Promise<T> {
  const headers: Record<string, string> = {};
  if (body !== undefined) {
    headers["Content-Type"] = "application/json";
  }
  if (idempotencyKey) {
    headers["Idempotency-Key"] = idempotencyKey;
  }
  const response = await respond(path, { method, headers, body: JSON.stringify(body), signal });
  const text = await response.text().catch(() => Promise.reject(noResponse()));
  return response.headers.get("Content-Type")?.includes("json") && text !== "" ? JSON.parse(text) : (undefined as T);
}

/** The largest download that passes through the page's memory. */
const maxBufferedBytes = 32 * 2 ** 20;

/** Saves the file at a path below /api/v1. It throws an ApiError on failure. */
export async function download(path: string): Promise<void> {
  const response = await respond(path, { headers: {} });
  if (Number(response.headers.get("Content-Length")) > maxBufferedBytes) {
    await response.body?.cancel();
    return streamToDisk(path); // the browser itself reports a transfer that breaks off
  }
  const href = URL.createObjectURL(await response.blob().catch(() => Promise.reject(noResponse())));
  const [, encoded, quoted, plain] = /filename(?:\*=utf-8''(.+)|="(.+)"|=(.+))/.exec(response.headers.get("Content-Disposition") ?? "") ?? [];
  Object.assign(document.createElement("a"), { href, download: encoded ? decodeURIComponent(encoded) : (quoted ?? plain ?? "") }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** Returns a new key for Idempotency-Key. crypto.randomUUID would need HTTPS. */
export function newRequestKey(): string {
  return crypto.getRandomValues(new Uint32Array(4)).join("-");
}

/** Makes a change and then refreshes the page's resources. */
export async function send<T = void>(method: "POST" | "PUT" | "PATCH" | "DELETE", path: string, body?: unknown, idempotencyKey?: string): Promise<T> {
  const reply = await request<T>(method, path, body, undefined, idempotencyKey);
  refresh("action");
  return reply;
}

export interface Resource<T> {
  /** The latest response. It is kept while the query changes and while the cluster is unavailable. */
  data?: T;
  error?: ApiError;
  /** Whether data belongs to an earlier query. */
  stale: boolean;
  reload(): void;
}

interface ResourceOptions {
  /** When to fetch again: after each change in the cluster, at most once a minute, or only after a failure. */
  refresh?: "live" | "slow" | "never";
  /** Returns further parameters for each request, such as the beginning of the last hour. */
  params?(): Params;
  /** Stands for the user's choice on which params depends. A change makes it a new query. */
  key?: string;
  /** The page shows nothing of the data, so its age does not matter to the reader. */
  isHidden?: boolean;
}

const slowRefreshMs = 60_000;

/** Fetches a path below /api/v1 and keeps it up to date. If that fails, the page says how old its data is. A null path fetches nothing. */
export function useResource<T>(path: string | null, options: ResourceOptions = {}): Resource<T> {
  const query = path === null ? null : `${path}?${options.key ?? ""}`;
  const [state, setState] = useState<{ query?: string; data?: T; error?: ApiError }>({});
  const reload = useRef(() => {});
  const params = useRef(options.params);
  params.current = options.params;
  const { refresh: pace = "live", isHidden } = options;
  useEffect(() => {
    if (path === null || query === null) {
      return;
    }
    const age = isHidden ? undefined : trackAge(pace !== "never");
    let running: AbortController | undefined;
    let isOutdated = false;
    let dueAt = 0;
    const load = async () => {
      if (running) {
        isOutdated = true;
        return;
      }
      const { signal } = (running = new AbortController());
      isOutdated = false;
      const outcome = await request<T>("GET", withParams(path, params.current?.() ?? {}), undefined, signal).then(
        (data) => ({ data, error: undefined }),
        (error: ApiError) => ({ data: undefined, error }),
      );
      if (signal.aborted) {
        return;
      }
      running = undefined;
      const { data, error } = outcome;
      const keepsData = !!error?.isTransient;
      setState((old) => ({ query, error, data: keepsData && old.query === query ? old.data : data }));
      age?.report(error);
      dueAt = keepsData || pace === "live" ? 0 : pace === "slow" ? Date.now() + slowRefreshMs : Infinity;
      if (isOutdated) {
        load();
      }
    };
    reload.current = load;
    load();
    const unsubscribe = onRefresh((cause) => {
      if (cause === "reconnection" && (running || pace === "slow")) {
        running?.abort(); // it may wait on a dead connection
        running = undefined;
        load();
      } else if (pace === "live" || (!running && Date.now() >= dueAt)) {
        load();
      }
    });
    return () => {
      running?.abort();
      age?.end();
      unsubscribe();
    };
  }, [query, pace]);

  const isSameObject = path !== null && state.query?.split("?")[0] === path.split("?")[0];
  return {
    data: isSameObject ? state.data : undefined,
    error: state.query === query ? state.error : undefined,
    stale: state.query !== query,
    reload: () => reload.current(),
  };
}
