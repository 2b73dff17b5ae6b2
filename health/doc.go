// Package health defines the model of node health that nodes, controllers and the simulator share.
//
// A probe on a node produces a [Finding]. The node sends its findings to the leader in a [Report].
// The state machine looks up each finding's [Action] in the site's policy and stores the result as
// a [Condition] of the node. Every change of a condition is written to the ledger as a
// [Transition].
// The default policy is one table of [Response] rows.
//
// A finding is either polled, and lasts as long as its probe reports it, or an [Event], whose
// condition is latched until the device is reset or the node reboots. A [Test] is a site-defined
// program that runs as a job; its failure raises a latched condition too.
//
// The package is deterministic and does no I/O.
package health
