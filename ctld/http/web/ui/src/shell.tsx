// The frame around every view: navigation, connection state and account.
import { Bell, ChartColumn, ChartGantt, Globe, LayoutDashboard, ListTodo, LogOut, Moon, Server, Siren, Sun, Users } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useLocation } from "preact-iso/router";
import { useEffect, useRef } from "preact/hooks";
import { DialogHost } from "./components/actions";
import { OutdatedNotice } from "./components/outage";
import { Badge } from "./components/status";
import { Toasts } from "./components/toasts";
import { useFailover } from "./failover";
import { useOutdated } from "./freshness";
import { useLiveConnection } from "./live";
import { signOutEvent, useSession } from "./session";
import "./shell.css";
import { setTheme, useTheme } from "./theme";

const sections = [
  { href: "/", label: "Overview", Icon: LayoutDashboard },
  { href: "/jobs", label: "Jobs", Icon: ListTodo },
  { href: "/services", label: "Services", Icon: Globe },
  { href: "/schedule", label: "Schedule", Icon: ChartGantt },
  { href: "/nodes", label: "Nodes", Icon: Server },
  { href: "/teams", label: "Teams", Icon: Users },
  { href: "/usage", label: "Usage", Icon: ChartColumn },
  { href: "/incidents", label: "Incidents", Icon: Siren },
];

const connectionBadges = {
  connecting: <Badge tone="neutral">Connecting</Badge>,
  live: <Badge tone="ok">Live</Badge>,
  reconnecting: <Badge tone="warn">Reconnecting</Badge>,
};

/** Lets the key / lead to the page's search field, or else to that of the jobs. */
function useSearchKey(): void {
  const { route } = useLocation();
  useEffect(() => {
    const focus = () => document.querySelector<HTMLElement>("main input[type=search]")?.focus();
    const onKey = (event: KeyboardEvent) => {
      if (event.key !== "/" || event.ctrlKey || event.metaKey || (event.target as Element).closest("input, textarea, select, dialog")) {
        return;
      }
      event.preventDefault();
      if (document.querySelector("main input[type=search]")) {
        focus();
      } else {
        route("/jobs");
        setTimeout(focus);
      }
    };
    addEventListener("keydown", onKey);
    return () => removeEventListener("keydown", onKey);
  }, []);
}

export function Shell({ children }: { children: ComponentChildren }) {
  const session = useSession();
  const connection = useLiveConnection();
  const outdated = useOutdated(connection.lostAt);
  useFailover(connection.state);
  useSearchKey();
  const theme = useTheme();
  const otherTheme = theme === "dark" ? "light" : "dark";
  const { path } = useLocation();
  const section = "/" + path.split("/")[1];

  // After navigation, keyboards and screen readers continue in the new view.
  const main = useRef<HTMLElement>(null);
  const previousPath = useRef(path);
  useEffect(() => {
    if (path !== previousPath.current) {
      previousPath.current = path;
      if (!main.current?.contains(document.activeElement)) {
        main.current?.focus({ preventScroll: true });
      }
    }
  }, [path]);

  return (
    <div class="shell">
      <header class="sidebar">
        <button class="skip-link" onClick={() => main.current?.focus()}>
          Skip to content
        </button>
        <a class="brand" href="/">
          <img src="/assets/logo.svg" alt="" width={32} height={32} />
          <span>
            <strong>Muster</strong>
            <span class="small muted">{session.cluster}</span>
          </span>
        </a>
        <nav aria-label="Sections">
          {sections.map(({ href, label, Icon }) => (
            <a href={href} aria-current={href === section ? "page" : undefined}>
              <Icon size={17} />
              {label}
            </a>
          ))}
        </nav>
        <div class="account">
          <div role="status">{outdated ? <Badge tone="bad">Out of date</Badge> : connectionBadges[connection.state]}</div>
          <span class="account-name">{session.user}</span>
          <a class="button quiet" href="/messages" aria-label="Messages" title="Messages">
            <Bell size={16} />
          </a>
          <button class="quiet" aria-label={`Use the ${otherTheme} theme`} title={`Use the ${otherTheme} theme`} onClick={() => setTheme(otherTheme)}>
            {theme === "dark" ? <Sun size={16} /> : <Moon size={16} />}
          </button>
          <button class="quiet" aria-label="Sign out" title="Sign out" onClick={() => dispatchEvent(new Event(signOutEvent))}>
            <LogOut size={16} />
          </button>
        </div>
      </header>
      <main ref={main} tabIndex={-1}>
        {outdated && <OutdatedNotice outdated={outdated} />}
        {children}
      </main>
      <DialogHost />
      <Toasts />
    </div>
  );
}
