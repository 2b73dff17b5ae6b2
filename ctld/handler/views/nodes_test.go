package views

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/api/pages"
	"muster/api/pb"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/nodes"
	"muster/ctld/service"
	"muster/health"
	"muster/internal/wire"
	"muster/job"
	"muster/sched"
	"muster/state"
	"muster/test/framework/handlertest"
)

const nodeTestConfig = `
name = "test"
[[controller]]
name = "c1"
[[node]]
names = "a[9-10],b1"
cpus = 8
memory = 8000
gres = ["gpu:2"]
`

// nodeCore is a controller whose nodes report the given loads.
type nodeCore struct {
	*handlertest.Core
	loads map[string]*api.NodeLoad
}

func newNodeCore(t testing.TB, config string) *nodeCore {
	return &nodeCore{Core: handlertest.NewFromConfig(t, config, admit.Methods(), nodes.Methods())}
}

func (c *nodeCore) Live(name string) (api.NodeLive, bool) {
	return api.NodeLive{Usage: c.loads[name], UsageAt: c.Time}, c.loads[name] != nil
}

func (c *nodeCore) Diagnosis(job.ID) (sched.Diagnosis, bool) { return sched.Diagnosis{}, false }
func (*nodeCore) JobsKeepingDevices() []job.ID               { return nil }

func (*nodeCore) SendCommand(context.Context, string, *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	encoded := wire.Encode(nil, &api.GPUReadings{GPUs: []api.GPUReading{{Name: "gpu0", Jobs: []job.ID{1}}, {Name: "gpu1"}}})
	return &pb.NodeCommandResult{Result: &pb.NodeCommandResult_Gpus{Gpus: encoded}}, nil
}

// newTroubledCore has a drained node a9, an idle node b1, and a node a10 with a job of alice and a
// broken GPU.
func newTroubledCore(t *testing.T, policy string) *nodeCore {
	c := newNodeCore(t, nodeTestConfig+"[policy]\n"+policy+`
[[partition]]
name = "debug"
nodes = "a[9-10],b1"
default = true
[[partition]]
name = "small"
nodes = "b1"`)
	c.RunJob(t, "a10")
	c.MustApply(t, &state.UpdateNodes{Names: []string{"a9"}, State: "DRAIN", Reason: new("fan")})
	finding := health.Finding{Check: health.CheckThermal, Device: "gpu1", GRES: "gpu", Indexes: []uint32{1}, Severity: health.SeverityBroken, Summary: "hot", Evidence: "pid 7"}
	c.MustApply(t, &state.HealthReport{Node: "a10", Report: health.Report{Stream: "s", Seq: 1, Active: []health.Finding{finding}}})
	c.loads = map[string]*api.NodeLoad{"a10": {GPUs: api.GPULoad{Measured: 2, UtilizationSum: 90, MaxCelsius: 70}}}
	return c
}

func nodeRequest(user string) *service.Request {
	return &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin, User: user, UID: map[string]uint32{"alice": 1000, "bob": 1001}[user]}}
}

