package state

import (
	"fmt"

	"muster/internal/version"
	"muster/internal/wire"
	"muster/partition"
)

// kindNeeds holds the cluster version that added each command, as the mark of its Kind gives it.
var kindNeeds = func() (needs [len(commandConstructors)]wire.Need) {
	for kind := range needs {
		needs[kind] = wire.NeedOf(&Envelope{Kind: Kind(kind)})
	}
	return needs
}()

// RaiseVersion raises the cluster version. The leader proposes it only if every controller supports the new one, and a
// controller that does not stops instead of applying it.
type RaiseVersion struct {
	To version.Cluster `wire:"1"`
}

// Kind implements Command.
func (*RaiseVersion) Kind() Kind { return KindRaiseVersion }

func (c *RaiseVersion) apply(m *Machine) Result {
	if m.work.Version() < 2 && c.To >= 2 {
		m.work.counters.Backups = Backups{Since: m.work.now}
	}
	m.work.counters.Version = max(m.work.counters.Version, c.To)
	return Result{}
}

// VersionOn returns the cluster version whose rules apply to the jobs on node n, which may be nil. A node that has not been
// upgraded yet, or still has its old shepherd, keeps running jobs as before.
func (s *Snapshot) VersionOn(n *partition.Node) version.Cluster {
	if n != nil && n.IsOlderThan(s.Version()) {
		return n.NewestVersion
	}
	return s.Version()
}

// checkSupported returns an error that wraps ErrUnsupported if this build cannot go on after c.
func checkSupported(c Command) error {
	if raise, ok := c.(*RaiseVersion); ok && raise.To > version.Newest {
		return fmt.Errorf("%w: the cluster was upgraded: %w", ErrUnsupported, raise.To.Check())
	}
	return nil
}

// encodeCommand returns the encoding of c, and the cluster version from which it may be proposed.
func encodeCommand(c Command) ([]byte, wire.Need) {
	body, need := wire.EncodeWithNeed(nil, c)
	if ofKind := kindNeeds[c.Kind()]; ofKind.Version > need.Version {
		need = ofKind
	}
	return body, need
}

// NewReportEnvelope is like NewEnvelope for what a node has observed. It omits what the cluster version lacks, so that an
// upgraded node can report before the upgrade is finalized.
func (s *Snapshot) NewReportEnvelope(c Command, node string) Envelope {
	e := NewEnvelope(c, Actor{Host: node}, RequestID{})
	if e.Need.Version > s.Version() && kindNeeds[c.Kind()].Version <= s.Version() {
		e.Body = wire.EncodeFor(s.Version(), nil, c)
		e.Need = wire.Need{}
	}
	return e
}
