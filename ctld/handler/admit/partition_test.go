package admit

import (
	"fmt"
	"strings"
	"testing"

	"muster/api"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// Some infeasible jobs are rejected at submit, while others are left pending.
func TestSubmit_Feasibility(t *testing.T) {
	nowhere := func(j *api.SubmitJob) { j.Request.Placement.Exclude = []string{"n1", "n2"} }
	tests := []struct {
		name, enforce, err string
		edit               func(*api.SubmitJob)
	}{
		{name: "no node left", edit: nowhere, err: "Requested node configuration is not available"},
		{name: "no node left, held", edit: func(j *api.SubmitJob) {
			nowhere(j)
			j.Hold = true
		}},
		{name: "required and excluded", edit: func(j *api.SubmitJob) {
			j.Request.Placement.Nodes = []string{"n1"}
			j.Request.Placement.Exclude = []string{"n1"}
		}, err: "Invalid node name specified"},
		{name: "a choice of nodes", edit: func(j *api.SubmitJob) {
			j.Request.Placement.Nodes = []string{"n1", "n2"}
			j.Request.Size.MinNodes = 1
			j.Request.Size.MaxNodes = 1
		}},
		{name: "another account's partition", edit: func(j *api.SubmitJob) { j.Request.Partitions = []string{"bio"} }},
		{name: "another account's partition, enforced", enforce: "ANY", edit: func(j *api.SubmitJob) { j.Request.Partitions = []string{"bio"} }, err: "account not permitted"},
	}
	for _, tt := range tests {
		c := newCore(t)
		cluster := *c.Snapshot().Cluster()
		cluster.Policy.EnforcePartLimits = tt.enforce
		c.MustApply(t, &state.Configure{Cluster: cluster})
		_, err := c.Submit(t, 1000, tt.edit)
		switch {
		case tt.err == "" && err != nil, tt.err != "" && (err == nil || !strings.Contains(err.Error(), tt.err)):
			t.Errorf("%s: %v, want %q", tt.name, err, tt.err)
		}
	}
}

// A job may not depend on itself, directly or indirectly.
func TestCircularDependency(t *testing.T) {
	c := newCore(t)
	first, err := c.Submit(t, 1000, nil)
	if err != nil {
		t.Fatal(err)
	}
	second, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Dependency = "afterok:" + fmt.Sprint(first) })
	if err != nil {
		t.Fatal(err)
	}
	for on, want := range map[job.ID]string{first: "Job dependency problem", second: "Circular job dependency"} {
		req := &api.UpdateRequest{Action: "update", Pairs: []api.Pair{{Name: "JobId", Value: fmt.Sprint(first)}, {Name: "Dependency", Value: "afterok:" + fmt.Sprint(on)}}}
		var reply api.ChangeReply
		if err := c.Call(t, 1000, api.MethodUpdateJob, req, &reply); err == nil && (len(reply.Failures) != 1 || !strings.Contains(reply.Failures[0].Text, want)) || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("on %d: %v %+v, want %q", on, err, reply.Failures, want)
		}
	}
}

// A repeated dependency is stored once.
func TestDuplicateDependency(t *testing.T) {
	c := newCore(t)
	first, err := c.Submit(t, 1000, nil)
	if err != nil {
		t.Fatal(err)
	}
	second, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Dependency = fmt.Sprintf("afterok:%d:%d", first, first) })
	if err != nil {
		t.Fatal(err)
	}
	if deps := c.Snapshot().Job(second).Deps; len(deps) != 1 {
		t.Errorf("dependencies: %v", deps)
	}
}

// A partition that accepts no jobs redirects them along its chain of alternates, and a cycle in
// that chain is rejected.
func TestAlternatePartitions(t *testing.T) {
	for _, tt := range []struct{ asked, second, third, want, err string }{
		{asked: "closed", second: "one", want: "one"},
		{asked: "one", second: "debug", want: "one"}, // accepts jobs itself
		{asked: "closed", err: "Required partition not available"},
		{asked: "closed", second: "shut", third: "debug", want: "debug"},
		{asked: "closed", second: "shut", third: "closed", err: "Required partition not available"},
	} {
		c := newCore(t)
		cluster := *c.Snapshot().Cluster()
		for i := range cluster.Partitions {
			if p := &cluster.Partitions[i]; p.Name == tt.asked {
				p.Alternate = tt.second
			}
		}
		cluster.Partitions = append(cluster.Partitions, partition.Partition{Name: "shut", NodeList: "n1", State: partition.PartitionInactive, Alternate: tt.third})
		c.MustApply(t, &state.Configure{Cluster: cluster})
		id, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Request.Partitions = []string{tt.asked} })
		switch {
		case tt.err != "":
			if err == nil || !strings.Contains(err.Error(), tt.err) {
				t.Errorf("%+v: %v", tt, err)
			}
		case err != nil:
			t.Errorf("%+v: %v", tt, err)
		case c.Snapshot().Job(id).Request.Partitions[0] != tt.want:
			t.Errorf("%+v: got partitions %v", tt, c.Snapshot().Job(id).Request.Partitions)
		}
	}
}

// A full queue rejects jobs with Slurm's error and accepts them again once the limit is raised.
func TestSubmit_MaxJobs(t *testing.T) {
	c := newCore(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Limits.MaxJobs = 2
	c.MustApply(t, &state.Configure{Cluster: cluster})
	for range 2 {
		if _, err := c.Submit(t, 1000, nil); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.Submit(t, 1000, nil); err == nil || !strings.Contains(err.Error(), "Resource temporarily unavailable") {
		t.Errorf("a third job: %v", err)
	}
	cluster.Limits.MaxJobs = 3
	c.MustApply(t, &state.Configure{Cluster: cluster})
	if _, err := c.Submit(t, 1000, nil); err != nil {
		t.Errorf("after raising the limit: %v", err)
	}
}
