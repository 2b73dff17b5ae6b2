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
