// The versions and hardware of nodes, and how like nodes differ in them.
import type { Schemas } from "../../api";
import { Card, Facts } from "../../components/layout";
import { Badge, NodeLink } from "../../components/status";
import { pluralize } from "../../format";

type Drift = Schemas["HealthDrift"];

const factLabels: Record<string, string> = {
  product: "Server",
  kernel: "Kernel",
  bios: "BIOS",
  gpu_count: "GPUs",
  gpu_driver: "GPU driver",
  gpu_firmware: "GPU firmware",
  gpu_links: "Links of each GPU",
  pcie_width: "PCIe width",
  nic_firmware: "NIC firmware",
  rdma_ports: "RDMA ports",
};

const describeUsual = ({ usual, usual_count }: Drift) => `${usual} on ${pluralize(usual_count, "like node")}`;

export function NodeFacts({ facts, drift }: { facts: Schemas["HealthNode"]["facts"]; drift: Drift[] }) {
  const known = Object.keys(factLabels).filter((name) => facts[name]?.length);
  if (known.length === 0) {
    return null;
  }
  const describe = (name: string) => {
    const value = facts[name].join(", ");
    const difference = drift.find((d) => d.fact === name);
    return difference ? [value, " ", <Badge tone="warn">Drift</Badge>, <div class="small muted">{describeUsual(difference)}</div>] : value;
  };
  return (
    <Card title="Versions and hardware">
      <Facts items={known.map((name) => [factLabels[name], describe(name)])} />
    </Card>
  );
}

/** An entry of the overview's health card. */
export function DriftEntry({ drift }: { drift: Drift }) {
  const isOneNode = !/[[,]/.test(drift.nodes);
  return (
    <div>
      <div class="row">
        {isOneNode ? <NodeLink name={drift.nodes} /> : <b>{drift.nodes}</b>}
        <Badge tone="warn">Drift</Badge>
      </div>
      <div>
        {factLabels[drift.fact] ?? drift.fact}: {drift.value}
      </div>
      <div class="small muted">{describeUsual(drift)}</div>
    </div>
  );
}
