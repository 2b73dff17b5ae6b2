import type { ComponentChildren } from "preact";
import { useResource, type Schemas } from "../../api";
import { Load } from "../../components/states";
import { SessionContext } from "../../session";

/** Renders its children for a signed-in user, and the sign-in page for anyone else. */
export function RequireSession({ children }: { children: ComponentChildren }) {
  const session = useResource<Schemas["Session"]>("/session", { live: false });
  return <Load resource={session}>{(data) => <SessionContext.Provider value={data}>{children}</SessionContext.Provider>}</Load>;
}
