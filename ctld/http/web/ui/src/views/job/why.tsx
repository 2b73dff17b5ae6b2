// Why a job waits, is slow or has failed. An explanation may cost a scheduling cycle, so it does not follow the live refresh.
import { RefreshCw } from "lucide-preact";
import { useEffect } from "preact/hooks";
import { useResource, type Schemas } from "../../api";
import { Card } from "../../components/layout";
import { Load, Notice } from "../../components/states";
import { Badge, Time } from "../../components/status";
import { Table } from "../../components/table";
import { formatCount, formatDuration, formatTime, humanize, pluralize } from "../../format";
import { secondsBetween, type Timestamp } from "../../time";
import { onRefresh } from "../../live";

type Why = Schemas["JobWhy"];

const refreshMs = 60_000;
const retryMs = 5_000;

export function WhyCard({ path, job, isArray }: { path: string; job: Schemas["JobSummary"]; isArray: boolean }) {
  const zone = encodeURIComponent(Intl.DateTimeFormat().resolvedOptions().timeZone);
  const resource = useResource<Why>(`${path}/why?zone=${zone}`, { refresh: "never" });
  const { data, error, reload } = resource;
  const trigger = JSON.stringify([job.state, job.reason, job.cause, job.held, job.time_limit_seconds, job.partition, job.node_count]);
  useEffect(() => {
    if (data || error) {
      reload();
    }
  }, [trigger]);
  useEffect(() => onRefresh((cause) => cause === "action" && reload()), []); // such as a rerun, which leaves the job itself as it was
  useEffect(() => {
    const timer = setInterval(() => document.hidden || reload(), (error || data?.partial ? retryMs : refreshMs) * (0.9 + Math.random() / 5));
    return () => clearInterval(timer);
  }, [data, error]);

  const title = job.cause ? "Why it ended" : job.state !== "PENDING" ? "What it is doing" : isArray ? "Why its pending tasks are waiting" : "Why it is waiting";
  const actions = data && (
    <>
      <span class="small muted">As of {formatTime(data.time)}</span>
      <button class="quiet" aria-label="Explain again" title="Explain again" onClick={reload}>
        <RefreshCw size={15} />
      </button>
    </>
  );
  return (
    <Card title={title} actions={actions} flush>
      <Load resource={resource}>{(why) => <Explanation why={why} isArray={isArray} />}</Load>
    </Card>
  );
}

function Explanation({ why, isArray }: { why: Why; isArray: boolean }) {
  const others = why.reasons.slice(why.pending ? 1 : 0);
  return (
    <div class="why">
      <section class="stack">
        <Summary why={why} isArray={isArray} />
        {why.latest_start_time || why.likely_wait ? <Forecast why={why} /> : null}
        {why.partial && <Notice tone="neutral">This is from the scheduler's last plan. The search for what is in the job's way has not finished.</Notice>}
        {why.notes.length > 0 && (
          <Notice tone={why.never ? "bad" : "neutral"}>
            {why.notes.map((note) => (
              <p>{note}</p>
            ))}
          </Notice>
        )}
      </section>
      {why.next_steps.length > 0 && (
        <section>
          <h3>What to do</h3>
          <Sentences items={why.next_steps} />
        </section>
      )}
      {why.suggestions.length > 0 && <Suggestions why={why} />}
      {others.length > 0 && (
        <section>
          <h3>Other reasons</h3>
          <ul class="why-list">
            {others.map((reason) => (
              <li>
                <span>{sentence(reason.detail) || reason.title}</span>
                <code>{reason.reason}</code>
              </li>
            ))}
          </ul>
        </section>
      )}
      {why.blockers.length + why.more_blockers > 0 && <Blockers why={why} />}
    </div>
  );
}

function Summary({ why, isArray }: { why: Why; isArray: boolean }) {
  const [decisive] = why.pending ? why.reasons : [];
  const isCalm = ["RUNNING", "COMPLETED", "CANCELLED"].includes(why.state) && why.cause !== "dead_task" && why.cause !== "node_not_responding";
  const output = why.output && <pre class="why-output" aria-label="From its output">{why.output.join("\n")}</pre>;
  return (
    <>
      <div class={`why-reason tone-${isCalm ? "neutral" : why.pending && !why.never ? "warn" : "bad"}`}>
        <div class="row">
          <strong>{why.title}</strong>
          {why.likely && <Badge tone="warn">Likely</Badge>}
          {decisive && <code>{decisive.reason}</code>}
        </div>
        <p>{why.sentence}</p>
      </div>
      {!isArray && output}
      {why.evidence.length > 0 && <Sentences items={why.evidence} />}
      {isArray && output}
    </>
  );
}

