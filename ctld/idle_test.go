package ctld

import (
	"testing"
	"time"

	"muster/ctld/leader/reservation"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// While nothing changes, a controller scans neither nodes nor jobs, commits nothing and runs no scheduling cycle,
// except on timers of five seconds or more.
func TestIdleCluster_DoesNoWorkOnShortTimers(t *testing.T) {
	t.Parallel()
	const quietPeriod = 3500 * time.Millisecond // longer than the interval of any leader task
	tc := newTestCluster(t, 1)
	// Each of these features has a task that could scan.
	tc.appendConfig(`
[[node]]
names = "cloud[1-4]"
cpus = 8
memory = "1000M"
state = "CLOUD"
[[partition]]
name = "staff"
nodes = "n2,cloud[1-4]"
allow_groups = ["staff"]
[power]
resume_program = "/bin/true"
suspend_program = "/bin/true"
suspend_time = "1s"
suspend_exc_nodes = "n[1-2]"
[programs]
health_check = "/bin/true"
health_check_interval = "2s"
health_check_node_state = "ANY,CYCLE"
[[health.test]]
name = "burn"
program = "/bin/true"
idle_time = "12h"
`)
	tc.start("c1")
	leader, _ := tc.waitLeader()
	node := tc.connectNode("n1", "c1")
	node.ackConfig(tc)
	// The fake node runs no programs.
	tc.commit(leader, &state.HealthCheckExit{Node: 1, Started: leader.Snapshot().Node(1).Started})
	const running, pending = 8, 2
	var ids []job.ID
	for i := range byte(running + pending) {
		id, _ := tc.submit(i, "c1")
		ids = append(ids, id)
	}
	tc.waitFor("the node is full", func() bool { return node.hasReceived(isLaunchOf(ids[running-1])) })
	nextWeek := leader.Now().Add(7 * 24 * time.Hour)
	tc.commit(leader, &state.SetReservation{Create: true, Value: partition.Reservation{
		Name: "all", Start: nextWeek, End: nextWeek.Add(time.Hour), Users: []string{"root"},
		Nodes: []job.NodeID{1, 2, 3, 4, 5, 6}, NodeList: "cloud[1-4],n[1-2]", Flags: []string{reservation.AllNodes},
	}})

	type work struct{ scannedRecords, raftIndex, cycles uint64 }
	var last work
	var quietSince time.Time
	defer func() { t.Logf("work so far: %+v", last) }()
	tc.waitFor("the controller has done no work for "+quietPeriod.String(), func() bool {
		snap := leader.Snapshot()
		if current := (work{snap.ScannedRecords(), snap.Index(), uint64(leader.Counters().Cycles)}); current != last {
			last = current
			quietSince = time.Now()
		}
		return time.Since(quietSince) > quietPeriod
	})
	if last.scannedRecords == 0 || last.cycles == 0 {
		t.Error("the start of the cluster was not counted as work")
	}
}
