package conf

import (
	"fmt"
	"strings"
	"testing"

	"muster/gres"
	"muster/partition"
)

func TestNodeDefiner_Claim(t *testing.T) {
	found := partition.Hardware{Sockets: 2, CoresPerSocket: 4, ThreadsPerCore: 2, CPUs: 16, MemoryMB: 64000}
	detected := &gres.Inventory{Devices: []gres.Device{{Name: "gpu", Type: "a100"}, {Name: "gpu", Type: "a100", Index: 1}}}
	limited := partition.FeatureLimit{IsSet: true, Allowed: []string{"a", "b"}}
	for _, c := range []struct {
		text  string
		limit partition.FeatureLimit
		want  string // CPUs, memory, features and GRES, or part of the error
	}{
		{text: "", want: "16 64000 [] gpu:a100:2"},
		{text: "feature=a,b RealMemory=1000 CPUs=4 Gres=gpu:1", want: "4 1000 [a b] gpu:1"},
		{text: "ThreadsPerCore=1 Gres=shard:8", want: "8 64000 [] gpu:a100:2,shard:8"},
		{text: `State=DRAIN Reason="burn in" Boards=2 SocketsPerBoard=2`, want: "32 64000 [] gpu:a100:2"},
		{text: "", limit: limited, want: "16 64000 [a b]"},
		{text: "Feature=b", limit: limited, want: "16 64000 [b]"},
		{text: "Feature=a,c", limit: limited, want: "does not allow feature c"},
		{text: "NodeName=n1", want: "NodeName is not allowed"},
		{text: "State=CLOUD", want: "want DOWN or DRAIN"},
		{text: "Topology=t:s1", want: "[[switch]]"},
		{text: "Scratch=/etc", want: "is not supported"},
		{text: "CPUs", want: "want NAME=VALUE"},
		{text: "CPUs=100000", want: "at most 65535 CPUs"},
		{text: "Gres=gpu:5000", want: "at most 1024 GPUs"},
		{text: "Gres=gpu:a:1024,gpu:b:1024", want: "at most 1024 devices"},
		{text: "Gres=" + strings.Repeat("x,", 65), want: "65 entries"},
		{text: "Feature=" + strings.Repeat("f,", 65), want: "at most 64"},
		{text: strings.Repeat(" ", 5000), want: "the limit is 4096"},
	} {
		joined := &partition.Node{Name: "x1", Dynamic: &partition.DynamicNode{TokenID: 1, FeatureLimit: c.limit}}
		n, err := register(joined, c.text, found, detected)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%d %d %v %s", n.Declared.CPUs, n.Declared.MemoryMB, n.Features, n.GRES.Totals())
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%.40q: got %q, want %q", c.text, got, c.want)
		}
	}
}

func TestNodeDefiner_ClaimListsNPUsOnce(t *testing.T) {
	found := partition.Hardware{Sockets: 1, CoresPerSocket: 1, ThreadsPerCore: 1, CPUs: 1, MemoryMB: 1000}
	detected := &gres.Inventory{Devices: []gres.Device{{Name: "gpu", VisibleEnv: gres.Ascend.VisibleEnv()}}}
	n, err := register(&partition.Node{Name: "x1", Dynamic: &partition.DynamicNode{TokenID: 1}}, "Gres=npu:1", found, detected)
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(n.GRES.Totals()); got != "npu:1" {
		t.Errorf("the node has %s, want npu:1", got)
	}
}

// register defines a node as the leader does when it registers.
func register(n *partition.Node, text string, found partition.Hardware, detected *gres.Inventory) (partition.Node, error) {
	claim, err := new(NodeDefiner).Claim(n, text, detected)
	if err != nil {
		return partition.Node{}, err
	}
	table := n.Table
	n.Table = nil
	return n.Define(table, &partition.NodeReport{Hardware: found, GRES: *detected, Claim: claim}, &partition.Policy{})
}

func TestNodeTable_OverridesOnlyItsKeys(t *testing.T) {
	found := partition.Hardware{Sockets: 2, CoresPerSocket: 4, ThreadsPerCore: 2, CPUs: 16, MemoryMB: 64000}
	detected := &gres.Inventory{Devices: []gres.Device{{Name: "gpu", Type: "a100"}, {Name: "gpu", Type: "a100", Index: 1}}}
	for _, c := range []struct{ keys, conf, want string }{
		{"", "", "16=2x4x2 64000-0 [] (gpu:a100:2)"},
		{"mem_spec = 1000", "", "16=2x4x2 64000-1000 [] (gpu:a100:2)"},
		{"cpus = 16", "", "16=2x4x2"},
		{"cpus = 8", "", "8=2x4x2"},
		{"cpus = 12", "", "12=2x3x2"},
		{"cpus = 15", "", "15=1x15x1"},
		{"cpus = 32", "", "32=1x32x1"},
		{"threads = 1", "", "8=2x4x1"},
		{"cores = 3", "", "12=2x3x2"},
		{"cpus = 16\nmemory = 100\nstate = 'CLOUD'", "", "16=1x16x1 100-0"},
		{"gres = []", "Gres=gpu:1", "()"},
		{"gres = ['gpu:1']", "", "(gpu:1)"},
		{"mem_spec = 0\nthreads = 1", "RealMemory=500 MemSpecLimit=100 CPUs=3", "8=2x4x1 500-0"},
		{"mem_spec = 64000", "", "64000 MB of 64000 MB leaves nothing"},
		{"core_spec = 8", "", "8 of 8 cores leaves none"},
		{"restricted_cores_per_gpu = 9", "", "more than the node's 8 cores"},
		{"sockets = 60000", "", "want 1 to 65535"},
		{"", "Feature=secret", "does not allow feature secret"},
		{"", "Weight=0", "does not allow Weight"},
		{"features = ['a']", "Feature=secret", " [a] "},
		{"features = []", "Feature=secret", " [] "},
	} {
		table := parse(t, "[[node]]\nnames = 'n1'\n"+c.keys).Cluster.Nodes[0].AsSpec()
		n, err := register(&partition.Node{Name: "n1", Table: table}, c.conf, found, detected)
		got := fmt.Sprint(err)
		if h := n.Declared; err == nil {
			got = fmt.Sprintf("%d=%dx%dx%d %d-%d %v (%s)", h.CPUs, h.Sockets, h.CoresPerSocket, h.ThreadsPerCore, h.MemoryMB, h.MemSpecMB, n.Features, n.GRES.Totals())
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%q with --conf %q: got %q, want %q", c.keys, c.conf, got, c.want)
		}
	}
}

func TestDiff_ShowsKeysThatStopDetection(t *testing.T) {
	const table = "[[node]]\nnames = 'n1'\n"
	for _, key := range []string{"gres = []", "features = []", "threads = 1", "tmp_disk = 0", "weight = 1"} {
		if changes := Diff(parse(t, table), parse(t, table+key)); len(changes) != 1 {
			t.Errorf("%s: got the changes %v, want one", key, changes)
		}
	}
}
