// The Usage view: the tables of muster report. The server computes every figure.
import { ChartColumn } from "lucide-preact";
import { useResource, withParams, type Schemas } from "../../api";
import { DownloadButton } from "../../components/actions";
import { Card, Page, Segmented } from "../../components/layout";
import { Empty, Load } from "../../components/states";
import { Table, type Column } from "../../components/table";
import { humanize, missing } from "../../format";
import { useQuery } from "../../query";
import { addSeconds, type Timestamp } from "../../time";
import { GPUSplit } from "./split";
import "./usage.css";

type Report = Schemas["Report"];
type Row = Report["rows"][number];

const reports: [string, string][] = [
  ["usage", "Usage"],
  ["waste", "Waste"],
  ["chargeback", "Cost"],
  ["efficiency", "Efficiency"],
  ["waits", "Waits"],
  ["utilization", "Utilization"],
  ["gpus", "GPU hours"],
  ["reliability", "Reliability"],
];
const periods = ["today", "yesterday", "this-week", "last-week", "this-month", "last-month", "this-year", "last-year"];
const reportsByAccount = ["usage", "waste", "chargeback", "efficiency"];
const groupings: [string, string][] = [
  ["", "Teams and users"],
  ["top-account", "Top-level teams"],
  ["account", "Teams only"],
  ["user", "Users only"],
];
const pageSize = 500;
/** A label with more characters may wrap. */
const longLabel = 14;

export function UsageView() {
  const [query, setQuery] = useQuery();
  const name = reports.find(([report]) => report === query.report)?.[0] ?? "usage";
  const period = query.period ?? "this-month";
  const by = (reportsByAccount.includes(name) && groupings.find(([value]) => value === query.by)?.[0]) || undefined;
  const selection = { period, by, sort: query.sort };
  // A report can cover years, so it is not fetched again with every change of the cluster.
  const resource = useResource<Schemas["ReportPage"]>(withParams(`/ui/reports/${name}`, selection), { refresh: "slow" });
  const table = resource.data?.table;
  const actions = (
    <>
      <button onClick={resource.reload}>Refresh</button>
      {resource.data && <DownloadButton path={withParams(`/reports/${name}`, { ...selection, format: "csv" })}>Download CSV</DownloadButton>}
    </>
  );
  return (
    <Page title="Usage" subtitle={table && describePeriod(table)} actions={actions}>
      <div class="row">
        <select aria-label="Report" value={name} onChange={(event) => setQuery({ report: event.currentTarget.value, sort: undefined })}>
          {reports.map(([value, text]) => (
            <option value={value}>{text}</option>
          ))}
        </select>
        <PeriodChooser period={period} report={table} onChange={(period) => setQuery({ period, sort: undefined })} />
      </div>
      <Load resource={resource}>
        {(page) => (
          <div class="stack usage" aria-busy={resource.stale}>
            {page.gpu_uses && <GPUSplit table={page.table} uses={page.gpu_uses} />}
            <ReportTable report={page.table} by={by ?? ""} />
          </div>
        )}
      </Load>
    </Page>
  );
}

/** Formats a time as "2027-01-31 12:00", which is the Swedish convention. */
function formatInZone(time: Timestamp, timeZone: string): string {
  return new Date(time).toLocaleString("sv-SE", { timeZone, dateStyle: "short", timeStyle: "short" });
}

function describePeriod({ start_time, end_time, zone, open }: Report): string {
  return `${formatInZone(start_time, zone)} to ${formatInZone(end_time, zone)} in the cluster's time zone${open ? ", in progress" : ""}`;
}

/** Returns the dates of the first and the last second of a report, in the cluster's time zone. */
function daysOf({ start_time, end_time, zone }: Report): string[] {
  return [start_time, addSeconds(end_time, -1)].map((time) => formatInZone(time, zone).slice(0, 10));
}

function PeriodChooser({ period, report, onChange }: { period: string; report?: Report; onChange(period: string): void }) {
  const [first, last] = report ? daysOf(report) : [];
  const choose = (event: SubmitEvent) => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement);
    onChange(`${form.get("first")}..${form.get("last")}`);
  };
  return (
    <>
      <select aria-label="Period" value={period} onChange={(event) => onChange(event.currentTarget.value)}>
        {[...new Set([...periods, period])].map((name) => (
          <option value={name}>{periods.includes(name) ? humanize(name) : name}</option>
        ))}
      </select>
      <form class="row" key={report && report.start_time + report.end_time} onSubmit={choose}>
        <input type="date" name="first" aria-label="First day" required defaultValue={first} />
        <input type="date" name="last" aria-label="Last day" required defaultValue={last} />
        <button>Show days</button>
      </form>
    </>
  );
}

function ReportTable({ report, by }: { report: Report; by: string }) {
  const [query, setQuery] = useQuery();
  const { sort } = query;
  const { rows } = report;
  const limit = Number(query.rows) || pageSize;
  const columns = report.columns.map(({ name, heading, is_label, decimals }, i): Column<Row> => {
    const numbers = new Intl.NumberFormat("en-US", { minimumFractionDigits: decimals, maximumFractionDigits: decimals });
    const cell = (row: Row) => {
      const value = row[name];
      const indent = i === 0 ? 18 * Number(row.depth ?? 0) : 0;
      const text = typeof value === "number" ? numbers.format(value) : i === 0 && name === "account" && value === "" ? "(no account)" : String(value ?? missing);
      return <span class={is_label && text.length > longLabel ? "usage-long" : undefined} style={{ marginLeft: `${indent}px`, fontWeight: row.is_total ? 600 : undefined }}>{text}</span>;
    };
    return { header: heading.charAt(0).toUpperCase() + heading.slice(1), cell, ...(is_label ? {} : { layout: "numeric", sortKey: name }) };
  });
  const levels = reportsByAccount.includes(report.report) && <Segmented label="Rows" options={groupings} value={by} onChange={(by) => setQuery({ by })} />;
  const numberOf = new Map(rows.map((row, i) => [row, i]));
  const title = reports.find(([name]) => name === report.report)![1];
  return (
    <>
      <Card flush title={title} actions={levels}>
        {rows.length === 0 ? (
          <Empty icon={ChartColumn} title="Nothing was recorded in this period" />
        ) : (
          <Table
            label={title}
            columns={columns}
            rows={rows.slice(0, limit)}
            rowKey={(row) => numberOf.get(row)!}
            sort={sort}
            onSort={(next) => setQuery({ sort: next === `-${sort}` ? undefined : next })}
          />
        )}
      </Card>
      {rows.length > limit && <button onClick={() => setQuery({ rows: 4 * limit })}>Show more rows</button>}
      {report.notes.map((note) => (
        <p class="small muted">{note}</p>
      ))}
    </>
  );
}
