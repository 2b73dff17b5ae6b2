package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/cmd/muster/setup"
)

func TestFindings(t *testing.T) {
	leader := &api.HostReport{Name: "c1", IsController: true, Version: "1", Users: []api.HostUser{{Exists: true, UID: 1000, GID: 1000}}}
	voter := api.ControllerRecord{Name: "c2", Voter: true, Up: true}
	status := func(others ...api.ControllerRecord) *api.PingReply {
		return &api.PingReply{Controllers: append(others, api.ControllerRecord{Name: "c1", Voter: true, Up: true, Leader: true})}
	}
	inState := func(name string, state api.ControllerState) api.ControllerRecord {
		return api.ControllerRecord{Name: name, Voter: true, Up: true, State: state}
	}
	links := func(broken ...api.BrokenLink) func(*Report) {
		reply := status(voter, inState("c3", api.ControllerFollowing))
		reply.BrokenLinks = broken
		return func(r *Report) { judgeLinks(r, reply) }
	}
	blocks := func(r1, r2 string) func(*Report) {
		return func(r *Report) {
			r.Host = "c1"
			if err := judgeBlocks(r, []api.TopologyUnit{
				{Topology: "racks", Block: true, Name: "r1", Nodes: r1}, {Topology: "racks", Block: true, Name: "r2", Nodes: r2},
				{Topology: "nvlink", Block: true, Name: "nvl-a", Nodes: "n[1-2]"}, {Topology: "nvlink", Block: true, Name: "nvl-b", Nodes: "n[4-5]"},
			}); err != nil {
				t.Error(err)
			}
		}
	}
	tests := []struct {
		name  string
		check func(*Report)
		want  []string // the findings' first lines, in order
	}{
		{"healthy", func(r *Report) {
			judgeQuorum(r, status())
			judgeHosts(r, leader, leader, []api.HostReport{{Name: "n1", Version: "1", SkewMS: 900}})
			judgeNodes(r, []api.NodeRecord{{Name: "n1", Flags: api.NodePoweredDown}})
		}, nil},
		{"even voters", func(r *Report) { judgeQuorum(r, status(voter)) }, []string{"WARNING [quorum] c1: 2 voters tolerate no more failures than 1"}},
		{"controller down", func(r *Report) { judgeQuorum(r, status(voter, api.ControllerRecord{Name: "c3", Voter: true})) },
			[]string{"ERROR [quorum] c3: the controller does not respond"}},
		{"stalled follower", func(r *Report) {
			judgeQuorum(r, status(voter, inState("c3", api.ControllerDiskStalled)))
			judgeHosts(r, leader, leader, []api.HostReport{{Name: "c3", IsController: true, Error: "timeout"}})
		}, []string{"ERROR [controllers] c3: the controller cannot write, because its disk does not respond; no further failure of a controller is tolerated"}},
		{"stalled sole controller", func(r *Report) {
			sole := inState("c1", api.ControllerDiskStalled)
			sole.Leader = true
			judgeQuorum(r, &api.PingReply{Controllers: []api.ControllerRecord{sole}})
		}, []string{"ERROR [controllers] c1: the controller cannot write, because its disk does not respond; no other controller can take over, so the cluster accepts no changes"}},
		{"incomplete ledgers", func(r *Report) {
			judgeQuorum(r, status(inState("c2", api.ControllerLedgerIncomplete), inState("c3", api.ControllerLedgerIncomplete)))
		}, []string{"ERROR [controllers] c[2-3]: the controller has an incomplete ledger, so it cannot answer sacct"}},
		{"link between the leader and a follower", links(api.BrokenLink{From: "c1", To: "c2"}, api.BrokenLink{From: "c2", To: "c1"}),
			[]string{"ERROR [controllers] c2: there is no connection between this controller and c1"}},
		{"both links of the leader", links(api.BrokenLink{From: "c2", To: "c1", PassesSmallPackets: true}, api.BrokenLink{From: "c3", To: "c1"}), []string{
			"ERROR [controllers] c1: large packets are lost between this controller and c2",
			"ERROR [controllers] c1: there is no connection between this controller and c3",
		}},
		{"controller that nodes cannot reach", func(r *Report) {
			judgeReach(r, []api.HostReport{{Name: "n2", Unreachable: []string{"c1"}}, {Name: "n1", Unreachable: []string{"c1"}}, {Name: "n3"}})
		}, []string{"ERROR [ports] c1: the controller is unreachable from n[1-2]"}},
		{"check that could not run", func(r *Report) {
			judgeHosts(r, leader, leader, []api.HostReport{{Name: "c2", IsController: true, Error: "timeout"}})
			r.fail(checkNodes, "c1", "the nodes", api.Errorf(api.ErrDenied, "private"))
		}, []string{"ERROR [controllers] c2: the controller's host could not be checked: timeout"}},
		{"clocks and versions", func(r *Report) {
			judgeHosts(r, leader, leader, []api.HostReport{{Name: "n1", Version: "2"}, {Name: "n2", Version: "1", SkewMS: -90_000}})
		}, []string{"ERROR [clocks] n2: the clock is 1m30s behind the leader c1", "WARNING [versions] n1: Muster 2 runs here, but 1 on the leader c1"}},
		{"users", func(r *Report) {
			judgeUsers(r, []string{"alice"}, leader, []api.HostReport{
				{Name: "c2", IsController: true, Users: []api.HostUser{{}}},
				{Name: "n1", Users: []api.HostUser{{Exists: true, UID: 1001, GID: 1000}}},
				{Name: "n2", Users: []api.HostUser{{}}},
			})
		}, []string{
			"ERROR [users] n1: user alice has UID 1001 and GID 1000 here, but 1000 and 1000 on c1",
			"WARNING [users] n2: user alice is unknown here, so the user's jobs cannot run on this node",
		}},
		{"many nodes", func(r *Report) {
			var nodes []api.NodeRecord
			for i := range 10_000 {
				nodes = append(nodes, api.NodeRecord{Name: fmt.Sprint("n", i+1), Started: 1, Flags: api.NodeNoResponse})
			}
			judgeNodes(r, nodes)
		}, []string{"ERROR [nodes] n[1-10000]: the node does not respond"}},
		{"silent node with jobs", func(r *Report) {
			judgeNodes(r, []api.NodeRecord{{Name: "n1", Started: 1, Base: api.NodeMixed, Flags: api.NodeNoResponse}})
		}, []string{"ERROR [nodes] n1: the node does not respond, and has jobs"}},
		{"blocks that agree, apart from a node without a domain", blocks("n[1-3]", "n[4-5]"), nil},
		{"block in two domains", blocks("n[1-2,4]", "n[3,5]"), []string{"ERROR [topology] c1: block r1 spans NVLink domains: n[1-2] in nvl-a and n4 in nvl-b"}},
		{"domain in two blocks", blocks("n1", "n2"), []string{"WARNING [topology] c1: blocks r1 and r2 are parts of one NVLink domain, nvl-a"}},
		{"masked unit", func(r *Report) { judgeUnit(r, "n1", setup.NodeUnit, map[string]string{"LoadState": "masked"}, nil) },
			[]string{"ERROR [services] n1: muster-noded is masked"}},
		{"unit", func(r *Report) {
			properties := map[string]string{"ActiveState": "active", "UnitFileState": "disabled", "Delegate": "no", "KillMode": "process"}
			judgeUnit(r, "n1", setup.NodeUnit, properties, nil)
		}, []string{
			"ERROR [cgroups] n1: muster-noded lacks Delegate=yes, so systemd may remove the limits of running jobs",
			"WARNING [services] n1: muster-noded does not start at boot",
		}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			r := new(Report)
			test.check(r)
			r.finish()
			var text strings.Builder
			if err := r.WriteText(&text); err != nil {
				t.Fatal(err)
			}
			paragraphs := strings.Split(text.String(), "\n\n")
			var got []string
			for _, p := range paragraphs[:len(paragraphs)-1] {
				finding, _, _ := strings.Cut(p, "\n  Fix: ")
				got = append(got, finding)
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestClusterTime_DiffersFromLeadersClock(t *testing.T) {
	for want, c := range map[string]api.ControllerRecord{
		"1h0m0s behind the cluster's time": {Leader: true, ClockOffsetMS: -3600_000},
		"off for 20 days":                  {HasClockJump: true, ClockOffsetMS: 20 * 86400_000},
	} {
		c.Name, c.Up, c.Voter = "c1", true, true
		status := &api.PingReply{Controllers: []api.ControllerRecord{c}}
		var r Report
		judgeQuorum(&r, status)
		judgeClusterTime(&r, status)
		if r.Count(Error) != 1 || !strings.Contains(r.Findings[0].Problem, want) {
			t.Errorf("got %d errors, want one with %q", r.Count(Error), want)
		}
	}
}
