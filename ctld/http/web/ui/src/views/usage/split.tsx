// Shows at a glance where the GPU hours went. The figures are those of the table below it.
import type { Schemas } from "../../api";
import { Card } from "../../components/layout";

type Row = Schemas["Report"]["rows"][number];

const colors: Record<string, string> = {
  used: "--ok-fill",
  allocated_idle: "--warn-fill",
  shared: "--series-6",
  stranded: "--series-4",
  kept: "--series-1",
  withheld: "--series-5",
  no_demand: "--neutral-fill",
  down: "--bad-fill",
};

const hoursFormat = new Intl.NumberFormat("en-US", { minimumFractionDigits: 2 });
const formatHours = (row: Row) => hoursFormat.format(Number(row.gpu_hours));

export function GPUSplit({ table: { rows }, uses }: { table: Schemas["Report"]; uses: Schemas["GPUUse"][] }) {
  const parts = uses.map(({ use, text }) => {
    const [sum, ...parties] = rows.filter((row) => row.use === use);
    const largest = parties.filter((row) => row.due_to !== "(others)").toSorted((a, b) => Number(b.gpu_hours) - Number(a.gpu_hours))[0];
    return { use, text, sum, largest, background: `var(${colors[use] ?? "--text-muted"})` };
  });
  return (
    <Card title={`Where ${formatHours(rows.at(-1)!)} GPU hours went`}>
      <div class="usage-bar" aria-hidden="true">
        {parts.map(({ sum, text, background }) => Number(sum.percent) > 0 && <span title={text} style={{ flexGrow: Number(sum.percent), background }} />)}
      </div>
      <ul class="usage-uses">
        {parts.map(({ use, text, sum, largest, background }) => (
          <li key={use}>
            <i style={{ background }} />
            <b>{Number(sum.percent).toFixed(1)}%</b>
            <div>
              {text.charAt(0).toUpperCase() + text.slice(1)}
              <div class="small muted">
                {formatHours(sum)} hours{largest && ` · largest part: ${largest.due_to} (${formatHours(largest)})`}
              </div>
            </div>
          </li>
        ))}
      </ul>
    </Card>
  );
}
