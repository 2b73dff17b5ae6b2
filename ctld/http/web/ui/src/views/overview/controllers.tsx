import type { Schemas } from "../../api";
import { describeUnreachable } from "../../components/outage";
import { Notice } from "../../components/states";
import { Badge } from "../../components/status";

type Status = Schemas["ControllerList"];

export function Controllers({ status }: { status: Status }) {
  return (
    <div class="row" role="group" aria-label="Controllers">
      <span class="small muted">{status.items.length === 1 ? "Controller" : "Controllers"}</span>
      {status.items.map(({ name, role, up, state, problem }) => (
        <Badge key={name} tone={!up || problem ? "bad" : role === "leader" ? "ok" : "neutral"}>
          {name} {!up ? "unreachable" : problem ? state : role}
        </Badge>
      ))}
    </div>
  );
}

/** Warns about controllers that are not healthy, and about a missing gateway. */
export function ControllerNotice({ status }: { status: Status }) {
  const unreachable = status.items.filter((c) => !c.up).map((c) => c.name);
  const hasLeader = status.items.some((c) => c.up && c.role === "leader");
  const problems = status.items.filter((c) => c.problem).map((c) => `Controller ${c.name} ${c.problem}.`);
  if (!status.has_quorum) {
    return (
      <div role="alert">
        <Notice tone="bad">
          <strong>The cluster has lost quorum{unreachable.length > 0 && `: ${describeUnreachable(unreachable)}`}.</strong>
          {problems.length > 0 && <div>{problems.join(" ")}</div>}
          <div>Running jobs continue, but no job can be submitted, started or changed until a majority of the controllers is back.</div>
        </Notice>
      </div>
    );
  }
  if (!hasLeader) {
    problems.unshift("The controllers are electing a leader.");
  } else if (unreachable.length > 0) {
    const outlook = problems.length === 0 ? " The others have quorum, so the cluster works normally." : "";
    problems.unshift(`Controller ${describeUnreachable(unreachable)}.${outlook}`);
  }
  if (status.lacks_gateway) {
    problems.push("No gateway is connected, so services get no requests.");
  }
  if (problems.length === 0) {
    return null;
  }
  return (
    <div role="status">
      <Notice tone="warn">{problems.join(" ")}</Notice>
    </div>
  );
}
