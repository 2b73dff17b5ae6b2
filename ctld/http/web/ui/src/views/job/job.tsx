// The page of a job, an array task, a whole array or a component of a heterogeneous job.
import { useResource, type Schemas } from "../../api";
import { Card, Facts, Page, Stat } from "../../components/layout";
import { Load } from "../../components/states";
import { JobLink, JobState, Meter, NodeLink } from "../../components/status";
import { formatBytes, formatCount, formatDuration, formatPercent, formatTime, humanize, missing, pluralize } from "../../format";
import { secondsBetween } from "../../time";
import { JobActions } from "../jobs/actions";
import { EndpointCard } from "./endpoint";
import { OutputCard } from "./output";
import { PipelineCard } from "./pipeline";
import { FailuresCard, ScriptCard } from "./script";
import { ArrayCard, IncidentsCard, MembersTable, StepsCard } from "./tables";
import { TimelineCard } from "./timeline";
import { startedAttempts, Usage } from "./usage";
import { WhyCard } from "./why";
import "./job.css";

type Job = Schemas["Job"];

const parent = { href: "/jobs", label: "Jobs" };

export function JobView({ id }: { id: string }) {
  const path = `/jobs/${encodeURIComponent(id)}`;
  const resource = useResource<Job>(path);
  const job = resource.data;
  const script = useResource<Schemas["JobScript"]>(job?.can_read_script ? `${path}/script` : null, { refresh: "never" });
  if (!job) {
    return (
      <Page title={`Job ${id}`} parent={parent}>
        <Card>
          <Load resource={resource}>{() => null}</Load>
        </Card>
      </Page>
    );
  }
  const isWaiting = job.state === "PENDING" || job.recovering;
  const hasRun = job.attempts.some((attempt) => attempt.start_time);
  const actions = <JobActions id={id} job={job} />;
  return (
    <Page key={id} title={job.name || `Job ${id}`} parent={parent} status={!job.array && <JobState state={job.state} />} subtitle={<Subtitle id={id} job={job} />} actions={actions}>
      {!job.array && job.start_time && job.state !== "PENDING" ? <Headline job={job} /> : null}
      <div class="split">
        <div class="stack">
          {job.endpoint && <EndpointCard endpoint={job.endpoint} job={job} />}
          {job.array && job.array.failures.length > 0 && <FailuresCard id={id} failures={job.array.failures} canRerun={!!script.data?.can_rerun} />}
          {job.cause !== "completed" && <WhyCard key={String(job.endpoint?.ready)} path={path} job={job} isArray={!!job.array} />}
          <PipelineCard path={path} job={job} />
          {job.array && <ArrayCard id={id} array={job.array} />}
          {job.standing_notes && (
            <Card title="Guarantee">
              <p>{job.standing_notes.join(" ")}</p>
            </Card>
          )}
          {hasRun && job.can_read_output && <OutputCard path={path} job={job} />}
          {hasRun && job.state !== "PENDING" && <Usage key={job.state} path={path} job={job} />}
          {job.can_read_script && <ScriptCard id={id} script={script} />}
          {job.components.length > 0 && (
            <Card title="Components" flush>
              <MembersTable label="Components" jobs={job.components} />
            </Card>
          )}
          {job.incidents.length > 0 && <IncidentsCard incidents={job.incidents} />}
          {job.steps.length > 0 && <StepsCard job={job} />}
          {!hasRun && !isWaiting && !job.array && <RequestCard job={job} />}
        </div>
        <div class="stack">
          {!job.array && <TimelineCard job={job} />}
          {(hasRun || isWaiting || job.array) && <RequestCard job={job} />}
        </div>
      </div>
    </Page>
  );
}

function Subtitle({ id, job }: { id: string; job: Job }) {
  const { user, account, partition } = job;
  const parts = [`${job.array ? "Array" : "Job"} ${id}`, user, account && `account ${account}`, `partition ${partition}`];
  return <>{parts.filter(Boolean).join(" · ")}</>;
}

