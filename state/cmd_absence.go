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
}

// Kind implements Command.
func (*AnnounceAbsence) Kind() Kind { return KindAnnounceAbsence }

func (c *AnnounceAbsence) apply(m *Machine) Result {
	old := m.work.NodeByName(c.Node)
	if old == nil || old.BootID != c.BootID || old.State != partition.NodeUp || old.IsOff() {
		return Result{Code: Stale, Text: fmt.Sprintf("node %s is not up, or has rebooted", c.Node)}
	}
	n := *old
	n.Absence = &partition.Absence{Seconds: c.Seconds, SentNS: c.SentNS}
	if earlier := old.Absence; earlier != nil { // the node may rely on either
		n.Absence.Seconds = max(c.Seconds, earlier.Seconds)
		n.Absence.SentNS = max(c.SentNS, earlier.SentNS)
	}
	m.putNode(n)
	return Result{}
}
