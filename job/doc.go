// Package job defines the data model of a job. It is shared by the state machine, the scheduler,
// the node daemon and the client commands, and performs no I/O.
//
// A [Job] is one record of the job table. It combines:
//
//   - an [Owner] and a [Request], which say who submitted the job and with which options;
//   - its current [Attempt], with a [Phase], [Step] records and, after it ends, a [Result];
//   - a [State] with [Flag] bits, which show the attempt as Slurm does, and a [Reason];
//   - an [Allocation] once the job has started, with one [Share] per node;
//   - the [History] of its interruptions.
//
// Requeueing a job starts a new attempt under the same ID. [CheckTransition] defines which changes
// are legal, and package lifecycle decides what an interruption leads to.
//
// A job array starts as a single meta record that stands for all of its pending tasks. Tasks are
// split off into records of their own as they start or are changed individually. Each component of
// a heterogeneous job is a record of its own, linked to the others through [Het].
//
// These types are part of the replicated state, so their wire field numbers and enum values must
// not change.
package job
