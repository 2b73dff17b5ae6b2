import { withParams, type Schemas } from "../../api";
import { Card } from "../../components/layout";
import { Badge, Meter, type Tone } from "../../components/status";
import { Table, type Column } from "../../components/table";
import { humanize } from "../../format";
import { unitOf } from "./units";

type Budget = Schemas["Budget"];

const levels: Record<string, [tone: Tone, label: string]> = { low: ["warn", "Low"], used_up: ["bad", "Used up"] };

const hours = (budget: Budget, amount: number) => unitOf(budget.tres).formatHours(amount);

const columns: Column<Budget>[] = [
  {
    header: "Account",
    cell: (budget) => (
      <>
        <a class="teams-name" href={withParams("/teams", { account: budget.account })}>{budget.account}</a>
        {budget.user && <div class="small muted">{budget.partition ? `${budget.user} in ${budget.partition}` : budget.user}</div>}
      </>
    ),
  },
  {
    header: "Balance",
    cell: (budget) => {
      const [tone, label] = levels[budget.level] ?? ["accent", ""];
      const total = Math.max(budget.budget_hours, budget.used_hours);
      return (
        <div class="teams-balance">
          <Meter label={`${hours(budget, budget.used_hours)} of ${hours(budget, budget.budget_hours)} hours used`} total={total} parts={[[budget.used_hours, tone]]} />
          <span class="small">
            {hours(budget, budget.left_hours)} of {hours(budget, budget.budget_hours)} {unitOf(budget.tres).hoursName} left {label && <Badge tone={tone}>{label}</Badge>}
          </span>
        </div>
      );
    },
  },
  { header: "Used", layout: "numeric", cell: (budget) => hours(budget, budget.used_hours) },
  { header: "Period", cell: (budget) => humanize(budget.period) },
  { header: "Renewed on", cell: (budget) => budget.renewal_date },
];

export function Budgets({ budgets }: { budgets: Budget[] }) {
  if (budgets.length === 0) {
    return null;
  }
  return (
    <Card title="Budgets" flush>
      <Table label="Budgets" columns={columns} rows={budgets} rowKey={(budget) => [budget.account, budget.user, budget.partition, budget.tres].join("|")} />
    </Card>
  );
}
