package sbatch

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/internal/taskset"
	"muster/job"
	"muster/slurm"
)

// submitted returns a submission, and what the controller would later say about it.
func submitted(t *testing.T, script string, options ...[]string) (*api.SubmitRequest, *api.Original) {
	t.Helper()
	remote := Remote{Script: []byte(script), Options: options, Argv: []string{"run.sh", "a b"}, Environment: []string{"A=1", "SLURM_UMASK=0077"}, Dir: "/work"}
	request, _, err := remote.Request()
	if err != nil {
		t.Fatal(err)
	}
	return request, &api.Original{Job: "7", IsOwn: true, Request: &request.Jobs[0].Request, Script: request.Script, Environment: request.Environment}
}

func TestRerun_RepeatsTheRequest(t *testing.T) {
	for _, options := range [][][]string{
		{{"-N2", "--comment", "two words", "-Drun", "--exclusive", "--gpus-per-node=2", "-pa,b", "--dependency=singleton"}},
		{{"-n1", "-Jhet"}, {"-n2", "--mem=1G"}},
	} {
		want, original := submitted(t, "#!/bin/sh\n#SBATCH -t5\n", options...)
		got, warnings, err := new(Rerun).Request(original)
		if err != nil || len(warnings) > 0 {
			t.Fatalf("%q: error %v, warnings %q", options, err, warnings)
		}
		variables := func(r *api.SubmitRequest) []string {
			return slices.Compact(slices.Sorted(slices.Values(slurm.SplitEnvironment(r.Environment))))
		}
		if !reflect.DeepEqual(got.Jobs, want.Jobs) || !slices.Equal(variables(got), variables(want)) {
			t.Errorf("%q:\n got %+v %q\nwant %+v %q", options, got.Jobs, variables(got), want.Jobs, variables(want))
		}
	}
}

func TestRerun_AppliesEdits(t *testing.T) {
	_, original := submitted(t, "#!/bin/sh\n#SBATCH -t5 --mem=1G\n", []string{"-c2", "--array=0-9%2"})
	original.Array = job.Array{JobID: 7, Task: job.NoTask, Throttle: 3, Bounds: &job.ArrayBounds{Count: 10, Max: 9, Step: 1}}
	original.Failed = taskset.Of(1, 4)
	rerun := Rerun{Script: []byte("#!/bin/sh\n#SBATCH --mem=2G -c8\n"), More: []string{"-p", "long"}, Failed: true}
	request, _, err := rerun.Request(original)
	if err != nil {
		t.Fatal(err)
	}
	j := request.Jobs[0]
	if q := j.Request; q.Memory.MB != 2048 || q.Timing.Limit != 0 || q.Size.CPUsPerTask != 2 || q.Partitions[0] != "long" || j.Array != "1,4%3" || j.Bounds.Count != 10 {
		t.Errorf("got %+v", j)
	}
}

func TestRerun_SaysWhatItCannotKeep(t *testing.T) {
	for _, test := range []struct {
		rerun   Rerun
		change  func(*api.Original)
		want    string
		isFatal bool
	}{
		{Rerun{}, func(o *api.Original) { o.IsOwn = false }, "only the owner", true},
		{Rerun{}, func(o *api.Original) { o.Script = nil }, "script of job 7 is no longer stored", true},
		{Rerun{}, func(o *api.Original) { o.Request.Invocation = nil }, "did not come from sbatch", true},
		{Rerun{}, func(o *api.Original) { o.LacksEnvironment = true }, "--get-user-env", true},
		{Rerun{More: []string{"--get-user-env"}}, func(o *api.Original) { o.LacksEnvironment = true }, "no longer stored", false},
		{Rerun{}, func(o *api.Original) { o.WasUpdated = true }, "scontrol update", false},
		{Rerun{Failed: true}, func(*api.Original) {}, "not an array", true},
	} {
		_, original := submitted(t, "#!/bin/sh\n")
		test.change(original)
		_, messages, err := test.rerun.Request(original)
		if err != nil {
			messages = []string{err.Error()}
		}
		if (err != nil) != test.isFatal || !strings.Contains(strings.Join(messages, "\n"), test.want) {
			t.Errorf("got the error %v and %q, want %q", err, messages, test.want)
		}
	}
}

func TestRerun_DerivesVariablesFromOptionsAgain(t *testing.T) {
	for _, export := range []string{"--export=ALL", "--export=NONE", "--export=A,B=2", "--export=ALL,B=2"} {
		want, original := submitted(t, "#!/bin/sh\n", []string{export, "--mem-bind=local"})
		got, _, err := new(Rerun).Request(original)
		if err != nil {
			t.Fatal(err)
		}
		if string(got.Environment) != string(want.Environment) {
			t.Errorf("%s:\n got %q\nwant %q", export, got.Environment, want.Environment)
		}
	}
	_, original := submitted(t, "#!/bin/sh\n", []string{"--export=ALL,B=2", "--mem-bind=local"})
	want, _ := submitted(t, "#!/bin/sh\n")
	got, _, err := (&Rerun{Options: []string{}}).Request(original)
	if err != nil {
		t.Fatal(err)
	}
	if string(got.Environment) != string(want.Environment) {
		t.Errorf("without options:\n got %q\nwant %q", got.Environment, want.Environment)
	}
}

