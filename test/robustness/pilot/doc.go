// Package pilot runs a site's first week in fifteen minutes: users submit jobs that combine features,
// while noise, real faults and routine administration happen.
//
// A run is a sequence of rounds, which a seed determines (plan.go). Each round submits jobs that
// combine one entry of each table in jobs.go, applies one entry of disturbances.go while they run,
// and then lets them end. A job that has not started by then meets the next round's disturbance. A service
// borrows GPUs throughout (service.go), and some rounds upgrade the packages (upgrade.go).
// The driver uses only commands and the REST API, on a Backend.
//
// The jobs record what really happens in a proof file (program.sh), and package check judges the
// result against Muster's reports (reports.go). expected.go lists the faults that are known and not yet fixed.
package pilot
