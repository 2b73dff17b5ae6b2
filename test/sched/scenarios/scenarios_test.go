package scenarios

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var pattern = flag.String("scenarios", "testdata/*.txt", "run the scenario files that match this `pattern`")

func TestScenarios(t *testing.T) {
	files, err := filepath.Glob(*pattern)
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenario file matches %s (%v)", *pattern, err)
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range variants() {
			t.Run(strings.TrimSuffix(filepath.Base(file), ".txt")+"/"+v.name, func(t *testing.T) {
				t.Parallel()
				if err := runScenario(t, file, string(source), v); err != nil {
					t.Error(err)
				}
			})
		}
	}
}

func TestRunScenario_ReportsFailures(t *testing.T) {
	const setup = `cluster
    [[node]]
    names = "n1"
    cpus = 2
    memory = 1000
    gres = ["gpu:2"]
first:  run=5m sbatch --exclusive --gres=gpu:2 -t 10
second: sbatch --exclusive -t 10
`
	for _, c := range []struct{ statement, want string }{
		{"expect first start=1m..2m", "first has start=0, want 1m..2m"},
		{"expect first start=0,0", "first has start=0, want 0,0"},
		{"expect first start=soon", "first has start=0, want soon"},
		{"expect first,second nodes=n1", "second has nodes=none, want n1"},
		{"expect first gpus=0|1", "first has gpus=0-1, want 0|1"},
		{"expect first preempted=0", "first has preempted=none, want 0"},
		{"expect second planned=5m", "second has planned=10m, want 5m"},
		{"expect second reason=Priority", "second has reason=Resources, want Priority"},
		{"expect second color=red", `unknown property "color"`},
		{"expect third state=RUNNING", "there is no job third"},
		{"output job $first", "the output does not match job 1"},
		{"! output job $second", "the output matches job 2"},
		{"scancel $third", "$third is neither a job's label nor a time"},
		{"sbatch --gres=gpu:3", "the command failed"},
		{"! sbatch -N1", "the command succeeded"},
		{"first: sbatch", "the label first is already in use"},
		{"at tomorrow", `invalid time "tomorrow"`},
		{"expct first start=0", `unknown statement or command "expct"`},
	} {
		t.Run(c.statement, func(t *testing.T) {
			err := runScenario(t, "example.txt", setup+c.statement, variant{})
			if err == nil {
				t.Fatal("the scenario passed")
			}
			for _, want := range []string{"example.txt:9: " + c.statement, c.want, "Schedule at 0"} {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("the error lacks %q:\n%v", want, err)
				}
			}
		})
	}
}
