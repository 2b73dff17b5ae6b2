package conf

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/accounting"
	"muster/conf/settings"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
)

// server has 1900 MB for each CPU beside the recommended reserve.
const server = "[[node]]\nnames = 'n1'\ncpus = 64\nmemory = 128000\ngres = ['gpu:4']\n"

func parseUnder(t *testing.T, text string, defaults settings.Defaults) *File {
	t.Helper()
	file, err := ParseUnder("cluster.toml", []byte(text), defaults)
	if err != nil {
		t.Fatalf("with the defaults %s: %v\n%s", defaults, err, text)
	}
	return file
}

func describeChanges(before, after *File) (lines []string) {
	for _, c := range Diff(before, after) {
		lines = append(lines, c.String())
	}
	return lines
}

func TestDiff_ListsWhatTheChoiceOfDefaultsChanges(t *testing.T) {
	want := []string{
		"~ defaults: slurm -> recommended",
		"~ partition main: tres_billing_weights: (none) -> [cpu=1 mem=0.125G gres/gpu=16]",
		"~ policy: order: slurm -> balanced",
		"~ policy: enforce_defined: false -> true",
		"~ policy: send_user_signal: false -> true",
		"~ policy: def_share_per_gpu: false -> true",
		"~ policy: gpu_node_reserves: false -> true",
		"~ policy: mem_spec_percent: 0 -> 5",
		"~ policy: propagate_except: (none) -> [MEMLOCK]",
		"~ policy: def_mem_per_cpu: 0 -> 1900",
		"~ gres: one_node: false -> true",
		"~ priority: qos: 0 -> 100000",
		"~ priority: association: 0 -> 10000",
		"~ priority: take_turns: false -> true",
		"~ priority: billing: SUM -> MAX_TRES",
	}
	for _, text := range []string{server, server + "[[partition]]\nname = 'main'\n"} {
		before := parseUnder(t, text, settings.SlurmDefaults)
		if got := describeChanges(before, parseUnder(t, "defaults = 'recommended'\n"+text, settings.SlurmDefaults)); !slices.Equal(got, want) {
			t.Errorf("the changes are:\n%s", strings.Join(got, "\n"))
		}
		if got := describeChanges(before, parse(t, "defaults = 'slurm'\n"+text)); got != nil {
			t.Errorf("stating the recorded choice changes %q", got)
		}
	}
}

func TestParse_RecordsTheChoiceOfDefaults(t *testing.T) {
	const slurm, recommended = settings.SlurmDefaults, settings.RecommendedDefaults
	for _, tc := range []struct {
		key            string
		recorded, want settings.Defaults
	}{
		{"", slurm, slurm}, {"", recommended, recommended},
		{"defaults = 'keep'\n", slurm, slurm}, {"defaults = 'keep'\n", recommended, recommended},
		{"defaults = 'Slurm'\n", recommended, slurm}, {"defaults = 'recommended'\n", slurm, recommended},
	} {
		file := parseUnder(t, tc.key+server, tc.recorded)
		if file.Cluster.Defaults != tc.want || file.Cluster.Policy.Priority.TakeTurns != (tc.want == recommended) {
			t.Errorf("%q in a cluster with %s has the defaults %s, want %s", tc.key, tc.recorded, file.Cluster.Defaults, tc.want)
		}
		if isNew := file.Need.Version == 2; isNew != (tc.key != "") {
			t.Errorf("%q needs %+v", tc.key, file.Need)
		}
	}
	if _, err := Parse("c", []byte("defaults = 'slrum'")); err == nil || !strings.Contains(err.Error(), "did you mean slurm?") {
		t.Errorf("a misspelled choice: %v", err)
	}
}

