package sim

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	v1 "muster/api/v1"
)

// runSim runs muster sim with args and returns its standard output.
func runSim(t *testing.T, args ...string) (string, error) {
	t.Helper()
	out, err := os.CreateTemp(t.TempDir(), "out")
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	before := os.Stdout
	os.Stdout = out
	app := &cli.App{Name: "muster", Commands: []*cli.Command{Command()}, Writer: io.Discard, ErrWriter: io.Discard,
		ExitErrHandler: func(*cli.Context, error) {}}
	runErr := app.Run(append([]string{"muster", "sim"}, args...))
	os.Stdout = before
	text, err := os.ReadFile(out.Name())
	if err != nil {
		t.Fatal(err)
	}
	return string(text), runErr
}

// writeTempFile creates a temporary file with the given name and content, and returns its path.
func writeTempFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

const smallSWF = "; MaxProcs: 4\n" +
	"1 0 -1 600 4 -1 -1 4 600 -1 1 1 1 -1 -1 -1 -1 -1\n" +
	"2 1 -1 6000 4 -1 -1 4 6000 -1 1 1 1 -1 -1 -1 -1 -1\n" +
	"3 2 -1 60 4 -1 -1 4 60 -1 1 1 1 -1 -1 -1 -1 -1\n"

func runSimJSON(t *testing.T, args ...string) map[string]any {
	t.Helper()
	text, err := runSim(t, args...)
	if err != nil {
		t.Fatalf("%v: %v", args, err)
	}
	var m map[string]any
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		t.Fatalf("%v: %v in %s", args, err, text)
	}
	return m
}

func TestSimRunPolicies(t *testing.T) {
	trace := writeTempFile(t, "small.swf", smallSWF)
	slurm := runSimJSON(t, "run", "--trace", trace, "--policy", "slurm", "--format", "json")
	if slurm["jobs"] != 3.0 || slurm["max_wait_seconds"] != 6598.0 || slurm["makespan_seconds"] != 6660.0 || slurm["utilization"] != 1.0 || slurm["policy"] != "slurm" || slurm["take_turns"] != false {
		t.Errorf("slurm: %v", slurm)
	}
	balanced := runSimJSON(t, "run", "--trace", trace, "--format", "json")
	if balanced["max_wait_seconds"] != 659.0 || balanced["policy"] != "balanced" || balanced["take_turns"] != true {
		t.Errorf("balanced: %v", balanced)
	}
	for _, name := range []string{"jobs", "mean_wait_seconds", "max_wait_seconds", "mean_bounded_slowdown", "max_turnaround_seconds", "utilization", "gpu_allocated_percent", "makespan_seconds", "cycles", "wall_seconds"} {
		if _, ok := balanced[name]; !ok {
			t.Errorf("the output has no field %s", name)
		}
	}
}

// Two users submit a job of 100 s each, which needs the whole machine.
func TestSimRun_ScalesTheLoad(t *testing.T) {
	trace := writeTempFile(t, "two.swf", "; MaxProcs: 4\n"+
		"1 0 -1 100 4 -1 -1 4 120 -1 1 1 1 -1 -1 -1 -1 -1\n"+
		"2 5000 -1 100 4 -1 -1 4 120 -1 1 2 1 -1 -1 -1 -1 -1\n")
	for load, want := range map[string]struct{ makespan, userWait float64 }{"50": {500, 0}, "400": {200, 25}} {
		got := runSimJSON(t, "run", "--trace", trace, "--load", load, "--json")
		if got["makespan_seconds"] != want.makespan || got["median_user_wait_seconds"] != want.userWait {
			t.Errorf("at %s%%: got %v, want %+v", load, got, want)
		}
	}
	if _, err := runSim(t, "run", "--trace", trace, "--load", "0.8"); err == nil || !strings.Contains(err.Error(), "such as 80") {
		t.Errorf("a fraction in place of a percentage gives %v", err)
	}
}

