package importdiff

import (
	"fmt"
	"log/slog"
	"maps"
	"os/user"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/conf"
	"muster/ctld/handler/query"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/slurm"
	"muster/slurm/format"
	"muster/slurm/migrate"
	"muster/state"
	"muster/test/framework/handlertest"
)

// idleCore is a controller to which no node has connected.
type idleCore struct{ *handlertest.Core }

func (idleCore) Live(string) (api.NodeLive, bool) { return api.NodeLive{}, false }
func (idleCore) Counters() service.Counters       { return service.Counters{} }
func (idleCore) LogLevel() slog.Level             { return slog.LevelInfo }

// importAndShow imports a slurm.conf, applies the result to a new controller, and returns
// scontrol's output, along with the import's notes.
func importAndShow(t *testing.T, path string) (output, []migrate.Note) {
	t.Helper()
	result, err := migrate.FromSlurm(path, "UTC")
	if err != nil {
		t.Fatal(err)
	}
	file, err := conf.Parse("imported", result.File)
	if err != nil {
		t.Fatal(err)
	}
	core := idleCore{handlertest.NewUnconfigured(query.Methods())}
	core.MustApply(t, &state.Configure{Cluster: file.Cluster})
	call := func(method api.AnyMethod, request, reply wire.Message) {
		if err := core.CallOn(t, core, 0, method, request, reply); err != nil {
			t.Fatal(err)
		}
	}
	var config api.ConfigReply
	var nodes api.NodeList
	var partitions api.PartitionList
	call(api.MethodConfig, &api.NameQuery{}, &config)
	call(api.MethodNodes, &api.NodeQuery{}, &nodes)
	call(api.MethodPartitions, &api.PartitionQuery{}, &partitions)

	times, err := slurm.NewTimeFormat("", time.Unix(0, 0).UTC())
	if err != nil {
		t.Fatal(err)
	}
	x := &format.Context{Now: core.Now(), Times: times, Unit: slurm.AutoExact}
	shown := output{Config: string(format.AppendConfig(nil, x, &config))}
	// SlurmUser shows the user of the running process, and Slurm was recorded as root.
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	shown.Config = strings.ReplaceAll(shown.Config, me.Username+"("+me.Uid+")", "root(0)")
	for i := range nodes.Nodes {
		shown.Nodes += string(format.AppendNode(nil, x, &nodes.Nodes[i], true, false))
	}
	for i := range partitions.Partitions {
		shown.Partitions += string(format.AppendPartition(nil, x, &partitions.Partitions[i], true))
	}
	return shown, result.Notes
}

// record holds the fields of a node, a partition or the configuration.
type record map[string]string

var fieldRE = regexp.MustCompile(`(?:^| )([A-Z][A-Za-z_]*)=`)

// records returns the records of an output by their kind and name, such as "node n1".
func (o output) records() map[string]record {
	config := record{}
	for line := range strings.Lines(o.Config) {
		if key, value, isSetting := strings.Cut(line, " = "); isSetting {
			config[strings.TrimSpace(key)] = strings.TrimSpace(value)
		}
	}
	all := map[string]record{"config": config}
	for line := range strings.Lines(o.Nodes + o.Partitions) {
		r := record{}
		values := fieldRE.Split(line, -1)
		for i, match := range fieldRE.FindAllStringSubmatch(line, -1) {
			r[match[1]] = strings.TrimSpace(values[i+1])
		}
		switch {
		case r["NodeName"] != "":
			all["node "+r["NodeName"]] = r
		case r["PartitionName"] != "":
			all["partition "+r["PartitionName"]] = r
		}
	}
	return all
}

// difference is a field that Slurm and Muster show differently.
type difference struct {
	field         string // kind of record and field name, such as node.Weight
	slurm, muster string // "" if the field is absent
	slurmRecord   record
	slurmConfig   record
	notes         []migrate.Note
}

func TestImportMatchesSlurm(t *testing.T) {
	recorded := readRecording(t)
	known := knownDifferences()
	isUsed := make([]bool, len(known))
	for seed := range siteCount {
		s := generateSite(seed)
		if len(recorded) != siteCount || recorded[seed].Digest != s.digest() {
			t.Fatalf("seed %d: the generator has changed; record Slurm's output again as doc.go explains", seed)
		}
		shown, notes := importAndShow(t, s.write(t))
		want := recorded[seed].records()
		got := shown.records()
		var failures []string
		if !slices.Equal(slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(got))) {
			t.Fatalf("seed %d: Slurm has %v, Muster has %v", seed, slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(got)))
		}
		for name, slurmRecord := range want {
			kind, _, _ := strings.Cut(name, " ")
			fields := maps.Clone(slurmRecord)
			maps.Copy(fields, got[name])
			for field := range fields {
				d := &difference{
					field: kind + "." + field, slurm: slurmRecord[field], muster: got[name][field],
					slurmRecord: slurmRecord, slurmConfig: want["config"], notes: notes,
				}
				if normalize(d.field, d.slurm) == normalize(d.field, d.muster) {
					continue
				}
				if at := slices.IndexFunc(known, func(k knownDifference) bool { return k.covers(d) }); at >= 0 {
					isUsed[at] = true
					continue
				}
				failures = append(failures, fmt.Sprintf("%s: %s is %q in Slurm and %q in Muster", name, field, d.slurm, d.muster))
			}
		}
		if len(failures) > 0 {
			slices.Sort(failures)
			t.Errorf("seed %d:\n%s\n%s", seed, strings.Join(failures, "\n"), s.files)
		}
	}
	for i, k := range known {
		if !isUsed[i] {
			t.Errorf("the known difference in %v no longer occurs; remove it", k.fields)
		}
	}
}
