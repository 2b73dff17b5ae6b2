// Package pilot imitates a site's first week: users submit jobs that combine features, while noise,
// real faults and routine administration happen. make pilot runs it, and takes about 25 minutes.
//
// A run is a sequence of rounds, which a seed determines (plan.go). Each round submits jobs that
// combine one entry of each table in jobs.go, applies one entry of disturbances.go while they run,
// and then lets them end. A job that has not started by then meets the next round's disturbance. A service
// borrows GPUs throughout (service.go), and some rounds upgrade the packages (upgrade.go).
// The driver uses only commands and the REST API, on a Backend.
//
// The jobs record what really happens in a proof file (program.sh), and package check judges the
// result against Muster's reports (reports.go). expected.go lists the faults that are known and not yet fixed.
//
// # One round
//
// The planner builds each of a round's jobs from five entries, for example:
//
//	table      says                           entry        effect
//	forms      how the job is submitted       steps        sbatch, with a script that calls srun
//	resources  what it requests               gpus         --gres=gpu:1
//	standings  what right it has to run       guaranteed   an account that owns GPUs
//	options    which feature it uses          restart-job  --on-node-fail=restart-job
//	programs   how its program behaves        succeeds     it exits with status 0
//
// Traits keep the planner from building a job that makes no sense. The entry restart-job has the trait
// needsScript, and the form interactive (srun) refuses that trait, so the two never meet.
//
// Suppose that the round's disturbance is fatal-xid. The driver submits the jobs, picks a node on which
// a job uses GPUs, and breaks a GPU there. If that hits our job, the proof file shows two attempts. The
// checker accepts the interruption, because the disturbance has the effect check.Kills and hit that node.
// It then requires that the attempts did not overlap, that both were charged, that muster incidents names
// the node, and that the job ended as COMPLETED. An allowance (check/allowances.go) is the time that Muster
// gets for such a reaction: maxRecovery, for example, bounds the time until the job runs again.
//
// Had the disturbance been noise, such as throttling, any interruption that it caused would be a failure.
package pilot
