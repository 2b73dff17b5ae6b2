package liveness

import (
	"bytes"
	"context"
	"crypto/sha256"
	"slices"
	"time"

	"muster/partition"
	"muster/state"
)

// witnessPausePerNode spaces the changes of the witnesses, because each is sent to every node.
const witnessPausePerNode = time.Millisecond

// ChooseWitnesses keeps the witnesses a sample of the running nodes, until ctx is canceled.
func (m *Monitor) ChooseWitnesses(ctx context.Context) {
	var wanted []string
	var chosenFrom *state.Snapshot
	var nextPass time.Time
	m.Env.Every(ctx, checkInterval, func(snap, _ *state.Snapshot) {
		now := m.Env.Clock.Now()
		if snap.Version() < 2 || now.Before(nextPass) {
			return
		}
		nextPass = now.Add(time.Duration(snap.NodeCount()) * witnessPausePerNode)
		for range snap.DiffNodes(chosenFrom) {
			wanted = sampleNodes(snap)
			break
		}
		chosenFrom = snap
		if next := nextWitnesses(snap, wanted, m.Nodes.WitnessSerial); next != nil {
			m.Env.Propose(ctx, "witnesses", &state.SetWitnesses{Witnesses: *next})
		}
	})
}

// sampleNodes returns the sorted names of the running nodes or, if there are too many, of a sample. It goes by a hash of
// the name, which spreads it over the racks and changes it little when nodes come and go.
func sampleNodes(snap *state.Snapshot) []string {
	type candidate struct {
		name string
		hash [sha256.Size]byte
	}
	var all []candidate
	for n := range snap.Nodes() {
		if n.UsesWitnesses() && !n.IsOff() && !n.IsSilentAndDown() && n.State != partition.NodeFuture {
			all = append(all, candidate{n.Name, sha256.Sum256([]byte(n.Name))})
		}
	}
	slices.SortFunc(all, func(a, b candidate) int { return bytes.Compare(a.hash[:], b.hash[:]) })
	var names []string
	for _, c := range all[:min(len(all), partition.MaxWitnesses)] {
		names = append(names, c.name)
	}
	slices.Sort(names)
	return names
}

// nextWitnesses returns the next step toward the wanted witnesses, or nil if none is possible now. confirmed returns the
// serial that a node has confirmed.
//
// The leader must not rely on witnesses that a silent node does not ask. The nodes therefore first learn to ask both
// lists. A node without a job to freeze need not confirm that, because the lists precede its next launch.
func nextWitnesses(snap *state.Snapshot, wanted []string, confirmed func(node string) uint64) *partition.Witnesses {
	w := snap.Witnesses()
	switch {
	case len(wanted) == 0, slices.Equal(wanted, w.Current) && w.Next == nil:
		return nil
	case slices.Equal(wanted, w.Current):
		return &partition.Witnesses{Serial: w.Serial + 1, Current: w.Current}
	case !slices.Equal(wanted, w.Next):
		return &partition.Witnesses{Serial: w.Serial + 1, Current: w.Current, Next: wanted}
	}
	for n := range snap.Nodes() {
		if n.UsesWitnesses() && confirmed(n.Name) != w.Serial && hasJobToFreeze(snap, n) {
			return nil
		}
	}
	return &partition.Witnesses{Serial: w.Serial + 1, Current: wanted}
}

func hasJobToFreeze(snap *state.Snapshot, n *partition.Node) bool {
	for j := range snap.JobsOnNode(n.ID) {
		if j.Alloc.FreezeAfter != 0 && j.Alloc.Holds(n.ID) {
			return true
		}
	}
	return false
}
