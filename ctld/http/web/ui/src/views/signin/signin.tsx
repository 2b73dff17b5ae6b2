// Sign-in. /login takes its parameters from the URL's fragment, which browsers do not send to servers.
import { Check, Copy, KeyRound } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useLocation } from "preact-iso/router";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { ApiError, request, signedOutEvent, useResource, type Schemas } from "../../api";
import { Load, Loading, Notice } from "../../components/states";
import { onSecretRemoved, setSecret } from "../../credential";
import { importDrafts, keepDraftsOf } from "../../draft";
import { SessionContext, signOutEvent } from "../../session";
import "./signin.css";

const problems = {
  link: ["This link has expired or was already used", "A link works once, within 5 minutes. Run the command below for a new link."],
  ended: ["You are signed out", "Sign in again to return to this page."],
  unconfirmed: ["You are signed out in this browser", "No controller could be told, so a copy of the session would stay valid until it expires."],
  "sso-refused": ["Single sign-on failed", "Your identity was not accepted for this cluster. An administrator can find the reason in the controller's log."],
  "sso-unavailable": ["Single sign-on is unavailable", "Try again later, or sign in from a terminal."],
} as const;

type Problem = keyof typeof problems;

/** Returns a path of this site, whatever the URL's fragment asked for. */
function localPath(path: string | null): string {
  return path && /^\/(?![/\\]|login)[^\s\\]*$/.test(path) ? path : "/";
}

async function hasSession(): Promise<boolean> {
  return request("GET", "/session").then(
    () => true,
    () => false,
  );
}

async function isController(url: string): Promise<boolean> {
  const { urls } = await request<Schemas["SessionHandover"]>("GET", "/session/handover");
  return urls.includes(URL.parse(url)?.origin ?? "");
}

async function startSession(body: Schemas["SignInRequest"]): Promise<void> {
  setSecret((await request<Schemas["NewSession"]>("POST", "/session", body)).secret);
}

/** Holds the verifier and the requested page while the browser is at the identity provider. */
const flowKey = "muster.sso";

async function startSingleSignOn(next: string): Promise<void> {
  const { url, verifier } = await request<Schemas["SingleSignOn"]>("POST", "/session/sso");
  localStorage.setItem(flowKey, JSON.stringify({ verifier, next }));
  location.assign(url);
}

/** Like signIn, for a browser that returns from the identity provider. It adds the requested page to params. */
async function finishSingleSignOn(params: URLSearchParams): Promise<Problem | undefined> {
  const { verifier, next = "/" } = JSON.parse(localStorage.getItem(flowKey) ?? "{}");
  localStorage.removeItem(flowKey);
  params.set("next", next);
  if (!verifier) {
    return "sso-refused";
  }
  return startSession({ verifier, callback: params.get("callback")! }).then(
    () => undefined,
    (error: ApiError) => (error.status === 401 ? "sso-refused" : "sso-unavailable"),
  );
}

/** Exchanges the fragment's ticket for a session, and returns the problem to show, if any. */
async function signIn(params: URLSearchParams): Promise<Problem | undefined> {
  const ticket = params.get("ticket");
  const isHandover = params.has("handover");
  if (!ticket) {
    return params.has("callback") ? finishSingleSignOn(params) : undefined;
  }
  try {
    if (!isHandover || !(await hasSession())) {
      await startSession({ ticket });
    }
    // A link from elsewhere must not plant a script in the user's form. Only a sibling controller's page makes a handover.
    if (isHandover && params.get("drafts") && (await isController(document.referrer))) {
      importDrafts(params.get("drafts")!);
    }
    return undefined;
  } catch (error) {
    if ((error as ApiError).status !== 401) {
      throw error;
    }
    return isHandover ? "ended" : "link";
  }
}

/** Renders its children for a signed-in user, and the sign-in page for anyone else. */
export function RequireSession({ children }: { children: ComponentChildren }) {
  const { path } = useLocation();
  const [problem, setProblem] = useState<Problem>();
  if (path === "/login") {
    return <Redeem onProblem={setProblem} />;
  }
  return (
    <SessionGate problem={problem} onProblem={setProblem}>
      {gatewayPath.test(path) ? <ReturnToGateway path={path} /> : children}
    </SessionGate>
  );
}

const gatewayPath = /^\/gateway\/[\w-]+\/[\w-]+$/;

/** Returns a signed-in browser to the service that sent it here. */
function ReturnToGateway({ path }: { path: string }) {
  const [error, setError] = useState<ApiError>();
  const attempt = () => {
    const [, , label, challenge] = path.split("/");
    const query = new URLSearchParams(location.search);
    const body = { label, challenge, host_key: query.get("host_key") ?? "", next: query.get("next") ?? "" };
    request<Schemas["GatewaySignIn"]>("POST", "/session/gateway", body).then(({ url }) => location.replace(url), setError);
  };
  useEffect(attempt, [path]);
  return <Load resource={{ error, stale: false, reload: attempt }}>{() => null}</Load>;
}

