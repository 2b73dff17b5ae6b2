import { Ban, Pause, Play, RotateCcw } from "lucide-preact";
import { send, useResource, type Schemas } from "../../api";
import { Action } from "../../components/actions";
import { Notice } from "../../components/states";
import { pluralize } from "../../format";

type Job = Schemas["Job"];

const waitingStates = ["PENDING", "REQUEUED", "REQUEUE_HOLD", "SPECIAL_EXIT"];
const activeStates = ["RUNNING", "CONFIGURING", "SUSPENDED", "STOPPED", "RESIZING", "SIGNALING"];

const jobPath = (id: string) => `/jobs/${encodeURIComponent(id)}`;

/** Counts the tasks of an array, or the job itself, by what an action does to them. */
function countTasks(job: Job) {
  const states = job.array?.states ?? [{ state: job.state, count: 1 }];
  const count = (matches: (state: string) => boolean) => states.reduce((sum, s) => sum + (matches(s.state) ? s.count : 0), 0);
  const waiting = count((state) => waitingStates.includes(state));
  const active = count((state) => activeStates.includes(state));
  const completed = count((state) => state === "COMPLETED");
  return { waiting, active, completed, unsuccessful: count(() => true) - waiting - active - completed };
}

/** The buttons for the actions that apply to a job in its current state. id is as in the API's paths: 12, 12_3 or 12+1. */
export function JobActions({ id, job }: { id: string; job: Job }) {
  if (!job.can_modify) {
    return null;
  }
  const { waiting, active } = countTasks(job);
  const noun = job.array ? "array" : "job";
  const perform = (verb: string, outcome: string) => async (_: FormData, key: string) => {
    await send("POST", `${jobPath(id)}/${verb}`, undefined, key);
    return `${job.array ? "Array" : "Job"} ${id} was ${outcome}.`;
  };
  return (
    <>
      {waiting > 0 && (
        <Action key="hold" run={job.held ? perform("release", "released") : perform("hold", "held")}>
          {job.held ? <Play size={15} /> : <Pause size={15} />} {job.held ? "Release" : "Hold"}
        </Action>
      )}
      {waiting === 0 && job.can_requeue && (
        <Action key="requeue" run={perform("requeue", "requeued")} confirm={{ title: `Requeue ${noun} ${id}?`, body: <RequeueEffect id={id} job={job} />, button: `Requeue ${noun}` }}>
          <RotateCcw size={15} /> Requeue
        </Action>
      )}
      {waiting + active > 0 && (
        <Action key="cancel" danger run={perform("cancel", "canceled")} confirm={{ title: `Cancel ${noun} ${id}?`, body: <CancelEffect id={id} job={job} />, button: `Cancel ${noun}` }}>
          <Ban size={15} /> Cancel
        </Action>
      )}
    </>
  );
}

/** job is as it was when the dialog opened. */
interface EffectProps {
  id: string;
  job: Job;
}

function useCurrent({ id, job }: EffectProps): Job {
  return useResource<Job>(jobPath(id)).data ?? job;
}

function Components({ id, job }: EffectProps) {
  return job.components.length > 1 && !id.includes("+") ? <p>This applies to all {job.components.length} components of the job.</p> : null;
}

function RequeueEffect(props: EffectProps) {
  const job = useCurrent(props);
  const { active, completed, unsuccessful } = countTasks(job);
  const overwrites = "may overwrite the results";
  if (!job.array) {
    return (
      <>
        <p>{active > 0 ? "The job is stopped, loses its unsaved work, and returns" : "The job returns"} to the queue. After the cluster’s delay for requeued jobs, its script runs from the beginning.</p>
        <Components id={props.id} job={job} />
        {completed > 0 && <Notice tone="warn">The job has succeeded. Running it again {overwrites} that it has written.</Notice>}
      </>
    );
  }
  return (
    <>
      <p>Every task that has started returns to the queue, and then runs from the beginning.</p>
      {active > 0 && <Notice tone="warn">This stops {pluralize(active, "running task")}, whose unsaved work is lost.</Notice>}
      {completed > 0 && (
        <Notice tone="warn">
          {pluralize(completed, "successful task")} will run again, which {overwrites}.
          {job.array.failures.length > 0 && " To repeat only the failures, go back and choose “Rerun failed tasks”."}
        </Notice>
      )}
      {unsuccessful > 0 && <p>{pluralize(unsuccessful, "failed or canceled task")} will run again.</p>}
    </>
  );
}

function CancelEffect(props: EffectProps) {
  const job = useCurrent(props);
  const { waiting, active } = countTasks(job);
  if (waiting + active === 0) {
    return <p>It has ended meanwhile, so nothing will change.</p>;
  }
  if (!job.array) {
    return (
      <>
        <p>{active > 0 ? "Its processes are terminated, and unsaved work is lost." : "The job loses its place in the queue and will not run."}</p>
        <Components id={props.id} job={job} />
      </>
    );
  }
  return (
    <>
      {active > 0 && <Notice tone="warn">This terminates {pluralize(active, "running task")}, whose unsaved work is lost.</Notice>}
      {waiting > 0 && <p>{pluralize(waiting, "waiting task")} will not run.</p>}
    </>
  );
}
