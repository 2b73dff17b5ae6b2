// Draining and resuming nodes, and clearing their conditions.
import { Ban, Play } from "lucide-preact";
import { useState } from "preact/hooks";
import { ApiError, request, send, useResource, withParams, type Schemas } from "../../api";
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

type NodeSet = Schemas["NodeSet"];

const nodeSetPath = (nodes: string) => withParams("/ui/node-set", { nodes });

/** A field for a list of nodes. describe says what the dialog would do to them. */
export function NodesField({ nodes = "", describe }: { nodes?: string; describe?(set: NodeSet): string }) {
  const [list, setList] = useState(nodes.trim());
  const { data, stale, error } = useResource<NodeSet>(describe && list ? nodeSetPath(list) : null, { isHidden: true });
  return (
    <label class="field">
      <span>Nodes</span>
      <input name="nodes" required autocomplete="off" placeholder="n[1-4],n7" defaultValue={nodes} onInput={(event) => setList(event.currentTarget.value.trim())} />
      {describe && <small role="status">{data && !stale && !error && (data.problem ?? describe(data))}</small>}
    </label>
  );
}

function describeDrain({ in_service: affected, drained }: NodeSet): string {
  const change = affected.count > 0 && `Drains ${pluralize(affected.count, "node")} with ${pluralize(affected.job_count, "job")}: ${affected.names}.`;
  return [change, drained.count > 0 && `Already drained, and gets the new reason: ${drained.names}.`].filter(Boolean).join(" ");
}

function describeResume({ count, disabled }: NodeSet): string {
  const rest = disabled.count < count ? ` ${pluralize(count - disabled.count, "other node")} will not change.` : "";
  return disabled.count > 0 ? `Resumes ${pluralize(disabled.count, "node")}: ${disabled.names}.${rest}` : "None of these nodes is drained or down.";
}

/** Drains or resumes a list of nodes, either all of them or none. nodes is the proposed list. */
export function NodeSetActions({ nodes }: { nodes?: string }) {
  const listOf = (form: FormData) => String(form.get("nodes")).trim();
  const drain = async (form: FormData) => {
    await send("POST", `${nodePath(listOf(form))}/drain`, { reason: form.get("reason") });
    return `Drained ${listOf(form)}.`;
  };
  const resume = async (form: FormData) => {
    const { problem, disabled } = await request<NodeSet>("GET", nodeSetPath(listOf(form)));
    if (problem || disabled.count === 0) {
      throw new ApiError(409, problem ?? "Nothing was resumed, because none of these nodes is drained or down.", problem ? "" : "A health condition is cleared on its node's page.");
    }
    await send("POST", `${nodePath(listOf(form))}/resume`);
    return `Resumed ${disabled.names}.`;
  };
  const drainBody = (
    <>
      <p>No new jobs will start on these nodes until they are resumed. Jobs keep running, but a job with a checkpoint signal is asked to save and move.</p>
      <NodesField nodes={nodes} describe={describeDrain} />
      <ReasonField />
    </>
  );
  const resumeBody = (
    <>
      <p>The nodes return to service. Their health conditions stay open.</p>
      <NodesField nodes={nodes} describe={describeResume} />
    </>
  );
  return (
    <>
      <Action run={resume} confirm={{ title: "Resume nodes", body: resumeBody, button: "Resume these nodes" }}>
        <Play size={15} />
        Resume nodes
      </Action>
      <Action danger run={drain} confirm={{ title: "Drain nodes", body: drainBody, button: "Drain these nodes" }}>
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