func TestSimRunFormats(t *testing.T) {
	trace := writeTempFile(t, "small.swf", smallSWF)
	for format, want := range map[string]string{"table": "mean bounded slowdown", "csv": "job,task,submit,start,end", "svg": "<svg "} {
		if text, err := runSim(t, "run", "--trace", trace, "--format", format); err != nil || !strings.Contains(text, want) {
			t.Errorf("%s: %v, %.200s", format, err, text)
		}
	}
	text, err := runSim(t, "run", "--trace", trace, "--format", "csv", "--from", "1", "--count", "1")
	if err != nil || strings.Count(text, "\n") != 2 || !strings.Contains(text, "1,0,0,0,6000,4,0,1,main,COMPLETED") {
		t.Errorf("--from 1 --count 1: %v, %s", err, text)
	}
}

func TestSimRunScenarioOnACluster(t *testing.T) {
	cluster := writeTempFile(t, "cluster.toml", `name = "c"
[[controller]]
name = "c1"
[[node]]
names = "n[1-2]"
cpus = 4
memory = "8G"
gres = ["gpu:a100:2"]
`)
	scenario := writeTempFile(t, "s.txt", "run=10m count=3 user=ann -- -n 1 --gres=gpu:2 --mem=1G -t 20\nat=5 run=1m -- -N 2 --exclusive -t 5\n")
	a := runSimJSON(t, "run", "--conf", cluster, "--trace", scenario, "--format", "json")
	if a["jobs"] != 4.0 || a["unstarted"] != 0.0 || a["refused_starts"] != 0.0 {
		t.Errorf("%v", a)
	}
	if got := a["gpu_allocated_percent"].(float64); got < 60 || got > 100 {
		t.Errorf("gpu_allocated_percent = %g, want 60 to 100", got)
	}
}

// The job must start when its --switches wait expires, although no other event occurs then.
func TestSimRun_SwitchWaitExpires(t *testing.T) {
	cluster := writeTempFile(t, "cluster.toml", `name = "c"
[[controller]]
name = "c1"
[[node]]
names = "n[1-2]"
cpus = 4
memory = "8G"
[[switch]]
name = "a"
nodes = "n1"
[[switch]]
name = "b"
nodes = "n2"
[[switch]]
name = "top"
switches = "a,b"
[[partition]]
name = "main"
topology = "default"
`)
	scenario := writeTempFile(t, "s.txt", "run=1m -- -N 2 --switches=1@2 -t 5\n")
	if a := runSimJSON(t, "run", "--conf", cluster, "--trace", scenario, "--format", "json"); a["jobs"] != 1.0 || a["max_wait_seconds"] != 120.0 {
		t.Errorf("%v", a)
	}
}

func TestWriteLive(t *testing.T) {
	at := func(s float64) *float64 { return &s }
	a := &liveReport{At: v1.Time{Time: time.Unix(0, 0)}, Now: liveSummary{Starts: 1, MeanStart: 3660, LastStart: 3660}, Changed: &liveSummary{Starts: 2, MeanStart: 30, LastStart: 60},
		Jobs: []liveJob{{Job: "7", Partition: "main", Start: at(3660), Changed: at(0)}, {Job: "8_1", Partition: "main", Changed: at(60)},
			{Job: "9_[1,3]", Partition: "main", Never: "Resources", Changed: at(5)}}}
	var b bytes.Buffer
	if err := writeLive(&b, "csv", a); err != nil || b.String() != "job,partition,start,changed,sooner\n7,main,3660,0,3660\n8_1,main,-,60,-\n\"9_[1,3]\",main,never (Resources),5,-\n" {
		t.Errorf("%v, %q", err, b.String())
	}
	b.Reset()
	if err := writeLive(&b, "table", a); err != nil || !strings.Contains(b.String(), "7        main       1h1m               0s       1h1m\n") {
		t.Errorf("%v, %s", err, b.String())
	}
	if err := writeLive(&b, "svg", a); err == nil {
		t.Error("unsupported format was accepted")
	}
}

