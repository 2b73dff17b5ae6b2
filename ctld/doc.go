// Package ctld is the Muster controller. It wires the subpackages together, serves
// the controller's gRPC API, and forwards RPCs to the leader. Run starts a controller.
//
// Every controller holds a replica of the cluster state (store) and of the job
// history (history), and accepts connections from agents and nodes. A client RPC is
// authorized (authz) and then either served locally by its handler (handler/...) or
// forwarded to the leader. Handlers see the controller only as a service.Core.
//
// The leader also runs the loops in leader/..., such as the scheduler, the dispatcher,
// the periodic tasks and the liveness monitor. A follower instead relays its
// nodes' traffic to the leader (nodeconn) and mirrors the leader's diagnoses of
// pending jobs (diagnoses).
//
// See docs/internals/controllers.md for the design.
package ctld