func TestRerun_CannotExportWhatWasNotStored(t *testing.T) {
	_, original := submitted(t, "#!/bin/sh\n", []string{"--export=NONE"})
	if _, _, err := (&Rerun{More: []string{"--export=ALL"}}).Request(original); err == nil || !strings.Contains(err.Error(), "--get-user-env") {
		t.Errorf("--export=ALL: got the error %v", err)
	}
	for _, more := range [][]string{{"--export=ALL", "--get-user-env"}, {"--export=A"}} {
		if _, warnings, err := (&Rerun{More: more}).Request(original); err != nil || len(warnings) != 1 {
			t.Errorf("%q: got the error %v and the warnings %q, want one warning", more, err, warnings)
		}
	}
}

func TestRerun_OverridesMutuallyExclusiveOptions(t *testing.T) {
	for _, pair := range [][2]string{
		{"--mem=1G", "--mem-per-cpu=50"},
		{"--exclusive", "--oversubscribe"},
		{"--core-spec=1", "--thread-spec=1"},
		{"--gres=gpu:1", "--gpus-per-node=2"},
		{"--cpus-per-task=2", "--tres-per-task=cpu=3"},
		{"--on-node-fail=requeue", "--no-requeue"},
		{"--container-image=/a.sqsh", "--container-image=/b.sqsh"},
	} {
		for i, before := range pair {
			after := pair[1-i]
			want, _ := submitted(t, "#!/bin/sh\n", []string{after})
			want.Jobs[0].Request.Invocation = nil
			_, byOption := submitted(t, "#!/bin/sh\n", []string{before})
			_, byDirective := submitted(t, "#!/bin/sh\n#SBATCH "+before+"\n")
			for _, original := range []*api.Original{byOption, byDirective} {
				got, _, err := (&Rerun{More: []string{after}}).Request(original)
				if err == nil { // the override lasts
					original.Request = &got.Jobs[0].Request
					got, _, err = new(Rerun).Request(original)
				}
				if err != nil {
					t.Fatalf("%s, then %s: %v", before, after, err)
				}
				got.Jobs[0].Request.Invocation = nil
				if !reflect.DeepEqual(got.Jobs, want.Jobs) {
					t.Errorf("%s, then %s:\n got %+v\nwant %+v", before, after, got.Jobs, want.Jobs)
				}
			}
		}
	}
}

func TestRerun_ResolvesConflictsOnlyWithTheOriginal(t *testing.T) {
	_, original := submitted(t, "#!/bin/sh\n", []string{"--gres=gpu:1,nvme:1"})
	request, _, err := (&Rerun{More: []string{"--gpus-per-node=2"}}).Request(original)
	if err != nil || describeResources(request) != "node=nvme:1,gpu:2" {
		t.Errorf("got %+v, %v; want the new GPUs and the old disk", request, err)
	}
	if _, _, err := (&Rerun{More: []string{"--mem=1G", "--mem-per-cpu=50"}}).Request(original); err == nil || !strings.Contains(err.Error(), "mutually exclusive") {
		t.Errorf("got the error %v", err)
	}
}

func TestRerun_SelectsOnlyTasksOfTheArray(t *testing.T) {
	_, original := submitted(t, "#!/bin/sh\n", []string{"--array=0-20:2"})
	original.Array = job.Array{JobID: 7, Task: job.NoTask}
	original.Tasks = taskset.Stride(0, 21, 2)
	if _, _, err := (&Rerun{Tasks: "4,6"}).Request(original); err != nil {
		t.Error(err)
	}
	if _, _, err := (&Rerun{Tasks: "4-6"}).Request(original); err == nil || !strings.Contains(err.Error(), "has no task 5") {
		t.Errorf("got the error %v", err)
	}
}

func TestRerun_SaysThatTheNewJobIsHeld(t *testing.T) {
	_, original := submitted(t, "#!/bin/sh\n", []string{"--hold"})
	_, warnings, err := new(Rerun).Request(original)
	if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], "scontrol release") {
		t.Errorf("got the error %v and %q, want a warning about the hold", err, warnings)
	}
}

func TestRerun_RefusesOnlyTasksThatMayStillRun(t *testing.T) {
	_, original := submitted(t, "#!/bin/sh\n", []string{"--array=0-9%2"})
	original.Array = job.Array{JobID: 7, Task: job.NoTask, Throttle: 2}
	original.Tasks, original.Failed = taskset.Of(0, 1, 2, 3, 4), taskset.Of(1, 4)
	original.SilentNodes, original.SilentTasks = "n1", taskset.Of(4)
	for _, rerun := range []Rerun{{}, {Failed: true}, {Tasks: "3-4"}} {
		if _, _, err := rerun.Request(original); err == nil || !strings.Contains(err.Error(), "job 7_[4] may still be running") {
			t.Errorf("%+v: error %v, want a refusal of task 4", rerun, err)
		}
	}
	for _, rerun := range []Rerun{{Tasks: "1"}, {Failed: true, Force: true}, {More: []string{"--test-only"}}} {
		if _, _, err := rerun.Request(original); err != nil {
			t.Errorf("%+v: %v", rerun, err)
		}
	}
}