func mustListNodes(t *testing.T, c *nodeCore, user string, q pages.NodeMapQuery) *pages.NodeMap {
	t.Helper()
	list, err := new(nodeLister).nodeMap(t.Context(), c, nodeRequest(user), &q)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func describeNodeGroups(list *pages.NodeMap) string {
	text := list.Grouping
	for _, g := range list.Groups {
		text += fmt.Sprint(" ", g.Name, g.Names)
	}
	return text
}

func TestListNodes_Groups(t *testing.T) {
	const whole = "[[partition]]\nname = 'all'\nnodes = 'a[9-10],b1'\n"
	const leaf = "[[switch]]\nname = 'rack'\nnodes = 'a9,b1'\n"
	tests := []struct{ config, want string }{
		{whole, "name a[a9 a10] b[b1]"},
		{whole + "[[partition]]\nname = 'small'\nnodes = 'a9'", "partition all[a10 b1] small[a9]"},
		{whole + leaf, "switch (no switch)[a10] rack[a9 b1]"},
		{whole + "[[block]]\nname = 'nvl'\nnodes = 'a[9-10],b1'", "block nvl[a9 a10 b1]"},
		{whole + leaf + "[policy]\nprivate_data = ['partitions']", "name a[a9 a10] b[b1]"},
	}
	for _, tt := range tests {
		list := mustListNodes(t, newNodeCore(t, nodeTestConfig+tt.config), "bob", pages.NodeMapQuery{})
		if got := describeNodeGroups(list); got != tt.want {
			t.Errorf("got %q, want %q for:\n%s", got, tt.want, tt.config)
		}
	}
}

func TestListNodes_Selects(t *testing.T) {
	c := newTroubledCore(t, "")
	tests := []struct {
		query pages.NodeMapQuery
		want  string
	}{
		{pages.NodeMapQuery{}, "a9 a10 b1"},
		{pages.NodeMapQuery{NodeFilter: v1.NodeFilter{Name: "A"}}, "a9 a10"},
		{pages.NodeMapQuery{NodeFilter: v1.NodeFilter{Name: "a[1-9],b1"}}, "a9 b1"},
		{pages.NodeMapQuery{NodeFilter: v1.NodeFilter{Partition: "small"}}, "b1"},
		{pages.NodeMapQuery{NodeFilter: v1.NodeFilter{Group: "debug"}}, "a9 a10"},
		{pages.NodeMapQuery{NodeFilter: v1.NodeFilter{State: v1.NodeDrain}}, "a9"},
		{pages.NodeMapQuery{NodeFilter: v1.NodeFilter{State: v1.NodeUnhealthy}}, "a10"},
		{pages.NodeMapQuery{Sort: "state"}, "b1 a10 a9"},
		{pages.NodeMapQuery{Sort: "-temperature"}, "a10 a9 b1"},
		{pages.NodeMapQuery{Sort: "-name", Offset: 1}, "a10 a9"},
		{pages.NodeMapQuery{Offset: 7}, ""},
	}
	for _, tt := range tests {
		tt.query.Limit = 10
		list := mustListNodes(t, c, "bob", tt.query)
		var names []string
		for _, n := range list.Nodes {
			names = append(names, n.Name)
		}
		if got := strings.Join(names, " "); got != tt.want {
			t.Errorf("%+v: got %q, want %q", tt.query, got, tt.want)
		}
	}

	group := mustListNodes(t, c, "bob", pages.NodeMapQuery{}).Groups[0]
	if got, want := fmt.Sprint(group.States, group.Conditions, group.Utilization, group.Celsius), "[drain mixed] [0 1] [-1 45] [-1 70]"; got != want {
		t.Errorf("got the columns %s, want %s", got, want)
	}
}

func TestListNodes_PagesSurviveChangesOfTheCluster(t *testing.T) {
	// After the first page, nodes join before the cursor. After the second, the cursor's own node leaves.
	clusters := []string{"a[8-13]", "a[1-13]", "a[1-10,12-13]"}
	got := readPages(t, func(n v1.NodeSummary) string { return n.Name }, func(cursor string) (*v1.List[v1.NodeSummary], error) {
		c := newNodeCore(t, strings.Replace(nodeTestConfig, "a[9-10]", clusters[0], 1))
		clusters = clusters[1:]
		return new(nodeLister).list(t.Context(), c, nodeRequest("bob"), &v1.NodeSearch{NodeFilter: v1.NodeFilter{Name: "a"}, Limit: 2, Cursor: cursor})
	})
	if want := "[[a8 a9] [a10 a11] [a12 a13]]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func hasErrorKind(err error, kind api.ErrorKind) bool {
	rejection, ok := errors.AsType[*api.Error](err)
	return ok && rejection.Kind == kind
}

func TestListNodes_RejectsInvalidQueries(t *testing.T) {
	c := newTroubledCore(t, "")
	for _, q := range []pages.NodeMapQuery{{Offset: -1}, {Limit: -1}, {Limit: pages.MaxNodePage + 1}, {Sort: "color"}, {NodeFilter: v1.NodeFilter{Name: "a[1-"}}} {
		if _, err := new(nodeLister).nodeMap(t.Context(), c, nodeRequest("bob"), &q); !hasErrorKind(err, api.ErrInvalid) {
			t.Errorf("%+v: got %v, want an invalid request", q, err)
		}
	}
}

func TestNodeViews_PrivateNodes(t *testing.T) {
	c := newTroubledCore(t, "private_data = ['nodes']")
	if _, err := new(nodeLister).nodeMap(t.Context(), c, nodeRequest("alice"), &pages.NodeMapQuery{}); !hasErrorKind(err, api.ErrDenied) {
		t.Errorf("map: got %v, want a denial", err)
	}
	if _, err := new(nodeLister).list(t.Context(), c, nodeRequest("alice"), &v1.NodeSearch{}); !hasErrorKind(err, api.ErrDenied) {
		t.Errorf("list: got %v, want a denial", err)
	}
	for _, name := range []string{"a10", "missing"} {
		if _, err := describeNode(t.Context(), c, nodeRequest("alice"), &viewrpc.NodeQuery{Name: name}); !hasErrorKind(err, api.ErrDenied) {
			t.Errorf("%s: got %v, want a denial", name, err)
		}
	}
}

func TestDescribeNode_PrivateData(t *testing.T) {
	all := []string{"job", "job on GPU", "evidence", "history", "partitions"}
	tests := []struct {
		category, user string
		hidden         []string
	}{
		{"jobs", "root", nil},
		{"jobs", "alice", []string{"evidence"}},
		{"jobs", "bob", []string{"job", "job on GPU", "evidence"}},
		{"usage", "bob", []string{"job on GPU"}},
		{"events", "bob", []string{"history"}},
		{"partitions", "bob", []string{"partitions"}},
	}
	for _, tt := range tests {
		c := newTroubledCore(t, fmt.Sprintf("private_data = [%q]", tt.category))
		d, err := describeNode(t.Context(), c, nodeRequest(tt.user), &viewrpc.NodeQuery{Name: "a10"})
		if err != nil {
			t.Fatal(err)
		}
		encoded, _ := json.Marshal(d)
		isShown := map[string]bool{
			"job":        len(d.Jobs) == 1,
			"job on GPU": len(d.Devices[0].Reading.JobIDs) == 1,
			"evidence":   strings.Contains(string(encoded), "pid 7"),
			"history":    slices.ContainsFunc(d.History, func(c v1.NodeChange) bool { return c.Type == "health.raised" }),
			"partitions": strings.Contains(string(encoded), `"partitions":["debug"]`),
		}
		for _, part := range all {
			if want := !slices.Contains(tt.hidden, part); isShown[part] != want {
				t.Errorf("private %s, as %s: %s is shown: got %t, want %t", tt.category, tt.user, part, !want, want)
			}
		}
		if !d.Devices[0].Allocated || d.Devices[1].Condition != "hot" || len(d.Jobs)+d.HiddenJobCount != 1 {
			t.Errorf("private %s, as %s: want one job, gpu0 allocated and gpu1 hot; got %s", tt.category, tt.user, encoded)
		}
		if got := len(d.Actions) > 0; got != (tt.user == "root") {
			t.Errorf("as %s: got the actions %v", tt.user, d.Actions)
		}
	}
}

func BenchmarkListNodes(b *testing.B) {
	config := strings.Replace(nodeTestConfig, "a[9-10],b1", "n[00001-10000]", 1) + "[[partition]]\nname = 'all'\nnodes = 'n[00001-10000]'\n"
	for first := 1; first < 10_000; first += 40 {
		config += fmt.Sprintf("[[switch]]\nname = 'rack%d'\nnodes = 'n[%05d-%05d]'\n", first/40, first, first+39)
	}
	c := newNodeCore(b, config)
	for _, mode := range []string{"shared", "rebuilt"} {
		b.Run(mode, func(b *testing.B) {
			lister := &nodeLister{}
			for b.Loop() {
				if mode == "rebuilt" {
					lister = &nodeLister{}
				}
				list, err := lister.nodeMap(b.Context(), c, nodeRequest("bob"), &pages.NodeMapQuery{Sort: "-state", Limit: 32})
				if err != nil {
					b.Fatal(err)
				}
				encoded, _ := json.Marshal(list)
				b.ReportMetric(float64(len(encoded)), "bytes")
			}
		})
	}
}
