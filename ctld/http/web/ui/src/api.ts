// The client of /api/v1. Every view reads with useResource and writes with send.
import { useEffect, useRef, useState } from "preact/hooks";
import { fetchSignedIn } from "./credential";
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
  return query.size > 0 ? `${path}?${query}` : path;
}

/** The window event that reports an expired or missing session. */
export const signedOutEvent = "muster:signed-out";

/** Makes one request to a path below /api/v1. It throws an ApiError on failure. */
export async function request<T>(method: string, path: string, body?: unknown, signal?: AbortSignal, idempotencyKey?: string): Promise<T> {
  const headers: Record<string, string> = {};
  if (body !== undefined) {
    headers["Content-Type"] = "application/json";
  }
  if (idempotencyKey) {
    headers["Idempotency-Key"] = idempotencyKey;
  }
  let response: Response;
  let text: string;
  try {
    response = await fetchSignedIn("/api/v1" + path, { method, headers, body: JSON.stringify(body), signal });
    text = await response.text();
  } catch {
    throw new ApiError(0, "The controller did not respond.", "Check your network connection.");
  }
  const isJSON = response.headers.get("Content-Type")?.includes("json");
  const reply = isJSON && text !== "" ? JSON.parse(text) : undefined;
  if (response.ok) {
    return reply;
  }
  if (response.status === 401) {
    dispatchEvent(new Event(signedOutEvent));
  }
  const problem: Schemas["Error"] | undefined = reply; // a proxy's errors have none
  throw new ApiError(response.status, problem?.detail ?? response.statusText, problem?.hint, problem?.code);
}

/** Makes a change and then refreshes the page's resources. */
export async function send<T = void>(method: "POST" | "PATCH" | "DELETE", path: string, body?: unknown, idempotencyKey?: string): Promise<T> {
  const reply = await request<T>(method, path, body, undefined, idempotencyKey);
  refresh();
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

/** Fetches a path below /api/v1 and keeps it up to date. A null path fetches nothing. */
export function useResource<T>(path: string | null, options: { live?: boolean } = {}): Resource<T> {
  const [state, setState] = useState<{ path?: string; data?: T; error?: ApiError }>({});
  const reload = useRef(() => {});
  useEffect(() => {
    if (path === null) {
      return;
    }
    const abort = new AbortController();
    let isLoading = false;
    let isOutdated = false;
    const load = async () => {
      if (isLoading) {
        isOutdated = true;
        return;
      }
      isLoading = true;
      isOutdated = false;
      try {
        setState({ path, data: await request<T>("GET", path, undefined, abort.signal) });
      } catch (thrown) {
        const error = thrown as ApiError;
        if (!abort.signal.aborted) {
          setState((old) => ({ path, error, data: error.isTransient && old.path === path ? old.data : undefined }));
        }
      }
      isLoading = false;
      if (isOutdated && !abort.signal.aborted) {
        load();
      }
    };
    reload.current = load;
    load();
    const unsubscribe = options.live === false ? undefined : onRefresh(load);
    return () => {
      abort.abort();
      unsubscribe?.();
    };
  }, [path]);

  const isSameObject = path !== null && state.path?.split("?")[0] === path.split("?")[0];
  return {
    data: isSameObject ? state.data : undefined,
    error: state.path === path ? state.error : undefined,
    stale: state.path !== path,
    reload: () => reload.current(),
  };
}
