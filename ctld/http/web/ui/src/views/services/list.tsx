import { Globe } from "lucide-preact";
import { useResource, withParams, type Schemas } from "../../api";
import { Card, Page, Segmented } from "../../components/layout";
import { Empty, Load } from "../../components/states";
import { Table, type Column } from "../../components/table";
import { useQuery } from "../../query";
import { useSession } from "../../session";
import { Address, formatRange, problemsOf, servicePath, ServiceState, type Service } from "./status";

function NameAndAddress({ service }: { service: Service }) {
  return (
    <>
      <a href={servicePath(service)}>{service.name}</a>
      <p class="small">
        <Address url={service.url} />
      </p>
    </>
  );
}

const columns: Column<Service>[] = [
  { header: "Service", layout: "wrap", cell: (s) => <NameAndAddress service={s} /> },
  { header: "State", cell: (s) => <ServiceState service={s} /> },
  { header: "Ready", layout: "numeric", cell: (s) => `${s.ready} of ${s.desired}` },
  { header: "Bounds", layout: "numeric", cell: (s) => formatRange(s.range) },
  { header: "User", cell: (s) => s.user },
  { header: "Reason", layout: "wrap", cell: problemsOf },
];

export function ServicesView() {
  const session = useSession();
  const [{ user = "" }, setQuery] = useQuery();
  const resource = useResource<Schemas["ServiceTable"]>(withParams("/ui/services", { user }));
  const owners: [string, string][] = [
    ["", "All"],
    [session.user, "Mine"],
  ];
  return (
    <Page title="Services" subtitle="Jobs that are kept running behind one address" actions={<Segmented label="Owner" options={owners} value={user} onChange={(value) => setQuery({ user: value })} />}>
      <Card flush>
        <Load resource={resource}>
          {({ services }) =>
            services.length === 0 ? (
              <Empty icon={Globe} title="No services">
                Create one with <code>muster service create NAME SCRIPT</code>.
              </Empty>
            ) : (
              <Table label="Services" columns={columns} rows={services} rowKey={(s) => s.service_id} />
            )
          }
        </Load>
      </Card>
    </Page>
  );
}