func TestParse_RecommendedValuesYieldToStatedKeys(t *testing.T) {
	const turns, order, memory = "priority: take_turns", "policy: order", "policy: def_mem_per_cpu"
	const qos, association = "priority: qos", "priority: association"
	assumedKeys := func(keys string) (list []string) {
		parseUnder(t, server+keys, settings.SlurmDefaults)
		for _, line := range parse(t, server+keys).Assumed() {
			list = append(list, strings.Split(line, " = ")[0])
		}
		return list
	}
	for keys, want := range map[string][]string{
		"[priority]\nfair_share = 1000":                                       {qos, association, turns},
		"[priority]\nfair_share_rule = 'classic'":                             {turns},
		"[priority]\nfair_share_rule = 'fair_tree'\nfair_share = 0\nage = 10": {qos, association},
		"[policy]\nenforce = []":                                              {"policy: enforce_defined"},
		"[policy]\nenforce = ['safe']":                                        nil,
		"[priority]\nmultifactor = false":                                     {order, qos, association, turns},
		"[policy]\norder = 'slurm'":                                           {order, turns},
		"[policy]\norder = 'balanced'\n[priority]\nshortness = 5":             {order},
		"[policy]\ndef_mem_per_node = 100":                                    {memory},
		"[policy]\ntrack_memory = false":                                      {"policy: mem_spec_percent", memory},
		"[policy]\npropagate_except = []":                                     {"policy: propagate_except"},
	} {
		kept := assumedKeys(keys)
		got := slices.DeleteFunc(assumedKeys(""), func(key string) bool { return slices.Contains(kept, key) })
		if !slices.Equal(got, want) {
			t.Errorf("%q withdraws the recommended %q, want %q", keys, got, want)
		}
	}

	policy := func(keys string) partition.Policy { return parse(t, server+keys).Cluster.Policy }
	if p := policy("[priority]\nmultifactor = false"); p.Order != partition.OrderSlurm || p.Priority.TakeTurns {
		t.Errorf("multifactor = false does not order by submit time: %+v", p)
	}
	if p := policy("[priority]\nmultifactor = false\nshortness = 5"); p.Order != partition.OrderBalanced {
		t.Errorf("shortness has the order %s", p.Order)
	}
	if p := policy("[policy]\norder = 'slurm'\n[priority]\ntake_turns = true"); !p.Priority.TakeTurns {
		t.Error("a stated take_turns has yielded")
	}
	if p := policy("[policy]\npropagate_except = []\ndef_mem_per_cpu = 0"); p.Tasks.PropagateExcept != nil || p.DefMemory != (job.Memory{}) || p.DefMemoryCeiling != 0 {
		t.Errorf("stated empty values were replaced: %+v", p)
	}
	if p := policy("[policy]\ntrack_memory = false"); p.DefMemory != (job.Memory{}) || p.MemSpecPercent != 0 {
		t.Errorf("untracked memory is limited: %+v", p)
	}
}

func TestParse_RecommendedReserveLeavesRoomForStatedMemory(t *testing.T) {
	for keys, want := range map[string]uint64{
		"":                                                       6400,
		"mem_spec = 0":                                           0,
		"mem_spec = 10000":                                       10000,
		"[policy]\ndef_mem_per_cpu = 1000":                       6400,
		"[policy]\ndef_mem_per_cpu = 2000":                       0,
		"[policy]\ndef_mem_per_cpu = 1990":                       640,
		"[policy]\ndef_mem_per_cpu = 4000":                       6400, // it never had memory for all CPUs
		"[policy]\nmax_mem_per_cpu = 2000":                       0,
		"[policy]\ndef_mem_per_node = 127000":                    1000,
		"[policy]\nmax_mem_per_node = 128000":                    0,
		"[policy]\ndef_mem_per_gpu = 32000":                      0,
		"[[partition]]\nname = 'p'\ndef_mem_per_cpu = 2000":      0,
		"[policy]\ndef_mem_per_cpu = 2000\nmem_spec_percent = 5": 6400,
	} {
		parseUnder(t, server+keys, settings.SlurmDefaults)
		c := parse(t, server+keys).Cluster
		n, err := c.Nodes[0].Define(c.Nodes[0].AsSpec(), nil, &c.Policy)
		if err != nil || n.Declared.MemSpecMB != want {
			t.Errorf("with %q, the system keeps %d MB, want %d; error: %v", keys, n.Declared.MemSpecMB, want, err)
		}
	}
}

