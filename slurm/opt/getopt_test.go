package opt

import (
	"fmt"
	"strings"
	"testing"
)

// TestGetopt checks Getopt against the behavior of getopt_long(3).
func TestGetopt(t *testing.T) {
	flags := Flags(Sbatch)
	tests := []struct{ line, want string }{
		{"-H -n4 -N1-2 -Jx -t5 --wrap true", "hold ntasks=4 nodes=1-2 job-name=x time=5 wrap=true |"},
		{"-HJy -n 3 s.sh -x y", "hold job-name=y ntasks=3 | s.sh -x y"},
		{"--hol --job-n=abbr --comm=c1 --wr true", "hold job-name=abbr comment=c1 wrap=true |"},
		{"--job-name eqless --time=4", "job-name=eqless time=4 |"},
		{"--exclusive --exclusive=user --nice -k", "exclusive exclusive=user nice no-kill |"},
		{"-- -x", "| -x"},
		{"- a", "| - a"},
		{"--ntasks=2 --ntasks-per-n=3", "ntasks=2 ntasks-per-node=3 |"},
		{"--mem= s.sh", "mem= | s.sh"},
		{"--no-such-thing --wrap true", "unrecognized option '--no-such-thing'"},
		{"--no-such-thing=1", "unrecognized option '--no-such-thing=1'"},
		{"--ntasks-=2", "option '--ntasks-=2' is ambiguous; possibilities: '--ntasks-per-core' '--ntasks-per-gpu' '--ntasks-per-node' '--ntasks-per-socket' '--ntasks-per-tres'"},
		{"--hold=yes", "option '--hold' doesn't allow an argument"},
		{"--time", "option '--time' requires an argument"},
		{"-t", "option requires an argument -- 't'"},
		{"-Hy", "invalid option -- 'y'"},
	}
	for _, test := range tests {
		given, rest, err := Getopt(strings.Fields(test.line), flags, true)
		got := ""
		if err != nil {
			got = err.Error()
		} else {
			for _, g := range given {
				got += g.Flag.Name
				if g.HasValue {
					got += "=" + g.Value
				}
				got += " "
			}
			got = strings.TrimSpace(got + "| " + strings.Join(rest, " "))
		}
		if got != test.want {
			t.Errorf("%s\ngot  %s\nwant %s", test.line, got, test.want)
		}
	}
	_, rest, err := Getopt([]string{"12", "-H", "13"}, flags, false)
	if err != nil || fmt.Sprint(rest) != "[12 13]" {
		t.Errorf("options mixed with arguments: got %v, %v", rest, err)
	}
}

// Extensions cannot be abbreviated, so abbreviations mean the same as in Slurm.
func TestGetopt_ExtensionsCannotBeAbbreviated(t *testing.T) {
	given, _, err := Getopt([]string{"--st", "--stage-in=a"}, Flags(Sbatch), true)
	if err != nil || len(given) != 2 || given[0].Flag.Name != "stepmgr" || given[1].Flag.Name != "stage-in" {
		t.Errorf("got %v, %v", given, err)
	}
	if _, _, err := Getopt([]string{"--stage-i=a"}, Flags(Sbatch), true); err == nil {
		t.Error("abbreviated extension option was accepted")
	}
}

// Every option has help and is either implemented or rejected with an explanation.
func TestOptionTable(t *testing.T) {
	for _, p := range []Program{Sbatch, Salloc, Srun} {
		checkOptions(t, p)
	}
}

// checkOptions checks one command's options.
func checkOptions(t *testing.T, p Program) {
	names := make(map[string]bool)
	shorts := make(map[byte]string)
	for _, o := range Describe(p) {
		if names[o.Name] {
			t.Errorf("--%s is defined twice", o.Name)
		}
		names[o.Name] = true
		if o.Short != 0 && shorts[o.Short] != "" {
			t.Errorf("-%c is both --%s and --%s", o.Short, shorts[o.Short], o.Name)
		}
		shorts[o.Short] = o.Name
		if (o.Set == nil) != (o.Unsupported != "") || o.Help == "" {
			t.Errorf("--%s needs help text and exactly one of a setter and an unsupported reason", o.Name)
		}
	}
}