/** Handles /login, and then moves on to the requested page. */
function Redeem({ onProblem }: { onProblem(problem?: Problem): void }) {
  const { route } = useLocation();
  const [params] = useState(() => new URLSearchParams(location.hash.slice(1)));
  const [error, setError] = useState<ApiError>();
  const attempt = () => {
    setError(undefined);
    signIn(params).then((problem) => {
      onProblem(problem);
      route(localPath(params.get("next")), true); // also removes the ticket from the history
    }, setError);
  };
  useEffect(attempt, []);
  return (
    <Frame title="Signing in">
      <Load resource={{ error, stale: false, reload: attempt }}>{() => null}</Load>
    </Frame>
  );
}

interface GateProps {
  problem?: Problem;
  onProblem(problem?: Problem): void;
  children: ComponentChildren;
}

/** How often the page asks again while the controller cannot say who is signed in. */
const retryMs = 2_000;

function SessionGate({ problem, onProblem, children }: GateProps) {
  const session = useResource<Schemas["Session"]>("/session", { refresh: "never", isHidden: true });
  // The session that the user has ended. It stays in the resource for as long as no controller answers.
  const [ended, setEnded] = useState<Schemas["Session"]>();
  const current = session.data === ended ? undefined : session.data;
  const latest = useRef(current);
  latest.current = current;
  useMemo(() => current && keepDraftsOf(current.user), [current?.user]); // before a form looks for its draft
  useEffect(() => {
    const forget = () => {
      keepDraftsOf("");
      setEnded((old) => latest.current ?? old);
      onProblem("ended");
    };
    const signOut = () => {
      request("DELETE", "/session").then(session.reload, (error: ApiError) => error.isTransient && onProblem("unconfirmed"));
      setSecret("");
      forget();
    };
    addEventListener(signOutEvent, signOut);
    const unsubscribe = onSecretRemoved(forget);
    return () => {
      removeEventListener(signOutEvent, signOut);
      unsubscribe();
    };
  }, []);
  useEffect(() => {
    const confirmSignOut = () => {
      if (latest.current) {
        onProblem("ended");
        session.reload();
      }
    };
    addEventListener(signedOutEvent, confirmSignOut);
    addEventListener("focus", session.reload); // a link may have been opened in another tab
    return () => {
      removeEventListener(signedOutEvent, confirmSignOut);
      removeEventListener("focus", session.reload);
    };
  }, []);
  useEffect(() => {
    const timer = session.error && session.error.status !== 401 ? setTimeout(session.reload, retryMs) : undefined;
    return () => clearTimeout(timer);
  }, [session.error]);

  if (current) {
    return (
      <SessionContext.Provider key={current.user} value={current}>
        {children}
      </SessionContext.Provider>
    );
  }
  if (session.data || session.error?.status === 401) {
    return <SignInPage problem={problem} onProblem={onProblem} />;
  }
  if (!session.error) {
    return <Loading />;
  }
  return (
    <Frame title="The cluster is unavailable">
      <Load resource={session}>{() => null}</Load>
    </Frame>
  );
}

function Frame({ title, children }: { title: string; children: ComponentChildren }) {
  useEffect(() => {
    document.title = `${title} · Muster`;
  }, [title]);
  return (
    <main class="signin">
      <div class="signin-card stack">
        <header>
          <img src="/assets/logo.svg" alt="Muster" width={44} height={44} />
          <h1>{title}</h1>
        </header>
        {children}
      </div>
    </main>
  );
}

function SignInPage({ problem, onProblem }: Omit<GateProps, "children">) {
  const options = useResource<Schemas["SignInOptions"]>("/session/options", { refresh: "never", isHidden: true }).data;
  const { url, path } = useLocation();
  // The page comes from the URL, so only harmless characters may reach the user's shell.
  const page = /^\/\w[\w/.+-]*$/.test(path) ? path.slice(1) : "";
  const filters = new URLSearchParams(location.search).toString(); // which encodes quotes
  const argument = filters && (page || path === "/") ? ` '${page || "/"}?${filters}'` : page && " " + page;
  return (
    <Frame title={options?.cluster ? `Sign in to ${options.cluster}` : "Sign in"}>
      {problem && (
        <div role="alert">
          <Notice tone={problem === "ended" ? "neutral" : "warn"}>
            <strong>{problems[problem][0]}</strong>
            <div>{problems[problem][1]}</div>
          </Notice>
        </div>
      )}
      {options?.sso && (
        <>
          <button class="primary" onClick={() => startSingleSignOn(url).catch(() => onProblem("sso-unavailable"))}>
            <KeyRound size={16} />
            Continue with single sign-on
          </button>
          <div class="signin-divider small muted">or</div>
        </>
      )}
      <p>Run this command on a login host, and open the link that it prints.</p>
      <Command text={"muster web" + argument} />
      <p class="small muted">The link signs you in as the user who ran the command. You need no password.</p>
    </Frame>
  );
}

function Command({ text }: { text: string }) {
  const [isCopied, setCopied] = useState(false);
  const copy = () => navigator.clipboard.writeText(text).then(() => setCopied(true));
  return (
    <div class="signin-command">
      <span class="mono">{text}</span>
      <button class="quiet" aria-label={isCopied ? "Copied" : "Copy the command"} title="Copy the command" onClick={copy}>
        {isCopied ? <Check size={16} /> : <Copy size={16} />}
      </button>
    </div>
  );
}
