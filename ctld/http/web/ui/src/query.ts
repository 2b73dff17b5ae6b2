import { useLocation } from "preact-iso/router";
import { withParams } from "./api";

/**
 * Returns the query parameters of the page's URL and a function that changes some of them. Views keep
 * their filters there, so that every state of a view can be linked to.
 */
export function useQuery(): [Record<string, string | undefined>, (changes: Record<string, string | number | undefined>) => void] {
  const { path, query, route } = useLocation();
  return [query, (changes) => route(withParams(path, { ...query, ...changes }), true)];
}
