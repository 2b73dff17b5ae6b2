// Package accounting defines accounts, users, associations and QOS, and evaluates their limits and
// fair shares. It is deterministic and does no I/O, so both the state machine and the scheduler
// can use it.
//
// The main types are:
//   - Registry: the immutable set of accounts, users, associations and QOS, modified through a
//     list of Change values.
//   - Rules: checks a LimitRequest (a job to submit or start) against a Registry and returns a
//     Refusal with Slurm's pending reason.
//   - InUse: the resources that jobs hold now. Usage: their decayed past usage, in TRESSeconds.
//   - Share: an association's fair-share figures, from ComputeShares.
//   - Record: one entry of the job history (a finished job, an Event, an Audit or a Correction),
//     trimmed over time according to Retention.
//
// Subpackage ledger stores records on disk, rollup aggregates them for reports, and jobcomp
// formats them for job completion logs.
package accounting
