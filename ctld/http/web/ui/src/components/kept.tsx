// What reserved GPUs are kept for, and who may use them meanwhile.
import type { Schemas } from "../api";
import { formatUpcoming } from "../format";
import { formatGPUs } from "./gpus";
import { JobLink } from "./status";

type Kept = Schemas["KeptGPUs"];

export function KeptGPUs({ kept }: { kept?: Kept[] }) {
  if (!kept?.length) {
    return null;
  }
  return (
    <div class="small muted" style={{ overflowWrap: "anywhere" }}>
      {kept.map((entry) => (
        <p>
          {formatGPUs(entry.gpus)} {entry.gpus === 1 ? "GPU is" : "GPUs are"} reserved {describePurpose(entry)}
        </p>
      ))}
    </div>
  );
}

function describePurpose({ cause, name, job_id, user, planned, start_time }: Kept) {
  switch (cause) {
    case "reservation":
      return <>for {name ? <a href="/schedule?list=reservations">the reservation {name}</a> : "a private reservation"}.</>;
    case "spare_pool":
      return `to replace failed nodes${name ? ` in the partition ${name}` : ""}.`;
    case "stranded":
      return "until the CPUs or memory that other jobs have taken on the node are free.";
    case "other":
      return "for further jobs or purposes.";
  }
  const others = planned ? "Shorter jobs may run there if their time limit ends before that start." : "Jobs with a time limit may run there meanwhile.";
  if (!job_id) {
    return `for other users' jobs${planned ? " with a planned start" : ""}. ${others}`;
  }
  return (
    <>
      for job <JobLink id={String(job_id)} /> ({name}) of {user}
      {start_time && `, which is planned to start ${formatUpcoming(start_time)}`}. {others}
    </>
  );
}
