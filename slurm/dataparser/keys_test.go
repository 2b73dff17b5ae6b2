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

	"muster/accounting"
	"muster/api"
	"muster/gres"
	"muster/internal/bitset"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/slurm/format"
)

// The files in testdata/keys list the key paths and value types in Slurm 26.05's documents, one
// per line. Our documents must match them.
func TestKeysMatchSlurm(t *testing.T) {
	jobs := fullJobs()
	node := fullNode()
	part := fullPartition()
	for name, fill := range map[string]func(*Writer){
		"jobs":       func(w *Writer) { WriteJobList(w, jobs) },
		"accounting": func(w *Writer) { writeAccounting(w, jobs) },
		"steps": func(w *Writer) {
			WriteSteps(w, func(onChunk func([]byte) error) error { return onChunk(wire.Encode(nil, jobs)) }, func(*job.Step) bool { return true })
		},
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
		"accounts":     func(w *Writer) { WriteRecords(w, fullAccounting(), api.ListAccounts) },
		"associations": func(w *Writer) { WriteRecords(w, fullAccounting(), api.ListAssociations) },
		"clusters":     func(w *Writer) { WriteRecords(w, fullAccounting(), api.ListClusters) },
		"qos":          func(w *Writer) { WriteRecords(w, fullAccounting(), api.ListQOS) },
		"tres":         func(w *Writer) { WriteRecords(w, fullAccounting(), api.ListTRES) },
		"users":        func(w *Writer) { WriteRecords(w, fullAccounting(), api.ListUsers) },
		"wckeys":       func(w *Writer) { WriteRecords(w, fullAccounting(), api.ListWCKeys) },
		"shares": func(w *Writer) {
			WriteShares(w, fullAccounting())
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

// fullAccounting returns records that give every list in the output an element.
func fullAccounting() *api.AccountingList {
	tres := accounting.TRESList{{Name: "cpu", Count: 4}, {Name: "gres/gpu", Count: 1}}
	limits := accounting.Limits{
		GrpTRES: tres, GrpTRESMins: tres, GrpTRESRunMins: tres, MaxTRES: tres, MaxTRESMins: tres, MaxTRESPerNode: tres, MaxWall: accounting.AtMost(1440),
	}
	member := accounting.MemberLimits{TRES: tres, TRESRunMins: tres}
	return &api.AccountingList{
		Accounts:     []api.AccountRecord{{Account: accounting.Account{Name: "physics", Coordinators: []string{"bob"}}}},
		Users:        []api.UserRecord{{User: accounting.User{Name: "alice"}, Coordinates: []string{"physics"}}},
		Associations: []api.AssociationRecord{{Association: accounting.Association{Account: "physics", User: "alice", QOS: []string{"normal", "high"}, Limits: limits}}},
		QOS: []api.QOSRecord{{QOS: accounting.QOS{
			Name: "normal", Flags: accounting.DenyOnLimit, Preempt: []string{"low"}, Limits: limits, PerUser: member, PerAccount: member, MinTRES: tres,
		}}},
		Clusters: []api.ClusterRecord{{TRES: tres}}, TRES: []string{"cpu"}, WCKeys: []api.WCKeyRecord{{Name: "w"}},
		Shares: []api.ShareRecord{{Account: "physics", User: "alice", UsedSeconds: tres, RunSeconds: tres, GrpTRESMins: tres, NormShares: api.NewRatio(0.5)}},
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
	c := &api.ConfigReply{Pairs: []api.ConfigPair{{Key: "SlurmctldHost[0]", Parameter: "SlurmctldHost", Items: []string{"c1", "10.0.0.1"}}}}
	for key := range strings.FieldsSeq(configKeys) {
		if name, list := strings.CutSuffix(key, "*"); list && name != "controllers" {
			c.Pairs = append(c.Pairs, api.ConfigPair{Key: name, Items: []string{"a", "b"}})
		}
	}
	return c
}
