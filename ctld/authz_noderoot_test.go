package ctld

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"muster/api"
	"muster/api/identity"
	"muster/internal/wire"
)

// Root on a compute node may manage that node and comment on its jobs, via the leader or a
// follower, and may change nothing else.
func TestAuthz_NodeRootLimitedToOwnNode(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start(tc.names...)
	leader, followers := tc.waitLeader()
	n1 := tc.connectNode("n1", leader.cfg.Name)
	here, _ := tc.submit(1, leader.cfg.Name)
	tc.waitFor("the job is launched on n1", func() bool { return n1.hasReceived(isLaunchOf(here)) })
	root := api.Caller{User: "root", Group: "root"}
	node, jobs := api.MethodUpdateNode.Name, api.MethodUpdateJob.Name
	ours := api.Pair{Name: "NodeName", Value: "n1"}
	theirs := api.Pair{Name: "NodeName", Value: "n2"}
	this := api.Pair{Name: "JobId", Value: fmt.Sprint(here)}
	comment := api.Pair{Name: "Comment", Value: "x"}
	pairs := func(list ...api.Pair) *api.UpdateRequest { return &api.UpdateRequest{Pairs: list} }
	for i, c := range []struct {
		name   string
		method string
		body   wire.Message
		ok     bool
	}{
		{"node comment", node, pairs(ours, comment), true},
		{"job comment", jobs, pairs(this, comment), true},
		{"job admin comment", jobs, pairs(this, api.Pair{Name: "AdminComment", Value: "x"}), true},
		{"drain", node, pairs(ours, api.Pair{Name: "State", Value: "drain"}, api.Pair{Name: "Reason", Value: "disk"}), true},
		{"resume", node, pairs(ours, api.Pair{Name: "State", Value: "RESUME"}), true},
		{"down", node, pairs(ours, api.Pair{Name: "State", Value: "DOWN"}, api.Pair{Name: "Reason", Value: "x"}), false},
		{"weight", node, pairs(ours, api.Pair{Name: "Weight", Value: "3"}), false},
		{"another node", node, pairs(theirs, comment), false},
		{"own node and another", node, pairs(ours, theirs, comment), false},
		{"a list of nodes", node, pairs(api.Pair{Name: "NodeName", Value: "n[1-2]"}, comment), false},
		{"all nodes", node, pairs(api.Pair{Name: "NodeName", Value: "ALL"}, comment), false},
		{"no node", node, pairs(comment), false},
		{"job time limit", jobs, pairs(this, api.Pair{Name: "TimeLimit", Value: "5"}), false},
		{"comment and priority", jobs, pairs(this, comment, api.Pair{Name: "Priority", Value: "5"}), false},
		{"unknown job", jobs, pairs(api.Pair{Name: "JobId", Value: "999"}, comment), false},
		{"this job and another", jobs, pairs(api.Pair{Name: "JobId", Value: this.Value + ",999"}, comment), false},
		{"jobs by name", jobs, pairs(api.Pair{Name: "JobName", Value: "j"}, comment), false},
		{"partition", api.MethodUpdatePartition.Name, pairs(api.Pair{Name: "PartitionName", Value: "debug"}, api.Pair{Name: "State", Value: "DOWN"}), false},
		{"cancel", api.MethodCancel.Name, &api.CancelRequest{}, false},
		{"hold", api.MethodControlJob.Name, &api.ControlRequest{}, false},
	} {
		via := []string{leader.cfg.Name, followers[0].cfg.Name}[i%2]
		r := api.Call{Method: c.method, RequestID: [16]byte{7, byte(i)}, FirstTry: int64(leader.store.Now())}
		_, end := call(t, tc.client(identity.Compute, "n1", via), root, r, c.body)
		if c.ok && end.Err != nil || !c.ok && (end.Err == nil || end.Err.Kind != api.ErrDenied) {
			t.Errorf("%s: got %+v, want allowed = %t", c.name, end.Err, c.ok)
		}
	}
	r := api.Call{Method: jobs, RequestID: [16]byte{8}, FirstTry: int64(leader.store.Now())}
	if _, end := call(t, tc.client(identity.Compute, "n2", leader.cfg.Name), root, r, pairs(this, comment)); end.Err == nil || end.Err.Kind != api.ErrDenied {
		t.Errorf("root on n2 commenting on a job on n1: got %+v, want it denied", end.Err)
	}
	r = api.Call{Method: api.MethodStep.Name, RequestID: [16]byte{9}, FirstTry: int64(leader.store.Now())}
	_, end := call(t, tc.client(identity.Compute, "n1", leader.cfg.Name), root, r, &api.StepRequest{})
	if end.Err == nil || !strings.Contains(end.Err.Hint, "submit the job as an ordinary user") {
		t.Errorf("root on n1 starting a step: got %+v, want advice to use another user", end.Err)
	}
}

