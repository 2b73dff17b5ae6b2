// Draining and resuming a node.
import { Ban, Play } from "lucide-preact";
import { send, type Schemas } from "../../api";
import { Action } from "../../components/actions";
import { Notice } from "../../components/states";
import { pluralize } from "../../format";
import { nodePath } from "./scales";

type Props = { node: Schemas["NodeDetail"] };

export function NodeActions({ node }: Props) {
  return (
    <>
      {node.actions.includes("resume") && <Resume node={node} />}
      {node.actions.includes("drain") && <Drain node={node} />}
    </>
  );
}

function Drain({ node }: Props) {
  const { name, jobs } = node.summary;
  const drain = async (form: FormData) => {
    await send("POST", `${nodePath(name)}/drain`, { reason: form.get("reason") });
    return `${name} takes no new jobs.`;
  };
  const body = (
    <>
      <p>
        No new jobs will start here until the node is resumed, even after any health conditions clear.{" "}
        {jobs > 0
          ? `It has ${pluralize(jobs, "job")}. Jobs keep running, but a job with a checkpoint signal is asked to save and move to another node.`
          : "No jobs are running on it."}
      </p>
      <label class="field">
        <span>Reason</span>
        <input name="reason" required autocomplete="off" placeholder="Replace the fan of GPU 3" />
        <small>Shown with your name here and in sinfo -R.</small>
      </label>
    </>
  );
  return (
    <Action danger run={drain} confirm={{ title: `Drain ${name}?`, body, button: "Drain node" }}>
      <Ban size={15} />
      Drain
    </Action>
  );
}

function Resume({ node }: Props) {
  const { name, reporting, conditions } = node.summary;
  const resume = async () => {
    await send("POST", `${nodePath(name)}/resume`);
    return `${name} was resumed.`;
  };
  const body = (
    <>
      <p>The node returns to service and its reason is cleared. Running jobs are not affected.</p>
      {!reporting && <Notice tone="warn">The node is not sending heartbeats. It cannot run jobs until it does.</Notice>}
      {conditions > 0 && (
        <Notice tone="warn">
          Resuming does not clear its {pluralize(conditions, "health condition")}, so faulty hardware stays out of service. After a repair, run <code>muster health clear {name}</code>.
        </Notice>
      )}
    </>
  );
  return (
    <Action run={resume} confirm={{ title: `Resume ${name}?`, body, button: "Resume node" }}>
      <Play size={15} />
      Resume
    </Action>
  );
}
