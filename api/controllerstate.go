package api

import "fmt"

// ControllerState is the status of a controller. Each controller determines its own, without its disk or a quorum.
type ControllerState string

// The states of a controller. If several apply, the first counts.
const (
	ControllerUnreachable      ControllerState = "unreachable"        // it does not respond; reported by others
	ControllerDiskStalled      ControllerState = "disk-stalled"       // a write to its data directory does not return
	ControllerLargePacketsLost ControllerState = "large-packets-lost" // only small packets pass between it and a quorum
	ControllerStalled          ControllerState = "stalled"            // it does not finish applying an entry
	ControllerCannotCommit     ControllerState = "cannot-commit"      // it leads, but no quorum takes its entries
	ControllerClockJump        ControllerState = "clock-jump"         // it does not lead until MethodConfirmTime
	ControllerNoLeader         ControllerState = "no-leader"          // it knows no leader, and its state is out of date
	ControllerBehind           ControllerState = "behind"             // it knows a leader, but its state is out of date
	ControllerLedgerIncomplete ControllerState = "ledger-incomplete"  // it lacks part of the job history
	ControllerHeld             ControllerState = "held"               // it rejects writes, because states have diverged
	ControllerLeading          ControllerState = "leading"
	ControllerFollowing        ControllerState = "following"
)

// IsHealthy reports whether nothing is wrong.
func (s ControllerState) IsHealthy() bool { return s == ControllerLeading || s == ControllerFollowing }

// IsReady reports whether clients should be sent to the controller. One that is held still serves all reads.
func (s ControllerState) IsReady() bool { return s.IsHealthy() || s == ControllerHeld }

// IsStalled reports whether a fault of the controller's own host keeps it from working.
func (s ControllerState) IsStalled() bool {
	return s == ControllerDiskStalled || s == ControllerLargePacketsLost || s == ControllerStalled
}

// Explain returns what is wrong, as a clause that follows "controller NAME", and the remedy, in sentences. Both are empty
// if nothing is wrong.
func (s ControllerState) Explain() (problem, remedy string) {
	switch s {
	case ControllerLeading, ControllerFollowing, "":
		return "", ""
	case ControllerUnreachable:
		return "does not respond", "Run muster doctor on its host. If the host is lost, replace it with muster join, or run muster controllers delete."
	case ControllerDiskStalled:
		return "cannot write, because its disk does not respond",
			"Look for a hung disk or a frozen file system on its host with dmesg. It resumes when the disk does. If the disk is lost, stop the host and replace it with muster join."
	case ControllerLargePacketsLost:
		return "exchanges small packets with the other controllers, but no large ones", MTURemedy
	case ControllerStalled:
		return "is stuck applying a change", "Look for a hung disk or a lack of memory on its host with dmesg, and restart muster-ctld there."
	case ControllerCannotCommit:
		return "leads, but the other controllers do not take its changes", "Repair the disks or the network of the other controllers."
	case ControllerClockJump:
		return "was off for many days, or its clock is wrong", "If its date is right, run muster controllers confirm-time there as root. Otherwise set its clock."
	case ControllerNoLeader:
		return "has not caught up with a leader, and knows none", "Check that it can reach the other controllers, and that muster controllers list shows it."
	case ControllerBehind:
		return "has not caught up with the leader", "Wait if it has just started. Otherwise check its disk, its load and its network path to the leader."
	case ControllerLedgerIncomplete:
		return "has an incomplete ledger, so it cannot answer sacct",
			`It fetches the records from the other controllers. If none has them, see "Repair a damaged ledger" in docs/admin/controller-repair.md.`
	case ControllerHeld:
		return "rejects writes, because the states of the controllers differ", "Start the controllers that are down, so that a majority can determine the correct state."
	}
	return fmt.Sprintf("reports the state %q", string(s)), "Run muster doctor on its host."
}

// Describe returns what is wrong with the named controller, or "".
func (s ControllerState) Describe(name string) string {
	problem, _ := s.Explain()
	if problem == "" {
		return ""
	}
	return "controller " + name + " " + problem
}

// MTURemedy says what to do about a path that drops large packets.
const MTURemedy = "Give the host and its switch port the same MTU as the other hosts. Test the path with ping -M do -s SIZE."

// What is wrong if PingReply.MissingGateway is set, and the remedy.
const (
	NoGatewayProblem = "no gateway is connected, so services get no requests"
	NoGatewayRemedy  = "Start muster-gateway on the gateway's host. If it is running, check that it can reach the controllers."
)