func TestParse_RecommendedMemoryFitsTheDeclaredNodes(t *testing.T) {
	for nodes, want := range map[string]uint64{
		"name = 'no-nodes'":                 1000,
		"[[node]]\nnames = 'detected'":      1000,
		server:                              1900,
		server + "mem_spec = 64000":         1000,
		server + "core_spec = 32":           3800,
		server + "[[node]]\nnames = 'more'": 1000,
		server + "[[node]]\nnames = 'small'\ncpus = 2\nmemory = 1024": 486,
		"[[node]]\nnames = 'tiny'\ncpus = 2\nmemory = 1":              1,
	} {
		if got := parse(t, nodes).Cluster.Policy.DefMemory; got != (job.Memory{Per: job.MemoryPerCPU, MB: want}) {
			t.Errorf("%q has the default %+v, want %d MB per CPU", nodes, got, want)
		}
	}
}

func TestRecommendedMemory_YieldsToLimits(t *testing.T) {
	for _, tc := range []struct {
		limit string
		cpus  uint16
		want  job.Memory
	}{
		{"max_mem_per_cpu = 500", 1, job.Memory{Per: job.MemoryPerCPU, MB: 500}},
		{"max_mem_per_node = 4000", 2, job.Memory{Per: job.MemoryPerCPU, MB: 1900}},
		{"max_mem_per_node = 4000", 3, job.Memory{Per: job.MemoryPerNode}}, // as much as the limit allows
	} {
		for _, table := range []string{"[policy]\n", "[[partition]]\nname = 'p'\n"} {
			c := parse(t, server+table+tc.limit).Cluster
			r := &job.Request{Size: job.Size{CPUsPerTask: tc.cpus}}
			if task, more := c.Policy.TaskSizeFor(r, &c.Partitions[0]); task.Memory != tc.want || task.CPUCount() != int(tc.cpus) || more != 0 {
				t.Errorf("with %q, a job of %d CPUs gets %+v and %d further CPUs, want the memory %+v", table+tc.limit, tc.cpus, task, more, tc.want)
			}
		}
	}
}

func TestParse_RecommendedWeightsBillAccelerators(t *testing.T) {
	const node = "[[node]]\nnames = 'n1'\ncpus = 32\nmemory = 1000\n"
	for text, want := range map[string]string{
		node + "gres = ['gpu:h100:6', 'gpu:a100:2', 'nic:4']":         "CPU=1.0,Mem=0.125G,GRES/gpu=4.0",
		node + "gres = ['gpu:64']":                                    "CPU=1.0,Mem=0.125G,GRES/gpu=1.0",
		node + "gres = ['npu:8']":                                     "CPU=1.0,Mem=0.125G,GRES/gpu=8.0,GRES/npu=4.0",
		node:                                                          "CPU=1.0,Mem=0.125G,GRES/gpu=8.0",
		"[[node]]\nnames = 'n1'\ngres = ['gpu:2']":                    "CPU=1.0,Mem=0.125G,GRES/gpu=8.0",
		node + "[policy]\ntrack_memory = false":                       "CPU=1.0,GRES/gpu=8.0",
		node + "[[partition]]\nname = 'p'\ntres_billing_weights = []": "",
	} {
		if got := partition.FormatBillingWeights(parse(t, text).Cluster.Partitions[0].Billing); got != want {
			t.Errorf("%q has the weights %q, want %q", text, got, want)
		}
	}

	c := parse(t, "name = 'c'").Cluster
	bill := func(cpus uint32, memoryMB uint64) uint64 {
		return accounting.Billing(&job.Resources{CPUs: cpus, MemoryMB: memoryMB}, c.Partitions[0].Billing, c.Policy.Priority.Billing).Seconds()
	}
	if memory, both := bill(1, 512<<10), bill(64, 512<<10); memory != 64 || both != memory {
		t.Errorf("the memory of a node with 8 GPUs is billed %d, and %d with its CPUs; want 64 for both", memory, both)
	}
}

