import { Globe } from "lucide-preact";
import { useResource, withParams, type Schemas } from "../../api";
import { Card, Page, Segmented } from "../../components/layout";
import { Empty, Load } from "../../components/states";
import { Table, type Column } from "../../components/table";
import { useQuery } from "../../query";
import { useSession } from "../../session";
import { Address, formatRange, problemsOf, servicePath, ServiceState, type Service } from "./status";

const columns: Column<Service>[] = [
  { header: "Service", cell: (s) => <a href={servicePath(s)}>{s.name}</a> },
  { header: "User", cell: (s) => s.user },
  { header: "State", cell: (s) => <ServiceState service={s} /> },
  { header: "Ready", layout: "numeric", cell: (s) => `${s.ready} of ${s.desired}` },
  { header: "Bounds", layout: "numeric", cell: (s) => formatRange(s.range) },
  { header: "Address", cell: (s) => <Address url={s.url} /> },
  { header: "Reason", layout: "wrap", cell: (s) => problemsOf(s)[0] },
];

export function ServicesView() {
  const session = useSession();
  const [{ user = "" }, setQuery] = useQuery();
  const resource = useResource<Schemas["ServiceList"]>(withParams("/services", { user }));
  const owners: [string, string][] = [
    ["", "All"],
    [session.user, "Mine"],
  ];
  return (
    <Page title="Services" subtitle="Jobs that are kept running behind one address" actions={<Segmented label="Owner" options={owners} value={user} onChange={(value) => setQuery({ user: value })} />}>
      <Card flush>
        <Load resource={resource}>
          {({ items: services }) =>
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
