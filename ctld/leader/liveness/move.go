package liveness

import (
	"context"
	"maps"
	"slices"
	"time"

	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
)

// moveInterval is the pause between searches for replacements during a mass outage.
const moveInterval = time.Second

// moveJobs ends the wait of a mass outage for each job that can replace all its silent nodes with nodes that
// respond. Other jobs on the same nodes keep waiting.
func (m *Monitor) moveJobs(ctx context.Context, sv *survey) {
	jobs := map[job.ID]bool{}
	silences := map[job.NodeID]time.Duration{}
	for _, lease := range sv.leases {
		if m.Nodes.RevokedLease(lease.node.Name) != 0 {
			return // revokeLeases has yet to commit that
		}
		if sv.isReconnecting(lease) {
			continue
		}
		silences[lease.node.ID] = lease.silence
		for j := range m.Env.Core.Snapshot().JobsOnNode(lease.node.ID) {
			jobs[j.ID] = true
		}
	}
	var cache sched.Cache
	withoutQueue := feed.NewExcluding(func(*job.Job) bool { return true })
	for _, id := range slices.Sorted(maps.Keys(jobs)) {
		snap := m.Env.Core.Snapshot() // includes the claims of the jobs before this one
		j := snap.Job(id)
		lost := lostNodes(snap, j, silences)
		if len(lost) > 0 && cache.CanReplace(withoutQueue.Update(snap), j, lost, m.Env.Core.Now()) {
			m.expireJob(ctx, snap, j, lost, silences)
		}
	}
}

// lostNodes returns the unresponsive nodes of j, provided that its lease has expired on all of them and that it would
// recover in place. j may be nil.
func lostNodes(snap *state.Snapshot, j *job.Job, silences map[job.NodeID]time.Duration) []job.NodeID {
	if j == nil || j.State != job.Running {
		return nil
	}
	// By this time, every node that went silent at the same moment is marked, and is not taken for a replacement.
	timers := &snap.Cluster().Timers
	allMarked := time.Duration(timers.NotRespondingTimeout)*time.Second + time.Duration(timers.HeartbeatInterval)*time.Millisecond
	var lost []job.NodeID
	isInterrupted := j.IsRecovering()
	for i, share := range j.Alloc.Nodes {
		n := snap.Node(share.Node)
		if !share.HoldsResources() || n == nil || n.Flags&partition.NodeNotResponding == 0 {
			continue
		}
		lease := n.EffectiveLease(j.Alloc.LeaseOn(n.ID))
		hasExpired := lease != 0 && silences[n.ID] > max(partition.LeaseTimeout(lease), allMarked)
		if !hasExpired || !snap.SurvivesLossOf(j, i) {
			return nil
		}
		lost = append(lost, n.ID)
		isInterrupted = isInterrupted || share.IsWorking()
	}
	if !isInterrupted { // only spares are silent
		return nil
	}
	return lost
}

// expireJob gives up j's attempt on those of the given nodes that are still silent. They get no renewal until that is
// committed, so it retries for the rest of the term.
func (m *Monitor) expireJob(ctx context.Context, snap *state.Snapshot, j *job.Job, nodes []job.NodeID, silences map[job.NodeID]time.Duration) {
	var revoked []string
	var list []state.Command
	for _, id := range nodes {
		n := snap.Node(id)
		lease := n.EffectiveLease(j.Alloc.LeaseOn(id))
		if m.Nodes.RevokeLease(n.Name, lease, partition.LeaseTimeout(lease)) {
			revoked = append(revoked, n.Name)
			list = append(list, &state.NodeUnresponsive{Nodes: []job.NodeID{id}, SilentMS: []uint64{uint64(silences[id].Milliseconds())}, ExpiredLease: lease, OnlyJob: j.ID})
		}
	}
	m.Env.Log.Warn("replacing silent nodes of job during a mass outage", "job", j.ID, "nodes", revoked)
	m.commitRevocation(ctx, "lease expiry", revoked, list...)
}
