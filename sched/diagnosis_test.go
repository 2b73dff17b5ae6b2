package sched

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/partition"
	"muster/sched/internal/schedtest"
	"muster/sched/view"
)

func setNodeDown(n *partition.Node) {
	n.State = partition.NodeDown
}

func drainNode(n *partition.Node) {
	n.Flags = partition.NodeDrain
}

func withHold(hold job.Hold) jobOption {
	return func(j *job.Job) {
		j.Priority = 0
		j.Hold = hold
	}
}

func TestDiagnosis_PendingReasons(t *testing.T) {
	const now = schedtest.Now
	open := job.Dependency{On: 8}
	failed := job.Dependency{On: 9, State: job.DependFailed}
	after := func(deps ...job.Dependency) jobOption {
		return func(j *job.Job) { j.Deps = deps }
	}
	afterAny := combine(after(failed, open), func(j *job.Job) { j.AnyDep = true })
	beginLater := withTiming(job.Timing{Begin: now + 1})
	minNodes := func(count uint32) jobOption { return withSize(job.Size{MinNodes: count}) }
	partitionDown := func(c *testCluster) { c.Partitions[0].State = partition.PartitionDown }

	tests := []struct {
		name  string
		job   jobOption
		want  job.Reason
		setup func(*testCluster)
	}{
		{"held by user", withHold(job.HeldByUser), job.ReasonJobHeldUser, nil},
		{"held by admin", withHold(job.HeldByAdmin), job.ReasonJobHeldAdmin, nil},
		{"begin time", beginLater, job.ReasonBeginTime, nil},
		{"open dependency", after(open), job.ReasonDependency, nil},
		{"failed dependency", after(failed), job.ReasonDependencyNeverSatisfied, nil},
		{"one alternative dependency open", afterAny, job.ReasonDependency, nil},
		{"deadline missed", withTiming(job.Timing{Limit: 2, Deadline: now + minute}), job.ReasonDeadLine, nil},
		{"more nodes than the partition has", minNodes(5), job.ReasonPartitionNodeLimit, nil},
		{"more CPUs than a node has", withSize(job.Size{CPUsPerTask: 9}), job.ReasonPartitionConfig, nil},
		{"partition down", nil, job.ReasonPartitionDown, partitionDown},
		{"partition down and begin time", beginLater, job.ReasonPartitionDown, partitionDown},
		{"partition down and held", withHold(job.HeldByUser), job.ReasonJobHeldUser, partitionDown},
		{"partition inactive", nil, job.ReasonPartitionInactive, func(c *testCluster) {
			c.Partitions[0].State = partition.PartitionInactive
		}},
		{"above MaxTime", withLimit(6), job.ReasonPartitionTimeLimit, func(c *testCluster) {
			c.Partitions[0].MaxTime = 5
		}},
		{"above MaxNodes", minNodes(3), job.ReasonPartitionNodeLimit, func(c *testCluster) {
			c.Partitions[0].MaxNodes = new(uint32(2))
		}},
		{"required node drained", withNodeList("n4"), job.ReasonReqNodeNotAvail, func(c *testCluster) {
			c.updateNode(3, drainNode)
		}},
		{"too few nodes up", minNodes(4), job.ReasonReqNodeNotAvail, func(c *testCluster) {
			c.updateNode(3, setNodeDown)
		}},
		{"licenses in use", withLicenses("bar:2"), job.ReasonLicenses, func(c *testCluster) {
			c.LicenseAllocs = []view.LicenseAlloc{{Job: 77, Licenses: []job.License{{Name: "bar", Count: 1}}}}
		}},
		{"required node reserved for another user", withNodeList("n3"), job.ReasonReqNodeNotAvail, func(c *testCluster) {
			c.setReservation(1, now+30*minute, "u2", 3)
		}},
		{"overlaps maintenance", withLimit(15), job.ReasonReqNodeNotAvail, func(c *testCluster) {
			c.setReservation(now+10*minute, now+40*minute, "root", 1, 2, 3, 4).Flags = []string{"MAINT"}
		}},
		{"reservation not started", withReservation("r"), job.ReasonReservation, func(c *testCluster) {
			c.setReservation(now+minute, 0, "u1", 1)
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newTestCluster(4, 8)
			if tt.setup != nil {
				tt.setup(c)
			}
			id := c.submit(tt.job)

			plan := c.runCycle()
			wantStarts(t, plan)
			for _, reason := range wantReason(t, plan, id, tt.want).Reasons {
				if reason.Detail == "" {
					t.Errorf("reason %v has no detail", reason.Reason)
				}
			}
		})
	}
}

// drawDiagnoses returns random diagnoses as a list and by job.
func drawDiagnoses(t *rapid.T) ([]Diagnosis, map[job.ID]Diagnosis) {
	var list []Diagnosis
	byJob := map[job.ID]Diagnosis{}
	for _, id := range rapid.SliceOfDistinct(rapid.IntRange(1, 12), rapid.ID).Draw(t, "jobs") {
		d := Diagnosis{Job: job.ID(id), Reasons: []job.PendingReason{job.ReasonResources.With("few")}}
		switch rapid.IntRange(0, 5).Draw(t, "difference") {
		case 1:
			d.Planned = 1
		case 2:
			d.Nodes = []job.NodeID{1}
		case 3:
			d.Reasons[0].Detail = "none"
		}
		list = append(list, d)
		byJob[d.Job] = d
	}
	return list, byJob
}

func TestDifferences_TransformOldIntoCurrent(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		old, got := drawDiagnoses(t)
		current, want := drawDiagnoses(t)
		changed, gone := Differences(old, current)
		for _, d := range changed {
			if reflect.DeepEqual(got[d.Job], *d) {
				t.Fatalf("unchanged job %d is reported as changed", d.Job)
			}
			got[d.Job] = *d
		}
		for _, id := range gone {
			delete(got, id)
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("diagnoses after applying the differences = %v\nwant %v", got, want)
		}
	})
}
