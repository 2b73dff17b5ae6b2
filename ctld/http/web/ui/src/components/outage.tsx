// The warning that every page shows while its data is out of date.
import { useResource, type Schemas } from "../api";
import { formatTime } from "../format";
import type { Outdated } from "../freshness";
import { Notice } from "./states";

export function describeUnreachable(names: string[]): string {
  return `${new Intl.ListFormat("en-US").format(names)} ${names.length === 1 ? "is" : "are"} unreachable`;
}

export function OutdatedNotice({ outdated: { since, error } }: { outdated: Outdated }) {
  // This request succeeds on a controller that has no leader.
  const controllers = useResource<Schemas["ControllerList"]>("/controllers", { isHidden: true });
  const status = controllers.error ? undefined : controllers.data;
  let cause = error && error.status !== 0 ? error.message : "Its controller does not answer, or your network is down. If another controller answers, the page moves there once no dialog is open.";
  if (status && !status.has_quorum) {
    const unreachable = status.items.filter((c) => !c.up).map((c) => c.name);
    cause = `The cluster has lost quorum${unreachable.length > 0 ? `: ${describeUnreachable(unreachable)}` : ""}. Running jobs continue, but nothing can be changed.`;
  } else if (status && !status.items.some((c) => c.up && c.role === "leader")) {
    cause = "The controllers are electing a leader.";
  }
  return (
    <div class="outdated" role="alert">
      <Notice tone="bad">
        <strong>This page shows data from {formatTime(since)}.</strong> {cause}
      </Notice>
    </div>
  );
}
