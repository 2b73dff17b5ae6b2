import { ExternalLink } from "lucide-preact";
import type { Schemas } from "../../api";
import { Card, Facts } from "../../components/layout";
import { useSession } from "../../session";
import { Address, capitalize, servicePath } from "../services/status";

/** Links to what a replica or a job with --expose serves. */
export function EndpointCard({ endpoint, job }: { endpoint: Schemas["JobEndpoint"]; job: Schemas["JobSummary"] }) {
  const { service, revision, url, ready, status } = endpoint;
  const hasAddress = revision ? !!service : ready;
  const address = url ? <Address url={url} /> : <span>This cluster has no gateway. Log in with ssh, and run <code>muster port-forward {job.id}</code>.</span>;
  const isOwner = useSession().user === job.user;
  const open = !revision && ready && isOwner && !!url && (
    <a class="button primary" href={url} target="_blank" rel="noopener noreferrer">
      Open <ExternalLink size={15} />
    </a>
  );
  return (
    <Card title={revision ? "Replica of a service" : "Application"} actions={open}>
      <Facts
        items={[
          ["Address", hasAddress ? address : !revision && !job.end_time && "The link appears here when the application is ready."],
          ["Service", service ? <a href={servicePath({ name: service, user: job.user })}>{service}</a> : !!revision && "Deleted"],
          ["Revision", revision],
          ["Readiness", capitalize(status)],
        ]}
      />
    </Card>
  );
}
