import { Scaling, Trash2 } from "lucide-preact";
import { useLocation } from "preact-iso/router";
import { send, useResource, withParams, type Schemas } from "../../api";
import { Action } from "../../components/actions";
import { Card, Facts, Page, Stat } from "../../components/layout";
import { Empty, Load, Notice } from "../../components/states";
import { JobLink, JobState, Time } from "../../components/status";
import { Table, type Column } from "../../components/table";
import { formatDuration, missing, pluralize } from "../../format";
import { useQuery } from "../../query";
import { useSession } from "../../session";
import { Address, capitalize, formatRange, problemsOf, servicePath, ServiceState, type Service } from "./status";

const parent = { href: "/services", label: "Services" };

const columns: Column<Schemas["Replica"]>[] = [
  { header: "Job", cell: (r) => <JobLink id={String(r.job_id)} /> },
  { header: "State", cell: (r) => <JobState state={r.state} /> },
  { header: "Readiness", layout: "wrap", cell: (r) => capitalize(r.status) + (r.surplus ? " (above the minimum)" : "") },
  { header: "Revision", layout: "numeric", cell: (r) => r.revision },
  { header: "Nodes", layout: "truncate", cell: (r) => r.nodes || missing },
  { header: "Started", cell: (r) => <Time at={r.start_time} relative /> },
];

export function ServiceView({ name }: { name: string }) {
  const session = useSession();
  const [{ user }] = useQuery();
  const resource = useResource<Schemas["ServiceTable"]>(withParams("/ui/services", { name, user }));
  const service = resource.stale ? undefined : resource.data?.services[0]; // the query names the service
  if (!service) {
    return (
      <Page title={name} parent={parent}>
        <Card>
          <Load resource={resource}>{() => null}</Load>
        </Card>
      </Page>
    );
  }
  const seesSharing = session.operator || session.user === service.user;
  const problems = problemsOf(service);
  const subtitle = ["Service", service.user, service.account && `account ${service.account}`].filter(Boolean).join(" · ");
  const actions = service.can_manage && (
    <>
      <Scale service={service} />
      <Delete service={service} />
    </>
  );
  return (
    <Page key={service.service_id} title={service.name} parent={parent} status={<ServiceState service={service} />} subtitle={subtitle} actions={actions}>
      {problems.length > 0 && <Notice tone={service.ready === 0 && service.desired > 0 ? "bad" : "warn"}>{problems}</Notice>}
      <div class="stats">
        <Stat label="Ready replicas" value={`${service.ready} of ${service.desired}`} detail={service.idle && "The next request starts one"} />
        <Stat label="Bounds" value={formatRange(service.range)} detail={service.range.min < service.range.max && `Aims at ${pluralize(service.target_requests, "open request")} for each`} />
        <Stat label="Revision" value={String(service.revision)} detail={service.updating && "Earlier replicas are still in use"} />
      </div>
      <div class="split">
        <div class="stack">
          <Card title="Replicas" flush>
            {service.replicas.length > 0 ? <Table label="Replicas" columns={columns} rows={service.replicas} rowKey={(r) => r.job_id} /> : <Empty title="No replicas to show" />}
          </Card>
        </div>
        <div class="stack">
          <Card title="Settings">
            <Facts
              items={[
                ["Address", <Address url={service.url} />],
                ["Command", service.command && <span class="mono">{service.command.join(" ")}</span>],
                ["Options", service.options && <span class="mono">{service.options.join(" ")}</span>],
                ["Affinity", service.affinity && "Each caller stays on one replica"],
                ["Readiness", service.ready_path ? <span class="mono">GET {service.ready_path}</span> : "Accepts connections"],
                ["Startup timeout", formatDuration(service.startup_timeout_seconds)],
                ["Shared with", seesSharing && ([...service.shared_users, ...service.shared_accounts.map((account) => `account ${account}`)].join(", ") || "Nobody")],
                ["Keys", service.keys.map((key) => key.name).join(", ")],
                ["Created", <Time at={service.create_time} />],
              ]}
            />
          </Card>
        </div>
      </div>
    </Page>
  );
}

function Scale({ service }: { service: Service }) {
  const scale = async (form: FormData) => {
    const range = { min: Number(form.get("min")), max: Number(form.get("max")) };
    await send("POST", servicePath(service, "/scale"), range);
    return `${service.name} was scaled to ${formatRange(range)}.`;
  };
  const field = (name: "min" | "max", label: string) => (
    <label class="field">
      <span>{label}</span>
      <input key={service.range[name]} name={name} type="number" min={0} required defaultValue={service.range[name]} />
    </label>
  );
  const body = (
    <>
      <p>Between the bounds, the number of replicas follows the open requests. With a minimum of 0, an idle service has none. A maximum of 0 stops it.</p>
      {field("min", "Minimum replicas")}
      {field("max", "Maximum replicas")}
    </>
  );
  return (
    <Action run={scale} confirm={{ title: `Scale ${service.name}`, body, button: "Set bounds" }}>
      <Scaling size={15} />
      Scale
    </Action>
  );
}

function Delete({ service }: { service: Service }) {
  const { route } = useLocation();
  const remove = async () => {
    await send("DELETE", servicePath(service));
    route(parent.href);
    return `${service.name} was deleted.`;
  };
  const body = <p>Its replicas end, and its address and keys stop working. This cannot be undone.</p>;
  return (
    <Action danger run={remove} confirm={{ title: `Delete ${service.name}?`, body, button: "Delete service" }}>
      <Trash2 size={15} />
      Delete
    </Action>
  );
}
