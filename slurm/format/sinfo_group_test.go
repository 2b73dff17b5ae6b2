package format

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"muster/api"
)

// A partition whose nodes are all filtered out gets a row only if the format includes the
// partition name. Node health checks rely on this when they run sinfo -n NODE -o '%t %E'.
func TestGroups_EmptyPartitions(t *testing.T) {
	nodes := []api.NodeRecord{{Name: "n1", Base: api.NodeIdle}, {Name: "n2", Base: api.NodeIdle}}
	parts := []*api.PartitionRecord{{Name: "a", NodeNames: []string{"n1"}}, {Name: "b", NodeNames: []string{"n2"}}}
	for format, want := range map[string]int{"%t %E": 1, "%P %t": 2, "%R": 2} {
		table := ParseLetterFormat(format, NodeFields())
		g := Grouping{}
		for i := range table.Columns {
			if f := table.Columns[i].Field; f != nil {
				g.Fields = append(g.Fields, f)
			}
		}
		lines := g.Groups(parts, nodes, func(n *api.NodeRecord) bool { return n.Name == "n1" })
		if len(lines) != want {
			t.Errorf("%s: %d lines, want %d", format, len(lines), want)
		}
	}
}

func TestGroups_FormatEachNodeOnce(t *testing.T) {
	nodes := make([]api.NodeRecord, 100)
	var names []string
	for i := range nodes {
		nodes[i] = api.NodeRecord{Name: strconv.Itoa(i), Reason: strconv.Itoa(i % 2)}
		names = append(names, nodes[i].Name)
	}
	parts := []*api.PartitionRecord{{Name: "a", NodeNames: names[40:]}, {Name: "b", NodeNames: names[:60]}}
	calls := 0
	reason := &Field[NodeGroup]{Name: "Reason", Text: func(dst []byte, _ *Context, g *NodeGroup) []byte {
		calls++
		return append(dst, g.Nodes[0].Reason...)
	}}
	for _, test := range []struct {
		grouping Grouping
		want     []string
	}{
		{Grouping{Fields: []*Field[NodeGroup]{reason}}, []string{"a 50", "a 50"}},
		{Grouping{Fields: []*Field[NodeGroup]{reason, fieldByLetter(NodeFields(), 'P')}}, []string{"a 30", "a 30", "b 30", "b 30"}},
		{Grouping{Fields: []*Field[NodeGroup]{reason, fieldByLetter(NodeFields(), 'P')}, NoPartition: true}, []string{"b 50", "b 50"}},
	} {
		calls = 0
		var got []string
		for _, row := range test.grouping.Groups(parts, nodes, func(*api.NodeRecord) bool { return true }) {
			got = append(got, fmt.Sprint(row.Part.Name, " ", len(row.Nodes)))
		}
		if !slices.Equal(got, test.want) || calls != len(nodes) {
			t.Errorf("got rows %q after formatting %d nodes, want %q after %d", got, calls, test.want, len(nodes))
		}
	}
}
