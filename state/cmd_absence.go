package state

import (
	"fmt"

	"muster/partition"
)

// AnnounceAbsence records a partition.Absence. Once it is committed, no leader gives up the node's leased attempts
// before the node has been silent for Seconds, or has registered again.
type AnnounceAbsence struct {
	Node    string `wire:"1"`
	BootID  string `wire:"2"`
	SentNS  int64  `wire:"3"`
	Seconds uint32 `wire:"4"`
	// HasStopped means that the node has instead ended its jobs, and does not return in this boot; see partition.Stop.
	HasStopped bool `wire:"5"`
}

// Kind implements Command.
func (*AnnounceAbsence) Kind() Kind { return KindAnnounceAbsence }

func (c *AnnounceAbsence) apply(m *Machine) Result {
	old := m.work.NodeByName(c.Node)
	if old == nil || old.BootID != c.BootID || old.State != partition.NodeUp && !c.HasStopped || old.IsOff() || old.IsStopped() {
		return Result{Code: Stale, Text: fmt.Sprintf("node %s is not up, or has rebooted", c.Node)}
	}
	n := *old
	if c.HasStopped {
		m.completeStop(n)
		return Result{}
	}
	n.Absence = &partition.Absence{Seconds: c.Seconds, SentNS: c.SentNS}
	if earlier := old.Absence; earlier != nil { // the node may rely on either
		n.Absence.Seconds = max(c.Seconds, earlier.Seconds)
		n.Absence.SentNS = max(c.SentNS, earlier.SentNS)
	}
	m.putNode(n)
	return Result{}
}

// completeStop sets a node down, and removes it from its jobs. They need no fence, because it has ended them.
func (m *Machine) completeStop(n partition.Node) {
	n.CompleteStop(m.work.now)
	n.LastSeen = m.work.now
	m.putNode(n)
	why := m.work.silenceInterruption(&n)
	m.reviseOutcomes(&n, why, lostToAll)
	m.releaseUnlisted(&n, nil, why, true)
}