// Simulates openb pods on an openb node list. Two pods compete for the only node with their GPU
// model.
func TestSimRunPods(t *testing.T) {
	nodes := writeTempFile(t, "nodes.csv", "sn,cpu_milli,memory_mib,gpu,model\na,8000,1000,2,T4\nb,8000,1000,1,V100\n")
	pods := writeTempFile(t, "pods.csv", "name,cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec,creation_time,deletion_time,scheduled_time\n"+
		"p1,1500,100,1,1000,V100,0,100,0\np2,1000,100,1,500,V100|A10,0,120,20\np3,1000,100,2,1000,,0,60,0\np4,500,10,0,0,,0,60,0\n")
	a := runSimJSON(t, "run", "--conf", nodes, "--trace", pods, "--format", "json")
	if a["jobs"] != 4.0 || a["max_wait_seconds"] != 100.0 || a["unstarted"] != 0.0 || a["makespan_seconds"] != 200.0 {
		t.Errorf("%v", a)
	}
	untimed := writeTempFile(t, "pods.csv", "name,cpu_milli,memory_mib,num_gpu,gpu_milli\np1,1500,100,1,1000\n")
	if _, err := runSim(t, "run", "--conf", nodes, "--trace", untimed); err == nil || !strings.Contains(err.Error(), "no creation and deletion times") {
		t.Errorf("%v", err)
	}
}

// On one four-CPU node, runs an array and jobs that depend on the whole array, on one of its
// tasks, and on a delay after a task's start.
func TestSimRunScenarioWithArraysAndDependencies(t *testing.T) {
	cluster := writeTempFile(t, "cluster.toml", "name = \"c\"\n[[controller]]\nname = \"c1\"\n[[node]]\nnames = \"n1\"\ncpus = 4\nmemory = \"8G\"\n")
	scenario := writeTempFile(t, "s.txt", `run=100 id=sweep -- -n 1 --mem=1G --array=1-6%2 -t 5
run=50 id=last -- -n 1 --mem=1G -d afterok:sweep -t 5
run=50 -- -n 1 --mem=1G -d afterok:sweep_2 -t 5
run=50 -- -n 1 --mem=1G -d after:sweep_1+3 -t 5
at=2 run=50 -- -n 1 --mem=1G -d afternotok:last?afterany:last -t 5
at=3 run=10 user=ann -- -n 1 --mem=1G -J one -d singleton -t 5
at=4 run=10 user=ann -- -n 1 --mem=1G -J one -d singleton -t 5
at=4 run=10 user=bob -- -n 1 --mem=1G -J one -d singleton -t 5
at=5 run=10 -- -n 1 --mem=1G -d afternotok:last -t 5
`)
	text, err := runSim(t, "run", "--conf", cluster, "--trace", scenario, "--format", "csv")
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{} // start times by submission and array index
	for line := range strings.Lines(text) {
		f := strings.Split(strings.TrimSpace(line), ",")
		got[f[1]+"_"+f[10]] = f[3]
	}
	want := map[string]string{"task_index": "start", "0_1": "0", "0_2": "0", "0_3": "100", "0_4": "100", "0_5": "200", "0_6": "200",
		"1_": "300", "2_": "100", "3_": "180", "4_": "350", "5_": "3", "6_": "13", "7_": "4"}
	if !maps.Equal(got, want) {
		t.Errorf("starts\n%v, want\n%v", got, want)
	}
	if a := runSimJSON(t, "run", "--conf", cluster, "--trace", scenario, "--format", "json"); a["jobs"] != 13.0 || a["unstarted"] != 1.0 {
		t.Errorf("%v", a)
	}
}

func TestSimRecordAndReplay(t *testing.T) {
	trace := writeTempFile(t, "small.swf", smallSWF)
	dir := filepath.Join(t.TempDir(), "cycles")
	if _, err := runSim(t, "run", "--trace", trace, "--record", dir, "--keep", "2"); err != nil {
		t.Fatal(err)
	}
	text, err := runSim(t, "replay", "--verbose", dir)
	if err != nil || !strings.Contains(text, "2 cycles replayed, 0 plans differ") {
		t.Errorf("%v, %s", err, text)
	}
}

