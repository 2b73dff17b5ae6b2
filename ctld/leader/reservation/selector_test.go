package reservation

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/conf/settings"
	"muster/gres"
	"muster/health"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/framework/statetest"
)

// cluster has the nodes n1 to n4 and 4 licenses "foo". Odd nodes have the feature a, and even ones b.
type cluster struct{ *statetest.Cluster }

func newCluster(t *testing.T) cluster {
	return cluster{statetest.NewCluster(t, 4, func(config *settings.Cluster) {
		config.Licenses = []partition.License{{Name: "foo", Total: 4}}
		for i := range config.Nodes {
			config.Nodes[i].Features = []string{"ab"[i%2 : i%2+1]}
		}
	})}
}

// draft returns a reservation for the next day that is not in the state.
func (c cluster) draft(flags string, nodes ...job.NodeID) *partition.Reservation {
	return &partition.Reservation{Name: "new", Start: c.Now(), End: c.Now() + day, Flags: strings.Fields(flags), Nodes: nodes}
}

func (c cluster) add(r *partition.Reservation) {
	r.Name = fmt.Sprint("r", c.Snapshot().Index())
	c.MustApply(&state.SetReservation{Create: true, Value: *r})
}

func (c cluster) drain(names ...string) {
	c.MustApply(&state.UpdateNodes{Names: names, State: "DRAIN", Reason: new("broken")})
}

func (c cluster) report(node string, f health.Finding) {
	c.MustApply(&state.HealthReport{Node: node, Report: health.Report{Seq: 1, Active: []health.Finding{f}}})
}

func (c cluster) loseGPU(node string) {
	c.report(node, health.Finding{Check: health.CheckGPULost, Severity: health.SeverityBroken, Device: "gpu0", GRES: "gpu", Indexes: []uint32{0}})
}

func (c cluster) selector(r *partition.Reservation) *Selector {
	return NewSelector(c.Snapshot(), c.Now(), r)
}

// holdings describes a reservation as in "n[1-2] [8 4] n1:gpu:2".
func holdings(r *partition.Reservation) string {
	text := r.NodeList
	if len(r.Cores) > 0 {
		text += fmt.Sprint(" ", r.Cores)
	}
	for _, g := range r.GRES {
		text += fmt.Sprintf(" n%d:%s:%d", g.Node, g.Name, g.Count)
	}
	return text
}

// A job runs on n1 for an hour, n2 is reserved, and n3 is under maintenance.
func TestPickNodes_FlagsDecideWhatIsShared(t *testing.T) {
	for _, tt := range []struct {
		flags string
		delay job.Time
		want  string // all nodes that it can get, best first
	}{
		{"", 0, "n4"},
		{"", 2 * hour, "n1 n4"},
		{"", 2 * day, "n1 n2 n3 n4"},
		{"IGNORE_JOBS", 0, "n4 n1"},
		{"OVERLAP", 0, "n4 n2 n3"},
		{"MAINT", 0, "n4 n2 n3"},
	} {
		c := newCluster(t)
		c.Run(job.Request{}, 1, 1)
		c.add(c.draft("", 2))
		c.add(c.draft("MAINT", 3))
		r := c.draft(tt.flags)
		r.Start += tt.delay
		r.End += tt.delay
		want := strings.Fields(tt.want)
		if got, more := c.selector(r).PickNodes(len(want)), c.selector(r).PickNodes(len(want)+1); !slices.Equal(got, want) || more != nil {
			t.Errorf("%+v: got %v, and %v with one more node", tt, got, more)
		}
	}
}