/** The headline numbers of a job that has started. */
function Headline({ job }: { job: Job }) {
  const limit = job.time_limit_seconds;
  const utilization = job.gpu_utilization_percent;
  const waited = job.attempts.reduce((sum, a) => sum + (a.start_time ? Math.max(secondsBetween(a.queued_time, a.start_time), 0) : 0), 0);
  const runs = job.attempts.flatMap((a) => (a.start_time ? [secondsBetween(a.start_time, a.end_time ?? job.time)] : []));
  const isRestarted = startedAttempts(job.attempts).length > 1;
  const used = (limit: number) => (isRestarted ? `Used ${formatDuration(job.elapsed_seconds)} of its last ${formatDuration(limit)} limit` : `of a ${formatDuration(limit)} limit`);
  const runTime = limit ? (
    <span class="job-limit">
      {job.end_time ? used(limit) : `${formatDuration(Math.max(limit - job.elapsed_seconds, 0))} left of ${formatDuration(limit)}`}
      <Meter label="Share of the time limit that is used" total={limit} parts={[[Math.min(job.elapsed_seconds, limit), job.elapsed_seconds > 0.9 * limit ? "warn" : "accent"]]} />
    </span>
  ) : (
    "No time limit"
  );
  const size = [pluralize(job.node_count, "node"), job.gpus > 0 && pluralize(job.cpus, "CPU"), job.memory_bytes > 0 && formatBytes(job.memory_bytes)];
  return (
    <div class="stats job-headline">
      {job.end_time ? <Result job={job} /> : null}
      <Stat label={isRestarted ? `Run time of ${countAttempts(job)}` : "Run time"}
        value={formatDuration(isRestarted ? runs.reduce((sum, seconds) => sum + seconds) : job.elapsed_seconds)} detail={runTime} />
      <Stat label="Allocation" value={job.gpus > 0 ? pluralize(job.gpus, "GPU") : pluralize(job.cpus, "CPU")} detail={size.filter(Boolean).join(" · ")} />
      {job.gpus > 0 && (
        <Stat label="GPU utilization" value={formatPercent(utilization)} tone={utilization !== undefined && utilization < 10 ? "warn" : undefined}
          detail={utilization === undefined ? "Not measured" : job.end_time ? `Mean of the ${isRestarted ? "last attempt" : "run"}` : "Mean of its GPUs, now"} />
      )}
      <Stat label="Time in the queue" value={waited < 1 ? "< 1s" : formatDuration(waited)} detail={job.restarts > 0 ? pluralize(job.restarts, "restart") : `Started at ${formatTime(job.start_time)}`} />
    </div>
  );
}

/** Counts the attempts that ran. The server lists only the latest, and may split one in which the job was resized. */
function countAttempts({ attempts }: Job): string {
  const count = pluralize(startedAttempts(attempts).length, "attempt");
  return attempts[0].number > 1 ? `the last ${count}` : count;
}

function Result({ job }: { job: Job }) {
  const { state, cause, reason_text, exit_code, signal, end_time } = job;
  const status = signal ? `Signal ${signal}` : `Exit code ${exit_code ?? missing}`;
  const isLong = /.{33}|\S{13}/.test(reason_text ?? ""); // for a tile; it is quoted just below
  const value = cause === "completed" || cause === "unknown" || isLong ? status : (reason_text ?? humanize(state));
  const detail = `At ${formatTime(end_time)}`;
  return <Stat label="Result" value={value} detail={detail} tone={state === "COMPLETED" ? "ok" : state === "CANCELLED" ? undefined : "bad"} />;
}

/** Links to a single node, and folds a long list away. */
function NodeList({ hostlist, count }: { hostlist: string; count: number }) {
  const maxLength = 60;
  if (!/[[,]/.test(hostlist)) {
    return <NodeLink name={hostlist} />;
  }
  if (hostlist.length <= maxLength) {
    return <>{hostlist}</>;
  }
  return (
    <details>
      <summary>{pluralize(count, "node")}</summary>
      <span class="mono">{hostlist}</span>
    </details>
  );
}

function RequestCard({ job }: { job: Job }) {
  const { request } = job;
  const { snapshot } = request;
  const mono = (text?: string) => text && <span class="mono">{text}</span>;
  const size = [pluralize(job.node_count, "node"), pluralize(job.cpus, "CPU"), job.memory_bytes > 0 && formatBytes(job.memory_bytes)];
  const nodes = job.nodes && <NodeList hostlist={job.nodes} count={job.node_count} />;
  return (
    <Card title={job.array ? "Request of each task" : "Request"}>
      <Facts
        items={[
          ["Array", job.array_job_id && <JobLink id={String(job.array_job_id)} />],
          ["Size", size.filter(Boolean).join(" · ")],
          ["GRES", request.gres],
          ["Time limit", job.time_limit_seconds ? formatDuration(job.time_limit_seconds) : "None"],
          ["Nodes", !job.array && nodes],
          ["QOS", request.qos],
          ["Priority", job.state === "PENDING" && formatCount(job.priority)],
          ["Constraint", mono(request.constraint)],
          ["Depends on", mono(request.dependency)],
          ["Reservation", request.reservation],
          ["Licenses", request.licenses],
          ["Elastic", request.elastic && `${request.elastic} nodes`],
          ["On node failure", request.on_node_fail],
          ["On script failure", request.restart_on_failure && "restart in place"],
          ["Container", mono(request.container_image)],
          ["Script", mono(request.command)],
          ["Commit", snapshot?.commit && <>{mono(snapshot.commit)}{snapshot.has_edits && ", with uncommitted edits"}</>],
          ["Snapshot", snapshot && <>{mono(snapshot.id)}: {pluralize(snapshot.files, "file")} of {mono(snapshot.directory)}</>],
          ["Directory", mono(request.working_directory)],
          ["Output", mono(relativeTo(request.working_directory, request.stdout))],
          ["Errors", mono(relativeTo(request.working_directory, request.stderr))],
          ["Comment", request.comment],
        ]}
      />
    </Card>
  );
}

function relativeTo(directory: string, path?: string): string | undefined {
  return path?.startsWith(directory + "/") ? path.slice(directory.length + 1) : path;
}