// Health checks such as NHC list their own node and its jobs, which private_data must not hide from
// root on that node. It hides everything else.
func TestAuthz_NodeRootReadsOwnNode(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	text, err := os.ReadFile(tc.file)
	if err == nil {
		err = os.WriteFile(tc.file, append(text, "\n[policy]\nprivate_data = [\"jobs\", \"nodes\", \"partitions\"]\n"...), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	tc.start(tc.names...)
	leader, _ := tc.waitLeader()
	n1 := tc.connectNode("n1", leader.cfg.Name)
	id, _ := tc.submit(1, leader.cfg.Name)
	tc.waitFor("the job is launched on n1", func() bool { return n1.hasReceived(isLaunchOf(id)) })
	for _, tt := range []struct {
		name, host string
		caller     api.Caller
		want       string
	}{
		{"root with a job", "n1", api.Caller{User: "root"}, "nodes [n1], 1 partitions, 1 jobs"},
		{"root without a job", "n2", api.Caller{User: "root"}, "nodes [n2], 1 partitions, 0 jobs"},
		{"root claims another node", "n2", api.Caller{User: "root", RootOf: "n1"}, "nodes [n2], 1 partitions, 0 jobs"},
		{"user claims to be root", "n1", api.Caller{UID: 4242, User: "eve", RootOf: "n1"}, "nodes [], 0 partitions, 0 jobs"},
	} {
		list := func(method string, query, into wire.Message) {
			chunks, _ := call(t, tc.client(identity.Compute, tt.host, leader.cfg.Name), tt.caller, api.Call{Method: method}, query)
			for _, chunk := range chunks {
				if err := wire.Decode(chunk, into); err != nil {
					t.Fatal(err)
				}
			}
		}
		var nodes api.NodeList
		var jobs api.JobList
		list(api.MethodNodes.Name, &api.NodeQuery{}, &nodes)
		list(api.MethodJobs.Name, &api.JobQuery{AnyState: true}, &jobs)
		var names []string
		for _, n := range nodes.Nodes {
			names = append(names, n.Name)
		}
		if got := fmt.Sprintf("nodes %v, %d partitions, %d jobs", names, len(nodes.Partitions), len(jobs.Jobs)); got != tt.want {
			t.Errorf("%s sees %s, want %s", tt.name, got, tt.want)
		}
	}
}

// The controllers' account runs the power programs, which call scontrol. No other host may claim its rights.
func TestAuthz_ControllerUserIsAdministratorOnControllers(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	text, err := os.ReadFile(tc.file)
	if err == nil {
		err = os.WriteFile(tc.file, append([]byte("user = \"muster\"\n"), text...), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	tc.start(tc.names...)
	leader, _ := tc.waitLeader()
	update := &api.UpdateRequest{Pairs: []api.Pair{{Name: "NodeName", Value: "n1"}, {Name: "Comment", Value: "x"}}}
	for i, tt := range []struct {
		role identity.Role
		user string
		ok   bool
	}{
		{identity.Controller, "muster", true},
		{identity.Controller, "eve", false},
		{identity.Login, "muster", false},
		{identity.Compute, "muster", false},
	} {
		r := api.Call{Method: api.MethodUpdateNode.Name, RequestID: [16]byte{7, byte(i)}, FirstTry: int64(leader.store.Now())}
		caller := api.Caller{UID: 999, User: tt.user, Authority: api.AuthorityController}
		if _, end := call(t, tc.client(tt.role, leader.cfg.Name, leader.cfg.Name), caller, r, update); (end.Err == nil) != tt.ok {
			t.Errorf("%s on a %s host: got %+v, want allowed = %t", tt.user, tt.role, end.Err, tt.ok)
		}
	}
}