function Sentences({ items }: { items: string[] }) {
  return (
    <ul class="why-list">
      {items.map((item) => (
        <li>{item}</li>
      ))}
    </ul>
  );
}

/** Capitalizes the scheduler's text, unless it begins with a name such as gpu01. */
function sentence(text: string): string {
  return text.replace(/^[a-z]+(?= )/, humanize);
}

function untilStart(start: Timestamp, now: Timestamp): string {
  const minutes = Math.round(secondsBetween(now, start) / 60);
  return start <= now ? "now" : minutes < 1 ? "within a minute" : `in ${formatDuration(minutes * 60)}`;
}

function describeWait({ min_seconds, max_seconds }: Schemas["JobWhyWait"]): string {
  const from = formatDuration(min_seconds);
  const to = formatDuration(Math.max(1, Math.round(max_seconds / 60)) * 60);
  return min_seconds === 0 ? `within ${to}` : from === to ? `in about ${to}` : `in ${from} to ${to}`;
}

function startLabel(why: Why) {
  if (why.tentative) return "Forecast start";
  return why.partial || why.turn || (why.shortness ?? 0) < (why.max_shortness ?? 0) ? "Planned start" : "Latest start";
}

function Forecast({ why }: { why: Why }) {
  const figure = (label: string, value: string, detail: string) => (
    <div>
      <div class="stat-label">{label}</div>
      <div class="stat-value">{value}</div>
      <div class="stat-detail">{detail}</div>
    </div>
  );
  return (
    <div class="why-forecast">
      {why.likely_wait ? figure("Likely start", describeWait(why.likely_wait), "From past run times") : null}
      {why.latest_start_time ? figure(startLabel(why), untilStart(why.latest_start_time, why.time), formatTime(why.latest_start_time) + (why.planned_nodes ? `, on ${why.planned_nodes}` : "")) : null}
      {why.partial ? null : figure("Jobs ahead", formatCount(why.jobs_ahead), why.jobs_ahead === 0 ? "It is first in the queue" : "in the queue")}
    </div>
  );
}

function Suggestions({ why }: { why: Why }) {
  return (
    <section>
      <h3>{why.never ? "It could start with any of these changes" : "It would start sooner with any of these changes"}</h3>
      <ul class="why-list">
        {why.suggestions.map(({ change, start_time, reclaims }) => (
          <li>
            <span>{sentence(change)}</span>
            <Badge tone="ok">{start_time > why.time ? `${reclaims ? "Starts by reclaim" : "Latest start"} ${untilStart(start_time, why.time)}` : "Starts now"}</Badge>
          </li>
        ))}
      </ul>
    </section>
  );
}

function Blockers({ why }: { why: Why }) {
  return (
    <section class="why-blockers">
      <h3>It is waiting for {pluralize(why.blockers.length + why.more_blockers, "job")}</h3>
      {why.blockers.length > 0 && (
        <Table
          label="Blocking jobs"
          rows={why.blockers}
          rowKey={(b) => b.id}
          columns={[
            // The pending tasks of an array, such as 12_[4-9], are on the array's page.
            { header: "Job", cell: (b) => <a href={`/jobs/${encodeURIComponent(b.id.split("_[")[0])}`}>{b.id}</a> },
            { header: "State", cell: (b) => (b.running ? <Badge tone="accent">Running</Badge> : <Badge tone="warn">Ahead in the queue</Badge>) },
            { header: "Resources", cell: (b) => b.holds || b.nodes, layout: "truncate" },
            { header: "Ends by", cell: (b) => <Time at={b.end_time} />, layout: "numeric" },
          ]}
        />
      )}
      {why.blockers.map((b) => b.note && <p class="small">Job {b.id}: {b.note}.</p>)}
      {why.more_blockers > 0 && <p class="small muted">Private or further jobs that are not listed: {formatCount(why.more_blockers)}</p>}
    </section>
  );
}
