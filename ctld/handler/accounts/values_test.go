package accounts

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/accounting"
	"muster/api"
	"muster/slurm/dumpfile"
)

func mustLoad(t *testing.T, registry *accounting.Registry, text string) *accounting.Registry {
	t.Helper()
	_, next, err := loadOffline(registry, text)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

func TestLoad_ChangesTheNamedFieldsOfAnExistingQOS(t *testing.T) {
	registry := mustLoad(t, accounting.NewRegistry(), "QOS - 'normal':MaxWallDurationPerJob=10080:Priority=10\nCluster - 'c'")
	registry = mustLoad(t, registry, "QOS - 'normal':GrpJobs=0\nCluster - 'c'")
	want := accounting.QOS{Name: "normal", Description: "Normal QOS default", Priority: 10,
		Limits: accounting.Limits{MaxWall: accounting.AtMost(10080), GrpJobs: accounting.AtMost(0)}}
	if diff := cmp.Diff(&want, registry.LookupQOS("normal")); diff != "" {
		t.Error(diff)
	}
}

func TestReadDump_ListsWhatItLeavesOut(t *testing.T) {
	registry, omitted, err := ReadDump("QOS - 'q':GrpTRES=cpu=1,bb/x=2,node=3:Flags=NoDecay,Odd,NoReserve:Priority=4\nCluster - 'c'")
	if err != nil {
		t.Fatal(err)
	}
	if q := registry.LookupQOS("q"); len(omitted) != 2 || len(q.Limits.GrpTRES) != 2 || q.Flags != accounting.NoDecay|accounting.NoReserve || q.Priority != 4 {
		t.Errorf("got %+v, omitted %q", q, omitted)
	}
}

// For every limit, modify keeps 0, removes the limit for -1, and leaves all other limits alone.
func TestModify_TellsZeroFromUnset(t *testing.T) {
	shared := "GrpJobs GrpJobsAccrue GrpSubmitJobs GrpWall MaxWallDurationPerJob MinPrioThresh GrpTRES GrpTRESMins GrpTRESRunMins MaxTRESMinsPerJob MaxTRESPerJob MaxTRESPerNode "
	for entity, names := range map[string]string{
		"account": shared + "MaxJobs MaxJobsAccrue MaxSubmitJobs Priority",
		"qos": shared + "MaxJobsAccruePA MaxJobsAccruePU MaxJobsPA MaxJobsPU MaxSubmitJobsPA MaxSubmitJobsPU MaxTRESPerAccount MaxTRESPerUser " +
			"MaxTRESRunMinsPerAccount MaxTRESRunMinsPerUser MinTRESPerJob LimitFactor UsageFactor UsageThreshold PreemptExemptTime",
	} {
		value := func(name, n string) string {
			if strings.Contains(name, "TRES") {
				return "cpu=" + n
			}
			return n
		}
		options := func(registry *accounting.Registry) []dumpfile.Option {
			if entity == "qos" {
				return dumpfile.QOSOptions(registry.LookupQOS("x"))
			}
			return dumpfile.AssociationOptions(registry.Assoc("x", "", ""))
		}
		all := ""
		for _, name := range strings.Fields(names) {
			all += ":" + name + "=" + value(name, "5")
		}
		text := map[string]string{"qos": "QOS - 'x'" + all + "\nCluster - 'c'", "account": "Cluster - 'c'\nAccount - 'x'" + all}[entity]
		registry := mustLoad(t, accounting.NewRegistry(), text)
		for _, name := range strings.Fields(names) {
			for _, n := range []string{"0", "-1"} {
				req := &api.AccountingChange{Verb: "modify", Entity: entity, Names: []string{"x"}, Set: []api.Pair{{Name: strings.ToLower(name), Value: value(name, n)}}}
				tx := &transaction{registry: registry, cluster: "c", req: req, isOperator: true}
				if err := tx.build(); err != nil {
					t.Fatalf("%s %s=%s: %v", entity, name, n, err)
				}
				next, err := registry.With(tx.changes)
				if err != nil {
					t.Fatal(err)
				}
				isNamed := func(o dumpfile.Option) bool { return o.Name == name }
				got := options(next)
				at := slices.IndexFunc(got, isNamed)
				if isZero := at >= 0 && strings.Trim(strings.TrimPrefix(got[at].Value, "cpu="), "0.") == ""; n == "0" && !isZero || n == "-1" && at >= 0 {
					t.Errorf("%s %s=%s gives %v", entity, name, n, got)
				}
				if !slices.Equal(slices.DeleteFunc(got, isNamed), slices.DeleteFunc(options(registry), isNamed)) {
					t.Errorf("%s %s=%s changes other fields", entity, name, n)
				}
			}
		}
	}
}

func TestResources(t *testing.T) {
	registry := accounting.NewRegistry()
	pairs := func(text string) (list []api.Pair) {
		for _, word := range strings.Fields(text) {
			name, value, _ := strings.Cut(word, "=")
			list = append(list, api.Pair{Name: name, Value: value})
		}
		return list
	}
	for _, step := range []struct {
		verb, where, set string
		refused          bool
		total, deficit   uint32
	}{
		{verb: "add", set: "count=100 server=s"},
		{verb: "add", set: "server=s cluster=c allowed=50", total: 50},
		{verb: "modify", set: "count=200", total: 100},
		{verb: "modify", set: "lastconsumed=130", total: 100, deficit: 20}, // 100 belong to others, and jobs hold 10
		{verb: "modify", set: "allowed=10", refused: true, total: 100, deficit: 20},
		{verb: "modify", where: "cluster=c", set: "allowed=101", refused: true, total: 100, deficit: 20},
		{verb: "modify", where: "server=s", set: "flags=absolute", total: 50},
		{verb: "delete", where: "cluster=c"},
	} {
		req := &api.AccountingChange{Verb: step.verb, Entity: "resource", Names: []string{"r"}, Where: pairs(step.where), Set: pairs(step.set)}
		tx := &transaction{registry: registry, cluster: "c", req: req, licenseUse: func(string) uint32 { return 10 }}
		err := tx.build()
		if err == nil {
			registry, err = registry.With(tx.changes)
		}
		if r := registry.Resource("r@s"); (err != nil) != step.refused || r.Total() != step.total || r.Deficit != step.deficit {
			t.Fatalf("%+v: got %+v, %v", step, r, err)
		}
	}
}