func TestPickNodes_Features(t *testing.T) {
	for _, tt := range []struct {
		features string
		count    int
		want     string
	}{
		{"b", 2, "n2 n4"},
		{"b", 3, ""},
		{"a|b", 3, "n1 n2 n4"},
		{"[a|b]", 2, "n2 n4"}, // all nodes must have the same one
		{"[a*1&b*2]", 3, "n1 n2 n4"},
		{"[a*1&b*2]", 2, ""},
		{"[a*2&b*1]", 3, ""},
		{"a&(", 1, ""},
	} {
		c := newCluster(t)
		c.drain("n3")
		r := c.draft("")
		r.Features = tt.features
		if got := c.selector(r).PickNodes(tt.count); strings.Join(got, " ") != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func TestPickNodes_ShrinkingKeepsNodesThatRunItsJobs(t *testing.T) {
	c := newCluster(t)
	r := c.draft("", 3, 4)
	c.Run(job.Request{Reservation: r.Name}, 1, 4)
	if got := c.selector(r).PickNodes(3); !slices.Equal(got, []string{"n4", "n3", "n1"}) {
		t.Errorf("got %v, want the busy node, its other node, and a new one", got)
	}
}

// Jobs leave 2 cores on n2 and n3. On n4, another reservation holds 1 core and 3 GPUs.
func TestAllocate(t *testing.T) {
	gpus := func(n uint64) gres.Spec { return gres.Spec{{Name: "gpu", Count: n}} }
	for _, tt := range []struct {
		name, flags string
		named       []job.NodeID
		demand      Demand
		want        string // "" if it does not fit
	}{
		{"cores on one node", "", nil, Demand{Cores: 8, Nodes: 1}, "n1 [8]"},
		{"all free cores", "", nil, Demand{Cores: 19}, "n[1-4] [8 2 2 7]"},
		{"too many cores", "", nil, Demand{Cores: 20}, ""},
		{"cores of jobs", "IGNORE_JOBS", nil, Demand{Cores: 31}, "n[1-4] [8 8 8 7]"},
		{"free cores first", "IGNORE_JOBS", nil, Demand{Cores: 19}, "n[1-4] [8 2 2 7]"},
		{"cores beyond the first nodes", "", nil, Demand{Cores: 15, Nodes: 2}, "n[1,4] [8 7]"},
		{"a core on each named node", "", []job.NodeID{1, 2}, Demand{Cores: 2}, "n[1-2] [1 1]"},
		{"fewer cores than nodes", "", []job.NodeID{1, 2}, Demand{Cores: 1}, ""},
		{"GPUs take all cores", "", nil, Demand{GRES: gpus(3)}, "n1 [8] n1:gpu:3"},
		{"GPUs on too few idle nodes", "", nil, Demand{GRES: gpus(5)}, ""},
		{"GPUs fill nodes", "", nil, Demand{GRES: gpus(5), Cores: 4}, "n[1-2] [2 2] n1:gpu:4 n2:gpu:1"},
		{"GPUs spread evenly", "", nil, Demand{GRES: gpus(4), Cores: 2, Nodes: 2}, "n[1-2] [1 1] n1:gpu:2 n2:gpu:2"},
		{"GPUs with unevenly free cores", "", []job.NodeID{1, 2}, Demand{GRES: gpus(2), Cores: 8}, "n[1-2] [6 2] n1:gpu:1 n2:gpu:1"},
		{"GPUs with too many cores", "", []job.NodeID{1, 2}, Demand{GRES: gpus(2), Cores: 11}, ""},
		{"GPUs per node take one core", "", nil, Demand{GRESPerNode: gpus(2), Nodes: 2}, "n[1-2] [1 1] n1:gpu:2 n2:gpu:2"},
		{"cores per node", "", nil, Demand{GRESPerNode: gpus(1), CoresPerNode: 3, Nodes: 2}, "n[1,4] [3 3] n1:gpu:1 n4:gpu:1"},
		{"reserved GPUs", "", []job.NodeID{4}, Demand{GRESPerNode: gpus(2)}, ""},
		{"reserved GPUs with OVERLAP", "OVERLAP", []job.NodeID{4}, Demand{GRESPerNode: gpus(2)}, "n4 [1] n4:gpu:2"},
	} {
		c := newCluster(t)
		c.Run(job.Request{}, 6, 2, 3)
		other := c.draft("", 4)
		other.Cores = []uint32{1}
		other.GRES = []partition.ReservedGRES{{Node: 4, Item: gpus(3)[0]}}
		c.add(other)

		r := c.draft(tt.flags)
		s := c.selector(r)
		var names []string
		for _, id := range tt.named {
			names = append(names, fmt.Sprint("n", id))
		}
		s.SetNodes(names)
		tt.demand.NodesNamed = len(names) > 0
		allocate := s.AllocateCores
		if len(tt.demand.GRES)+len(tt.demand.GRESPerNode) > 0 {
			allocate = s.AllocateGRES
		}
		if ok := allocate(&tt.demand); ok != (tt.want != "") || ok && holdings(r) != tt.want {
			t.Errorf("%s: got %v and %q, want %q", tt.name, ok, holdings(r), tt.want)
		}
	}
}

// Reservations that follow each other never hold their licenses at the same time.
func TestLicensesFit_PeakDemand(t *testing.T) {
	for _, tt := range []struct {
		secondStart job.Time
		wanted      uint32
		want        bool
	}{{2 * hour, 2, true}, {2 * hour, 3, false}, {2*hour - 1, 2, false}, {2*hour - 1, 1, true}} {
		c := newCluster(t)
		r := c.draft("")
		r.Licenses = []job.License{{Name: "foo", Count: tt.wanted}}
		c.add(&partition.Reservation{Start: r.Start + hour, End: r.Start + 2*hour, Licenses: []job.License{{Name: "foo", Count: 1}}})
		c.add(&partition.Reservation{Start: r.Start + tt.secondStart, End: r.Start + 3*hour, Licenses: []job.License{{Name: "foo", Count: 2}}})
		if got := c.selector(r).LicensesFit(); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

// The reservation holds n1 and n2.
func TestPickNodes_DegradedNodesLast(t *testing.T) {
	c := newCluster(t)
	c.loseGPU("n1")
	if got := strings.Join(c.selector(c.draft("")).PickNodes(4), " "); got != "n2 n3 n4 n1" {
		t.Errorf("got %s, want n1 last", got)
	}
}

func TestReplaceNodes(t *testing.T) {
	type draft = partition.Reservation
	drainFirst := func(c cluster, _ *draft) { c.drain("n1") }
	runOnFirst := func(c cluster, _ *draft) { c.Run(job.Request{}, 1, 1) }
	promise := func(c cluster, nodes ...job.NodeID) {
		p := state.PromisedStart{Job: c.Submit(job.Request{})[0], Task: job.NoTask, Start: c.Now() + hour}
		for _, id := range nodes {
			p.Nodes = append(p.Nodes, state.PromisedShare{Node: id})
		}
		c.MustApply(&state.UpdatePromises{Set: []state.PromisedStart{p}})
	}
	for _, tt := range []struct {
		name, flags string
		prepare     func(cluster, *draft)
		want        string // "" if it does not change
	}{
		{"drained", "", drainFirst, "n[2-3]"},
		{"lost a GPU", "", func(c cluster, _ *draft) {
			c.loseGPU("n1")
			c.loseGPU("n3")
		}, "n[2,4]"},
		{"lost a GPU that is reserved", "REPLACE_DOWN", func(c cluster, r *draft) {
			r.Cores = []uint32{1, 1}
			r.GRES = []partition.ReservedGRES{{Node: 1, Item: gres.Item{Name: "gpu", Count: 3}}, {Node: 2, Item: gres.Item{Name: "gpu", Count: 4}}}
			c.loseGPU("n1")
			c.loseGPU("n2")
		}, "n[1,3] [1 1] n1:gpu:3 n3:gpu:4"},
		{"transient condition", "", func(c cluster, _ *draft) {
			c.report("n1", health.Finding{Check: health.CheckMountHang, Severity: health.SeverityDegraded, Device: "/home"})
		}, ""},
		{"static", "STATIC", drainFirst, ""},
		{"named", "SPEC_NODES", drainFirst, ""},
		{"maintenance", "MAINT", drainFirst, ""},
		{"busy", "", runOnFirst, ""},
		{"busy with REPLACE", "REPLACE", runOnFirst, "n[2-3]"},
		{"too few spares", "", func(c cluster, _ *draft) { c.drain("n1", "n2", "n3") }, "n[2,4]"},
		{"spares in use", "", func(c cluster, _ *draft) {
			c.drain("n1")
			c.Run(job.Request{}, 1, 3)
			c.add(c.draft("MAINT", 4))
		}, ""},
		{"promised nodes last", "", func(c cluster, _ *draft) {
			c.drain("n1")
			promise(c, 3)
		}, "n[2,4]"},
		{"promised nodes only for drained ones", "REPLACE", func(c cluster, _ *draft) {
			c.drain("n2")
			c.Run(job.Request{}, 1, 1)
			promise(c, 3, 4)
		}, "n[1,3]"},
		{"busy with only promised spares", "REPLACE", func(c cluster, _ *draft) {
			c.Run(job.Request{}, 1, 1)
			promise(c, 3, 4)
		}, ""},
		{"same feature", "", func(c cluster, r *draft) {
			r.Features = "[a*1&b*1]"
			c.drain("n2")
		}, "n[1,4]"},
		{"only the second has a spare", "", func(c cluster, r *draft) {
			r.Features = "[a*1&b*1]"
			c.drain("n1", "n2", "n3")
		}, "n[1,4]"},
		{"cores and GPUs move along", "REPLACE_DOWN", func(c cluster, r *draft) {
			r.Cores = []uint32{5, 2}
			r.GRES = []partition.ReservedGRES{{Node: 1, Item: gres.Item{Name: "gpu", Count: 3}}}
			c.drain("n1")
		}, "n[2-3] [2 5] n3:gpu:3"},
	} {
		c := newCluster(t)
		r := c.draft(tt.flags, 1, 2)
		tt.prepare(c, r)
		before := fmt.Sprint(r)
		got := ""
		if next, ok := ReplaceNodes(c.Snapshot(), c.Now(), r); ok {
			got = holdings(next)
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
		if fmt.Sprint(r) != before {
			t.Errorf("%s: the original changed from %s to %v", tt.name, before, r)
		}
	}
}

func TestSyncNodes(t *testing.T) {
	c := newCluster(t)
	for _, tt := range []struct {
		r         *partition.Reservation
		partition string
		changes   bool
	}{
		{c.draft(AllNodes, 1), "", true},
		{c.draft(PartNodes, 1), "main", true},
		{c.draft(PartNodes, 1), "deleted", false},
		{c.draft(AllNodes, 4, 3, 2, 1), "", false},
		{c.draft(SpecNodes, 1), "main", false},
	} {
		tt.r.Partition = tt.partition
		if next, ok := SyncNodes(c.Snapshot(), tt.r); ok != tt.changes || ok && next.NodeList != "n[1-4]" {
			t.Errorf("%v with nodes %v in %q: got %+v", tt.r.Flags, tt.r.Nodes, tt.partition, next)
		}
	}
}

func TestHasJobs(t *testing.T) {
	c := newCluster(t)
	c.Submit(job.Request{Reservation: "first,second"})
	c.Run(job.Request{Reservation: "used"}, 1, 1)
	for name, want := range map[string][2]bool{"second": {true, false}, "used": {true, true}, "sec": {}} {
		jobs := c.Snapshot().Jobs()
		isRunning := slices.ContainsFunc(slices.Collect(jobs), func(j *job.Job) bool { return IsRunningIn(j, name) })
		if got := [2]bool{HasJobs(jobs, name), isRunning}; got != want {
			t.Errorf("%s: HasJobs and IsRunningIn are %v, want %v", name, got, want)
		}
	}
}
