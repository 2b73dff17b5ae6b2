// Draining and resuming nodes, and clearing their conditions.
import { Ban, Play } from "lucide-preact";
import { ApiError, send, type Schemas } from "../../api";
import { Action } from "../../components/actions";
import { Notice } from "../../components/states";
import { pluralize } from "../../format";
import { nodePath } from "./scales";

type Props = { node: Schemas["Node"] };

export function NodeActions({ node }: Props) {
  return (
    <>
      {node.actions.includes("resume") && <Resume node={node} />}
      {node.actions.includes("drain") && <Drain node={node} />}
    </>
  );
}

function Drain({ node }: Props) {
  const { name, job_count: jobs } = node;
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
      <ReasonField />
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
  const { name, reporting, condition_count: conditions } = node;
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
          Resuming does not clear its {pluralize(conditions, "health condition")}, so faulty hardware stays out of service. After a repair, clear them under “Open conditions”.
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

function ReasonField() {
  return (
    <label class="field">
      <span>Reason</span>
      <input name="reason" required autocomplete="off" placeholder="Replace the fan of GPU 3" />
      <small>Shown with your name here and in sinfo -R.</small>
    </label>
  );
}

export function NodesField({ nodes }: { nodes?: string }) {
  return (
    <label class="field">
      <span>Nodes</span>
      <input name="nodes" required autocomplete="off" placeholder="n[1-4],n7" defaultValue={nodes} />
    </label>
  );
}

/** Drains or resumes a list of nodes, either all of them or none. nodes is the proposed list. */
export function NodeSetActions({ nodes }: { nodes?: string }) {
  const change = (action: string, result: string) => async (form: FormData) => {
    const list = String(form.get("nodes")).trim();
    await send("POST", `${nodePath(list)}/${action}`, form.has("reason") ? { reason: form.get("reason") } : undefined);
    return `${result} ${list}.`;
  };
  const drain = (
    <>
      <p>No new jobs will start on these nodes until they are resumed. Jobs keep running, but a job with a checkpoint signal is asked to save and move.</p>
      <NodesField nodes={nodes} />
      <ReasonField />
    </>
  );
  const resume = (
    <>
      <p>The nodes return to service. Their health conditions stay open.</p>
      <NodesField nodes={nodes} />
    </>
  );
  return (
    <>
      <Action run={change("resume", "Resumed")} confirm={{ title: "Resume nodes", body: resume, button: "Resume these nodes" }}>
        <Play size={15} />
        Resume nodes
      </Action>
      <Action danger run={change("drain", "Drained")} confirm={{ title: "Drain nodes", body: drain, button: "Drain these nodes" }}>
        <Ban size={15} />
        Drain nodes
      </Action>
    </>
  );
}

export function ClearCondition({ node, condition: { check, device } }: { node: string; condition: Schemas["HealthCondition"] }) {
  const subject = device ? `${device} of ${node}` : node;
  const clear = async () => {
    const result = await send<Schemas["HealthClearResult"]>("POST", "/health/clear", { nodes: node, check, device });
    if (result.still_found) {
      throw new ApiError(409, `The check ${check} still finds a fault on ${subject}.`, "That condition clears by itself when the fault is gone.");
    }
    return result.cleared ? `Cleared ${check} on ${subject}.` : "The condition had already cleared.";
  };
  const body = (
    <p>
      This clears every condition of the check {check} on {subject}, and waives the tests that a repaired node waits for. Jobs can then use the hardware again, so repair it first.
    </p>
  );
  return (
    <Action run={clear} confirm={{ title: "Clear this condition?", body, button: "Clear condition" }}>
      Clear
    </Action>
  );
}