// statedByRelease is the end of the files of the chart and the Ansible example of release 0.1.0.
const statedByRelease = `tres_billing_weights = ["cpu=1", "mem=0.125G", "gres/gpu=8"]
[policy]
def_mem_per_cpu = "972M"
propagate_except = ["MEMLOCK"]
order = "balanced"
def_share_per_gpu = true
gpu_node_reserves = true
mem_spec_percent = 5
send_user_signal = true
[priority]
take_turns = true
billing = "MAX_TRES"
[gres]
one_node = true
close_to_logins = false
`

func TestParseNext_KeepsTheSettingsOfAClusterOfVersion1(t *testing.T) {
	const start = "[[node]]\nnames = 'n1'\n[[partition]]\nname = 'main'\n"
	for _, tc := range []struct {
		name, active, added string
		want                []string
	}{
		{name: "shipped values", active: statedByRelease},
		{name: "no values"},
		{name: "values that were removed or replaced", active: "[policy]\norder = 'balanced'\n[priority]\nshortness = 5\nbilling = 'MAX_TRES'", added: "[priority]\nshortness = 5"},
		{name: "a table of the new file", active: statedByRelease, added: "[policy] # mine\nmem_spec_percent = 7", want: []string{"~ policy: mem_spec_percent: 5 -> 7"}},
		{name: "a conflict", active: statedByRelease, added: "[priority]\nfair_share = 9", want: []string{"~ priority: fair_share: 0 -> 9", "~ priority: take_turns: true -> false"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			active := parseUnder(t, start+tc.active, settings.SlurmDefaults)
			text := fmt.Appendf(nil, "defaults = 'keep' # comment\n%s%s", start, tc.added)
			next, err := ParseNext("next", text, &active.Cluster)
			if err != nil {
				t.Fatal(err)
			}
			if got := describeChanges(active, next); !slices.Equal(got, tc.want) {
				t.Errorf("the changes are %q, want %q", got, tc.want)
			}
			if next.Need != (wire.Need{}) || wire.NeedOf(&next.Cluster) != (wire.Need{}) {
				t.Errorf("the result needs a new cluster version:\n%s", next.Cluster.Source)
			}
			if again, err := ParseNext("next", text, &next.Cluster); err != nil || again.Cluster.Source != next.Cluster.Source {
				t.Errorf("applying the file again changes the text; error: %v", err)
			}
		})
	}
}

func TestParseNext_KeepsNoSettingsUnlessAsked(t *testing.T) {
	const start = "[[partition]]\nname = 'main'\n"
	for text, defaults := range map[string]settings.Defaults{start: settings.SlurmDefaults, "defaults = 'keep'\n" + start: settings.RecommendedDefaults} {
		active := parseUnder(t, start+statedByRelease, defaults)
		if next, err := ParseNext("next", []byte(text), &active.Cluster); err != nil || next.Cluster.Source != text {
			t.Errorf("%q was changed; error: %v", text, err)
		}
	}
}

func TestParseNext_ReportsMistakesAtTheirLines(t *testing.T) {
	active := parseUnder(t, "[[partition]]\nname = 'main'\n"+statedByRelease, settings.SlurmDefaults)
	for text, want := range map[string]string{
		"defaults = 'keep'\n[policy]\nodrer = 1":       "next:3: unknown key odrer",
		"defaults = 'keep'\npolicy = {requeue = true}": "cannot keep order",
	} {
		if _, err := ParseNext("next", []byte(text), &active.Cluster); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func TestAnsibleExample_ChangesNothingInAClusterOfItsPredecessor(t *testing.T) {
	example, err := Load("../packaging/ansible/cluster.toml")
	if err != nil {
		t.Fatal(err)
	}
	if len(example.Assumed()) != len(parse(t, server).Assumed()) {
		t.Errorf("a new cluster gets only these recommended values: %q", example.Assumed())
	}
	active := parseUnder(t, SetString(example.Cluster.Source, defaultsKey, "slurm")+statedByRelease, settings.SlurmDefaults)
	next, err := ParseNext("next", []byte(example.Cluster.Source), &active.Cluster)
	if err != nil {
		t.Fatal(err)
	}
	if changes := describeChanges(active, next); changes != nil || next.Need != (wire.Need{}) {
		t.Errorf("it changes %q, and needs %+v", changes, next.Need)
	}
}
