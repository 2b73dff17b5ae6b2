import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { Schemas } from "./api";

export const SessionContext = createContext<Schemas["Session"]>(undefined!);

/** Returns the signed-in user. Views use it to hide actions; the server enforces the rights. */
export function useSession(): Schemas["Session"] {
  return useContext(SessionContext);
}

/** The window event that ends the session. The browser forgets it at once, whether or not a controller answers. */
export const signOutEvent = "muster:sign-out";
