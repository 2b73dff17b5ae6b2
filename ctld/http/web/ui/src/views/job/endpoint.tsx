import type { Schemas } from "../../api";
import { Card, Facts } from "../../components/layout";
import { Address, capitalize, servicePath } from "../services/status";

/** Links to what a replica or a job with --expose serves. */
export function EndpointCard({ endpoint, job }: { endpoint: Schemas["JobEndpoint"]; job: Schemas["JobSummary"] }) {
  const { service, revision, url, status } = endpoint;
  const hasAddress = revision ? !!service : !job.end_time;
  return (
    <Card title={revision ? "Replica of a service" : "Exposed port"}>
      <Facts
        items={[
          ["Address", hasAddress && <Address url={url} />],
          ["Service", service ? <a href={servicePath({ name: service, user: job.user })}>{service}</a> : !!revision && "Deleted"],
          ["Revision", revision],
          ["Readiness", capitalize(status)],
        ]}
      />
    </Card>
  );
}
