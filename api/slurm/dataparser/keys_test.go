package dataparser

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/api/slurm/format"
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// The files in testdata/keys list the key paths and value types in Slurm 26.05's documents, one
// per line. Our documents must match them.
func TestKeysMatchSlurm(t *testing.T) {
	jobs := fullJobs()
	node := fullNode()
	part := fullPartition()
	for name, fill := range map[string]func(*Writer){
		"jobs":       func(w *Writer) { WriteJobList(w, jobs) },
		"accounting": func(w *Writer) { WriteAccounting(w, jobs) },
		"steps":      func(w *Writer) { WriteSteps(w, jobs, func(*job.Step) bool { return true }) },
		"nodes":      func(w *Writer) { WriteNodes(w, &api.NodeList{Nodes: []api.NodeRecord{node}}) },
		"partitions": func(w *Writer) { WritePartitions(w, 1000, &api.PartitionList{Partitions: []api.PartitionRecord{part}}) },
		"reservations": func(w *Writer) {
			WriteReservations(w, &api.ReservationList{Reservations: []api.ReservationRecord{{Name: "r", Flags: []string{"SPEC_NODES"}}}})
		},
		"pings": func(w *Writer) { WritePing(w, &api.PingReply{Controllers: []api.ControllerRecord{{Name: "c1"}}}, 5) },
		"sinfo": func(w *Writer) {
			WriteNodeGroups(w, []*format.NodeGroup{{Part: &part, Nodes: []*api.NodeRecord{&node}}})
		},
		"config": func(w *Writer) { WriteConfig(w, fullConfig()) },
		"statistics": func(w *Writer) {
			WriteStats(w, &api.StatsReply{Calls: []api.StatsCall{{Method: "job.list", Count: 2, Sum: 5}}, Users: []api.StatsUser{{User: "bob"}}})
		},
		"accounts":     func(w *Writer) { fullTables().Write(w, "account") },
		"associations": func(w *Writer) { fullTables().Write(w, "association") },
		"clusters":     func(w *Writer) { fullTables().Write(w, "cluster") },
		"qos":          func(w *Writer) { fullTables().Write(w, "qos") },
		"tres":         func(w *Writer) { fullTables().Write(w, "tre") },
		"users":        func(w *Writer) { fullTables().Write(w, "user") },
		"wckeys":       func(w *Writer) { fullTables().Write(w, "wckey") },
		"shares": func(w *Writer) {
			WriteShares(w, newTable("account physics", "user alice", "tresseconds cpu=60", "tresrunseconds cpu=9", "grptresmins cpu=5", "normshares 0.5"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			var d map[string]any
			if err := json.Unmarshal([]byte(document(t, false, fill)), &d); err != nil {
				t.Fatal(err)
			}
			compareKeys(t, name, d, false)
			compareKeys(t, "meta", d, true)
		})
	}
}

// compareKeys compares the key paths of document d with testdata/keys/NAME.txt. shared selects the
// keys common to all documents instead of the specific ones.
func compareKeys(t *testing.T, name string, d map[string]any, shared bool) {
	t.Helper()
	got := map[string]string{}
	for _, k := range slices.Sorted(maps.Keys(d)) {
		if common := k == "meta" || k == "errors" || k == "warnings"; common == shared {
			collectTypes(got, k, d[k])
		}
	}
	text, err := os.ReadFile(filepath.Join("testdata", "keys", name+".txt"))
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{}
	for line := range strings.Lines(string(text)) {
		path, kinds, _ := strings.Cut(strings.TrimSpace(line), " ")
		want[path] = kinds
	}
	for path, kinds := range want {
		switch kind, ok := got[path]; {
		case !ok && !strings.HasPrefix(path, "warnings[]"):
			t.Errorf("%s: %s is missing", name, path)
		case ok && !slices.Contains(strings.Split(kinds, "|"), kind):
			t.Errorf("%s: %s is a %s, want a %s", name, path, kind, kinds)
		}
	}
	for path := range got {
		if _, ok := want[path]; !ok && !strings.HasSuffix(path, "[]") {
			t.Errorf("%s: Slurm has no key %s", name, path)
		}
	}
}

// collectTypes records the type of every value under its key path.
func collectTypes(into map[string]string, path string, value any) {
	kind := fmt.Sprintf("%T", value)
	switch v := value.(type) {
	case map[string]any:
		kind = "map"
		for k, x := range v {
			collectTypes(into, path+"."+k, x)
		}
	case []any:
		kind = "list"
		for _, x := range v {
			collectTypes(into, path+"[]", x)
		}
	case nil:
		kind = "null"
	case string:
		kind = "text"
	case float64:
		kind = "number"
	}
	into[path] = kind
}

// fullJobs returns a list whose first job is running, has a step, and has all optional parts set.
func fullJobs() *api.JobList {
	list := testJobs()
	r := &list.Jobs[0]
	share := job.Share{Node: 1, Name: "n1", CPUs: 2, MemoryMB: 200, Cores: bitset.Of(1), GRES: []job.GRESShare{{Name: "gpu", Count: 1}}}
	r.Alloc = &job.Allocation{CPUs: 2, Nodes: []job.Share{share}}
	r.Used = r.Requested
	r.Deps = "afterok:3(unfulfilled)"
	r.Steps = []job.Step{{ID: 0, Name: "step", State: job.Running, Start: r.Times.Start, Nodes: []job.NodeID{1}, Tasks: 2, CPUs: 2}}
	return list
}

// newTable returns a one-row table from "column value" pairs.
func newTable(pairs ...string) *api.Table {
	t := &api.Table{Rows: make([]api.TableRow, 1)}
	for _, p := range pairs {
		name, value, _ := strings.Cut(p, " ")
		t.Fields = append(t.Fields, name)
		t.Rows[0].Values = append(t.Rows[0].Values, value)
	}
	return t
}

// fullTables returns tables that give every list in the output an element.
func fullTables() *AccountingTables {
	var amounts []string
	for name := range strings.FieldsSeq("grptres grptresmins grptresrunmins maxtres maxtresmins maxtrespernode maxtrespu maxtrespa maxtresrunminspa maxtresrunminspu mintres tres") {
		amounts = append(amounts, name+" cpu=4,gres/gpu=1")
	}
	return &AccountingTables{
		Accounts: newTable("account physics", "coord bob"), Users: newTable("user alice", "adminlevel None", "coord physics"), WCKeys: newTable("wckey w"),
		Assocs:   newTable(append(amounts, "account physics", "user alice", "qos normal,high", "maxwall 1-00:00:00")...),
		Clusters: newTable(append(amounts, "cluster c")...), TRES: newTable("type cpu", "id 1"),
		QOS: newTable(append(amounts, "name normal", "flags DenyOnLimit", "preempt low", "preemptmode cluster", "usagefactor 1.000000")...),
	}
}

func fullNode() api.NodeRecord {
	return api.NodeRecord{Name: "n1", Base: api.NodeIdle, Features: []string{"fast"}, Partitions: []string{"debug"},
		Shape: partition.Hardware{CPUs: 8, MemoryMB: 4000}, GRES: []gres.Item{{Name: "gpu", Count: 4}}}
}

func fullPartition() api.PartitionRecord {
	return api.PartitionRecord{Name: "debug", State: "UP", MaxTime: job.Unlimited, Default: true}
}

// fullConfig returns a configuration in which every list has an element.
func fullConfig() *api.ConfigReply {
	c := &api.ConfigReply{Pairs: []api.ConfigPair{{Key: "SlurmctldHost[0]", Value: "c1(10.0.0.1)"}}}
	for key := range strings.FieldsSeq(configKeys) {
		if name, list := strings.CutSuffix(key, "*"); list && name != "controllers" {
			c.Pairs = append(c.Pairs, api.ConfigPair{Key: name, Value: "a,b"})
		}
	}
	return c
}
