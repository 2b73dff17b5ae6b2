// Which GPUs a job can get now, by type.
import type { Schemas } from "../../api";
import { describeFree, formatGPUs, gpuTypeName, type GPUCount } from "../../components/gpus";
import { KeptGPUs } from "../../components/kept";
import { Card } from "../../components/layout";
import { Meter } from "../../components/status";
import { Table, type Column } from "../../components/table";

const uses = [
  ["Allocated", "allocated"],
  ["Reserved", "reserved"],
  ["Used outside Muster", "used_outside"],
  ["Out of service", "out_of_service"],
] as const;

export function GPUTypes({ counts, kept }: { counts: GPUCount[]; kept?: Schemas["KeptGPUs"][] }) {
  const columns: Column<GPUCount>[] = [
    { header: "Type", cell: gpuTypeName },
    { header: "Free now", cell: (count) => <FreeGPUs count={count} /> },
    ...uses.map(([header, use]): Column<GPUCount> => ({ header, layout: "numeric", cell: (count) => formatGPUs(count[use]) })),
  ];
  return (
    <Card title="GPUs by type" flush>
      <Table label="GPUs by type" columns={columns} rows={counts} rowKey={(count) => `${count.gres}:${count.type}`} />
      {kept && (
        <div class="overview-note">
          <KeptGPUs kept={kept} />
        </div>
      )}
    </Card>
  );
}

function FreeGPUs({ count }: { count: GPUCount }) {
  const text = describeFree(count);
  return (
    <div class="overview-use">
      <Meter label={text} total={count.total} parts={[[count.free, "ok"]]} />
      {text}
    </div>
  );
}