// A batch script's environment repeats the per-task resources in two variables, which srun must
// accept. The options conflict only if both are on the command line.
func TestFinish_StepInheritsPerTaskResources(t *testing.T) {
	vars := map[string]string{"SLURM_CPUS_PER_TASK": "2", "SLURM_TRES_PER_TASK": "cpu=2,gres/gpu=1", "SLURM_GPUS_PER_TASK": "1", "SLURM_NTASKS": "3"}
	for line, want := range map[string]string{
		"": "2 <nil>", "-c4": "4 <nil>", "--tres-per-task=cpu=3": "3 <nil>",
		"-c4 --tres-per-task=cpu=3": "3 You can not have --tres-per-task=cpu= and --cpus-per-task please use one or the other",
	} {
		o := NewOptions(&Input{Program: Srun, Now: testNow(t), Dir: "/", InJob: true})
		if err := o.ApplyEnvironment(func(name string) (string, bool) {
			v, ok := vars[name]
			return v, ok
		}); err != nil {
			t.Fatal(err)
		}
		given, _, err := Getopt(strings.Fields(line), Flags(Srun), true)
		if err == nil {
			err = o.Apply(given, FromCommandLine)
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(o.Job.Size.CPUsPerTask, " ", o.Finish()); got != want {
			t.Errorf("srun %s: %s, want %s", line, got, want)
		}
	}
}

// Input variables override script directives and are overridden by the command line.
func TestApplyEnvironment_Precedence(t *testing.T) {
	in := &Input{Program: Sbatch, Now: testNow(t), Dir: "/data/run"}
	vars := map[string]string{
		"SBATCH_PARTITION": "short", "SBATCH_TIMELIMIT": "3", "SBATCH_JOB_NAME": "envname", "SBATCH_NO_REQUEUE": "1", "SBATCH_WAIT": "",
		"SBATCH_OVERCOMMIT": "0", "SLURM_HINT": "multithread", "SBATCH_HINT": "nomultithread", "SBATCH_EXCLUSIVE": "", "SBATCH_MEM_PER_CPU": "100",
	}
	lookup := func(name string) (string, bool) {
		v, ok := vars[name]
		return v, ok
	}
	o := NewOptions(in)
	apply := func(line string, from Source) {
		t.Helper()
		given, _, err := Getopt(strings.Fields(line), Flags(Sbatch), true)
		if err != nil {
			t.Fatal(err)
		}
		if err := o.Apply(given, from); err != nil {
			t.Fatal(err)
		}
	}
	apply("-J script -t 9 --requeue --mem=1G", FromDirective)
	if err := o.ApplyEnvironment(lookup); err != nil {
		t.Fatal(err)
	}
	apply("--time=5", FromCommandLine)
	if err := o.Finish(); err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprintln(o.Job.Name, o.Job.Timing.Limit, o.Job.Partitions, o.Job.Requeue, o.Client.Wait, o.Job.Size.Overcommit, o.Job.Placement.Hint, o.Job.Placement.Sharing, o.Job.Memory)
	if want := fmt.Sprintln("envname", 5, []string{"short"}, false, true, false, "nomultithread", 1, "{1 1024}"); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestSetNice_Blank(t *testing.T) {
	var o Options
	if err := setNice(&o, " "); err != nil || o.Job.Nice != 0 || len(o.Warnings) != 1 {
		t.Errorf("got nice %d, warnings %q and error %v; want 0 with a warning", o.Job.Nice, o.Warnings, err)
	}
}

// The wait time has a variable of its own, which applies wherever the count comes from.
//
// Verifies: sbatch variable SBATCH_WAIT4SWITCH
func TestSwitchWaitFromEnvironment(t *testing.T) {
	for line, want := range map[string]uint32{"--switches=1": 180, "--switches=1@2": 120} {
		if got := resolveSbatch(t, "", "SBATCH_WAIT4SWITCH=3", line).Job.Placement.SwitchWait; got != want {
			t.Errorf("%s waits for %d seconds, want %d", line, got, want)
		}
	}
}

func TestFalseVariableCancelsDirective(t *testing.T) {
	for _, c := range []struct {
		variable, line string
		want           bool
	}{{"", "", true}, {"SBATCH_WAIT=0", "", false}, {"SBATCH_WAIT=0", "--wait", true}} {
		if got := resolveSbatch(t, "--wait", c.variable, c.line).Client.Wait; got != c.want {
			t.Errorf("%s sbatch %s: wait is %t", c.variable, c.line, got)
		}
	}
}

// resolveSbatch applies directives, one NAME=value variable and a command line.
func resolveSbatch(t *testing.T, directives, variable, line string) *Options {
	t.Helper()
	o := NewOptions(&Input{Program: Sbatch, Now: testNow(t), Dir: "/"})
	lookup := func(name string) (string, bool) { return strings.CutPrefix(variable, name+"=") }
	apply := func(text string, from Source) {
		given, _, err := Getopt(strings.Fields(text), Flags(Sbatch), true)
		if err == nil {
			err = o.Apply(given, from)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	o.DisableFromEnvironment(lookup)
	apply(directives, FromDirective)
	if err := o.ApplyEnvironment(lookup); err != nil {
		t.Fatal(err)
	}
	apply(line, FromCommandLine)
	return o
}

func TestZeroSwitchWaitIsNotTheDefault(t *testing.T) {
	for _, line := range []string{"--switches=1", "--switches=1@0"} {
		if got := resolveSbatch(t, "", "SBATCH_WAIT4SWITCH=0", line).Job.Placement.SwitchWait; got != 1 {
			t.Errorf("%s waits for %d seconds, want 1", line, got)
		}
	}
}
