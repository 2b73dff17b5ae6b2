// Moves the page to another controller when the controller that served it is gone.
import { useEffect } from "preact/hooks";
import { useResource, type Schemas } from "./api";
import { exportDrafts } from "./draft";
import type { Connection } from "./live";

/** Longer than an election or a restart, after which the page should stay where it is. */
const patienceMs = 3_000;
const probeTimeoutMs = 2_000;

/** Resolves to the URL if its controller is ready, and rejects otherwise. */
async function probe(url: string): Promise<string> {
  const response = await fetch(url + "/readyz", { credentials: "omit", signal: AbortSignal.timeout(probeTimeoutMs) });
  if (!response.ok) {
    throw new Error(`${url} is not ready`);
  }
  return url;
}

/** Returns a ready controller if the page's own controller is not ready. */
async function findReplacement(urls: string[]): Promise<string | undefined> {
  if (await probe(location.origin).catch(() => undefined)) {
    return undefined;
  }
  const keepsTLS = (url: string) => location.protocol === "http:" || url.startsWith("https:");
  const others = urls.filter((url) => url !== location.origin && keepsTLS(url));
  return Promise.any(others.map(probe)).catch(() => undefined);
}

/** Opens the same view on another controller, still signed in, while the connection stays down. It waits until a dialog is closed. */
export function useFailover(connection: Connection["state"]): void {
  // The ticket must be at hand before the failure, because the session's secret does not follow to another origin.
  const handover = useResource<Schemas["SessionHandover"]>("/session/handover", { refresh: "never", isHidden: true });
  const { data } = handover;
  useEffect(() => {
    if (connection !== "reconnecting" || !data || data.urls.length < 2) {
      return;
    }
    let isCanceled = false;
    const check = async () => {
      const found = await findReplacement(data.urls);
      const url = document.querySelector("dialog[open]") ? undefined : found;
      if (isCanceled) {
        return;
      }
      if (url) {
        const params = new URLSearchParams({ handover: "", ticket: data.ticket ?? "", next: location.pathname + location.search, drafts: exportDrafts() });
        document.head.append(Object.assign(document.createElement("meta"), { name: "referrer", content: "origin" })); // which vouches for the drafts
        location.replace(`${url}/login#${params}`);
      }
      timer = setTimeout(check, url ? 10 * patienceMs : patienceMs / 3);
    };
    let timer = setTimeout(check, patienceMs);
    return () => {
      isCanceled = true;
      clearTimeout(timer);
    };
  }, [connection, data]);
}