func TestSim_InvalidArguments(t *testing.T) {
	trace := writeTempFile(t, "small.swf", smallSWF)
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"run", "--trace", "/nowhere"}, "nowhere"},
		{[]string{"run", "--trace", trace, "--policy", "fair"}, `--policy: "fair"`},
		{[]string{"run", "--trace", trace, "--type", "csv"}, `--type: "csv"`},
		{[]string{"run", "--trace", trace, "--format", "png"}, `--format: "png"`},
		{[]string{"run", "--trace", trace, "--likely", "-1"}, "--likely: -1"},
		{[]string{"run", "--trace", trace, "more"}, "got 1 argument,"},
		{[]string{"run", "--trace", writeTempFile(t, "s.txt", "run=5 -- --array=4-1\n")}, "--array=4-1"},
		{[]string{"run", "--trace", writeTempFile(t, "s.txt", "run=5 -- --dependency=afterok:prep\n")}, "no earlier line has id=prep"},
		{[]string{"run", "--trace", writeTempFile(t, "s.txt", "run=5 id=a\nrun=5 -- --dependency=soon:a\n")}, "--dependency=soon:a"},
		{[]string{"run", "--trace", writeTempFile(t, "s.txt", "run=5 -- -n 4\n")}, "use --conf"},
		{[]string{"run", "--trace", writeTempFile(t, "s.txt", "run=5 -- --nonsense\n")}, "line 1"},
		{[]string{"replay"}, "no argument"},
		{[]string{"live", "--from", "/nowhere"}, "nowhere"},
		{[]string{"live", "--from", trace}, "not a backup file"},
		{[]string{"live", "--runtime-percent", "0"}, "--runtime-percent: 0"},
		{[]string{"replay", trace}, "replay"},
	} {
		if _, err := runSim(t, c.args...); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: error %v, want %q", c.args, err, c.want)
		}
	}
}

func TestWriteColumns(t *testing.T) {
	var b bytes.Buffer
	if err := writeColumns(&b, [][]string{{"a", "bb"}, {"ccc", "d"}}, false); err != nil || b.String() != "a    bb\nccc  d\n" {
		t.Errorf("%q, %v", b.String(), err)
	}
}

// A real cluster file may enforce associations and use fair share, but it defines no accounts. The
// simulator must create them from the trace.
func TestSimRun_CreatesAccountsFromTrace(t *testing.T) {
	cluster := writeTempFile(t, "cluster.toml", `[[node]]
names = "n1"
cpus = 1
memory = 1
[policy]
enforce = ["associations", "limits", "qos"]
[priority]
fair_share = 1000
`)
	scenario := writeTempFile(t, "s.txt", "run=10m count=3 user=ann -- -t 20 -A lab -q high\nat=60 run=1m -- -t 20\n")
	a := runSimJSON(t, "run", "--conf", cluster, "--trace", scenario, "--format", "json")
	if a["jobs"] != 4.0 || a["max_wait_seconds"] != 1260.0 {
		t.Errorf("want all four to run, the last one second: %v", a)
	}
}

func TestSimLive_SubmitKeepsCommas(t *testing.T) {
	command := simLiveCommand()
	got := ""
	command.Action = func(c *cli.Context) error {
		got = c.String("submit")
		return nil
	}
	err := (&cli.App{Commands: []*cli.Command{command}}).Run([]string{"sim", "live", "--submit", "run=1 -- -p a,b", "--submit", "run=2"})
	if err != nil || got != "run=1 -- -p a,b\nrun=2" {
		t.Errorf("%q, %v", got, err)
	}
}

func TestLive_ReadsEveryBackupThatRestores(t *testing.T) {
	for _, backup := range []string{"draft/backup", "version-1/cluster/backup"} {
		out, err := runSim(t, "live", "--from", "../../../test/testdata/released/"+backup)
		if err != nil || !strings.Contains(out, "simulated from") {
			t.Errorf("%s: got %q (error: %v), want a prediction", backup, out, err)
		}
	}
}
