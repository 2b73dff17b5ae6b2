package settings

// RenewalsPerFreeze is how often a node asks the leader for a renewal within Timers.FreezeAfter.
const RenewalsPerFreeze = 10

// minFreezeSeconds outlasts an election.
const minFreezeSeconds = 5

// FreezeAfter returns the job.Allocation.FreezeAfter of an attempt that starts now. With the leader's margin of a tenth, it
// ends with the node timeout, unless that is too short for the heartbeats to renew it.
func (t *Timers) FreezeAfter() uint32 {
	byHeartbeats := (uint64(t.HeartbeatInterval)*RenewalsPerFreeze + 999) / 1000
	return uint32(max(uint64(t.NodeTimeout)*10/11, byHeartbeats, minFreezeSeconds))
}
