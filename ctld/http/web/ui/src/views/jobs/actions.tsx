import { Ban, Pause, Play, RotateCcw } from "lucide-preact";
import { send } from "../../api";
import { Action } from "../../components/actions";

interface JobActionsProps {
  /** As in the API's paths: 12, 12_3 or 12+1. */
  id: string;
  /** As squeue prints it, such as PENDING. */
  state: string;
  held: boolean;
  canModify: boolean;
  /** JobSummary.can_requeue. If it is absent, only a running or suspended job offers a requeue. */
  canRequeue?: boolean;
}

const waitingStates = ["PENDING", "REQUEUED", "REQUEUE_HOLD", "SPECIAL_EXIT"];
const activeStates = ["RUNNING", "CONFIGURING", "SUSPENDED", "STOPPED", "RESIZING", "SIGNALING"];

/** The buttons for the actions that apply to a job in its current state. */
export function JobActions({ id, state, held, canModify, canRequeue }: JobActionsProps) {
  if (!canModify) {
    return null;
  }
  const isWaiting = waitingStates.includes(state);
  const isActive = activeStates.includes(state);
  const perform = (verb: string, outcome: string) => async () => {
    await send("POST", `/jobs/${encodeURIComponent(id)}/${verb}`);
    return `Job ${id} was ${outcome}.`;
  };
  const confirmRequeue = {
    title: `Requeue job ${id}?`,
    body: <p>{isActive ? "The job is stopped and returns" : "The job returns"} to the queue. Its script then runs from the beginning.</p>,
    button: "Requeue job",
  };
  const confirmCancel = {
    title: `Cancel job ${id}?`,
    body: <p>{isActive ? "Its processes are terminated, and unsaved work is lost." : "The job loses its place in the queue and will not run."}</p>,
    button: "Cancel job",
  };
  return (
    <>
      {isWaiting && !held && (
        <Action key="hold" run={perform("hold", "held")}>
          <Pause size={15} /> Hold
        </Action>
      )}
      {isWaiting && held && (
        <Action key="release" run={perform("release", "released")}>
          <Play size={15} /> Release
        </Action>
      )}
      {!isWaiting && (canRequeue ?? isActive) && (
        <Action key="requeue" run={perform("requeue", "requeued")} confirm={confirmRequeue}>
          <RotateCcw size={15} /> Requeue
        </Action>
      )}
      {(isWaiting || isActive) && (
        <Action key="cancel" danger run={perform("cancel", "canceled")} confirm={confirmCancel}>
          <Ban size={15} /> Cancel
        </Action>
      )}
    </>
  );
}
