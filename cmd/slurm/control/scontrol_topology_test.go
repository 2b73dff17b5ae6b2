package control

import (
	"testing"

	"muster/api"
)

// The expected lines follow the format in scontrol(1).
func TestShowTopology_Lines(t *testing.T) {
	units := []api.TopologyUnit{
		{Topology: "default", Name: "s1", Nodes: "n[1-2]"}, {Topology: "default", Name: "top", Level: 1, Nodes: "n[1-4]", Switches: "s[1-2]"},
		{Topology: "racks", Name: "b1", Block: true, Nodes: "n[1-2]", Size: 2},
		{Topology: "racks", Name: "b[1-2]", Block: true, Level: 1, Nodes: "n[1-4]", Size: 4},
	}
	const s1, top = "SwitchName=s1 Level=0 LinkSpeed=1 Nodes=n[1-2]\n", "SwitchName=top Level=1 LinkSpeed=1 Nodes=n[1-4] Switches=s[1-2]\n"
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"default"}, s1 + top}, {[]string{"default", "switch=top"}, top}, {[]string{"default", "node=n1"}, s1 + top}, {[]string{"default", "nodes=n1,n3"}, top},
		{[]string{"racks", "block=b1"}, "BlockName=b1 BlockIndex=0 Nodes=n[1-2] BlockSize=2\n"}, {[]string{"racks", "node=n4"}, "AggregatedBlock=b[1-2] BlockIndex=0 Nodes=n[1-4] BlockSize=4\n"}, {[]string{"racks", "unit=s1"}, ""},
	} {
		filter, err := parseTopologyFilter(c.args)
		got := ""
		for i := range units {
			if filter.matches(&units[i]) {
				got += formatUnit(&units[i], 0) + "\n"
			}
		}
		if err != nil || got != c.want {
			t.Errorf("%v: %v\n%swant\n%s", c.args, err, got, c.want)
		}
	}
	for _, args := range [][]string{{"a", "b"}, {"x=1"}, {"node=n["}} {
		if _, err := parseTopologyFilter(args); err == nil {
			t.Errorf("parseTopologyFilter(%v) succeeded, want an error", args)
		}
	}
}
