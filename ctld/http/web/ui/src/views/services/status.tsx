// What the pages of services and jobs share.
import { ExternalLink } from "lucide-preact";
import type { ComponentChildren } from "preact";
import type { Schemas } from "../../api";
import { Badge, JobLink } from "../../components/status";

export type Service = Schemas["ServiceRow"];

/** The path of a service, both as a page and below /api/v1. */
export function servicePath({ name, user }: { name: string; user: string }, action = ""): string {
  return `/services/${encodeURIComponent(name)}${action}?user=${encodeURIComponent(user)}`;
}

export function ServiceState({ service }: { service: Service }) {
  const { ready, desired, updating, idle } = service;
  if (idle) {
    return <Badge tone="neutral">Idle</Badge>;
  }
  if (ready === 0) {
    return desired === 0 ? <Badge tone="neutral">Stopped</Badge> : <Badge tone="bad">Not ready</Badge>;
  }
  if (updating) {
    return <Badge tone="accent">Updating</Badge>;
  }
  return ready < desired ? <Badge tone="warn">Partly ready</Badge> : <Badge tone="ok">Ready</Badge>;
}

/** Links to a user's content, which must get no handle on this page. */
export function Address({ url }: { url?: string }) {
  if (!url) {
    return <span class="muted">The cluster has no gateway</span>;
  }
  return (
    <a href={url} target="_blank" rel="noopener noreferrer" style={{ overflowWrap: "anywhere" }}>
      {url} <ExternalLink size={13} />
    </a>
  );
}

export function formatRange({ min, max }: Service["range"]): string {
  return min === max ? String(min) : `${min}–${max}`;
}

export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

const maxUnreadyReplicas = 3;

/** Says what keeps a service from its desired state, with links to the jobs. The list is empty if nothing does. */
export function problemsOf({ notes, ready, desired, replicas, failed_job_ids: failed = [] }: Service): ComponentChildren[] {
  const link = (id: number) => <JobLink id={String(id)} />;
  const unready = ready < desired ? replicas.filter((r) => !r.ready && !r.retired) : [];
  const problems = [
    ...notes.map((text) => <p>{capitalize(text)}.</p>),
    ...failed.map((id) => <p>See job {link(id)} for the latest failure.</p>),
    ...unready.slice(0, maxUnreadyReplicas).map((r) => <p>Job {link(r.job_id)} is {r.status}.</p>),
  ];
  const isUnexplained = ready < desired && problems.length === 0;
  return isUnexplained ? [<p>The other replicas are not submitted yet, or their jobs are private.</p>] : problems;
}
