package jobsubmit

import (
	"reflect"
	"strings"
	"testing"
)

func parsed(t *testing.T, text string) *Program {
	t.Helper()
	p, err := Parse(text, 10_000)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestAProgramRoutesNotesAndRefuses(t *testing.T) {
	p := parsed(t, `
DAY = 24 * 60
def long(j):
    return j.time_limit > DAY
def job(j):
    if "gpu" in j.devices and j.account != "ml":
        refuse("GPUs are for the account ml, not " + j.account)
    if long(j):
        j.partitions = ["long"]
        j.qos = "slow"
        note("sent to the partition long")
    if j.time_limit == UNLIMITED:
        j.time_limit = 7 * DAY
`)
	j := &Job{User: "alice", Account: "phys", QOS: "normal", Partitions: []string{"main"}, TimeLimit: Unlimited}
	v, err := p.Run(j)
	if err != nil || v.Refusal != "" || !reflect.DeepEqual(v.Notes, []string{"sent to the partition long"}) {
		t.Errorf("verdict %+v, %v", v, err)
	}
	if want := (&Job{User: "alice", Account: "phys", QOS: "slow", Partitions: []string{"long"}, TimeLimit: 7 * 24 * 60}); !reflect.DeepEqual(j, want) {
		t.Errorf("job %+v, want %+v", j, want)
	}
	v, err = p.Run(&Job{Account: "phys", Devices: []string{"gpu"}})
	if err != nil || v.Refusal != "GPUs are for the account ml, not phys" {
		t.Errorf("verdict %+v, %v", v, err)
	}
}

// What a program does wrong is an error with its line, and ends that run alone.
func TestFaultsOfPrograms(t *testing.T) {
	for body, want := range map[string]string{
		"while True: pass":          "too many steps",
		"j.user = 'root'":           "line 2: user can't be set",
		"j.colour = 'red'":          "no field colour",
		"j.time_limit = 0":          "time_limit: want minutes",
		"j.partitions = []":         "at least one name",
		"j.partitions.append('x')":  "frozen",
		"j.comment = 'a\\nb'":       "one line",
		"return 1 // (j.nodes - 1)": "line 2: floored division by zero",
	} {
		p := parsed(t, "def job(j):\n    "+body+"\n")
		if v, err := p.Run(&Job{Nodes: 1}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %+v, %v, want an error that says %q", body, v, err, want)
		}
		if _, err := parsed(t, "def job(j): pass").Run(&Job{}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestProgramsThatCannotBeRead(t *testing.T) {
	for text, want := range map[string]string{
		"":                                   "no function job",
		"def job(): pass":                    "one parameter",
		"def job(j) pass":                    "program:1",
		"load('x.star', 'y')":                "load",
		"x = open('/etc/passwd')":            "undefined: open",
		"while True: pass\ndef job(j): pass": "too many steps",
	} {
		if _, err := Parse(text, 10_000); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// What is said reaches a terminal.
func TestTextsAreSafe(t *testing.T) {
	v, err := parsed(t, `def job(j): refuse("a\x1b[2Jb\nc" + "x" * 5000)`).Run(&Job{})
	if err != nil || !strings.HasPrefix(v.Refusal, "a [2Jb cxxx") || len(v.Refusal) > longest {
		t.Errorf("%d bytes: %q, %v", len(v.Refusal), v.Refusal[:20], err)
	}
}

// What doubles what it holds ends long before the controllers' memory does, and what has
// much to look at does not.
func TestMemoryIsBounded(t *testing.T) {
	for body, fails := range map[string]bool{
		"x = [0]\n    for i in range(100): x = x + x":                           true,
		"x = {'a': [0]}\n    for i in range(100): x['a'] = x['a'] + x['a']":     true,
		"x = 'a'\n    for i in range(29): x = x + x":                            true,
		"x = 3\n    for i in range(100): x = x * x":                             true,
		"x = []\n    for w in j.script.split(' '): x.append((w, w.upper()))":    false,
		"n = 0\n    for i in range(900): n += len(j.script.split(' '))":         false,
		"x = []\n    x.append(x)\n    for i in range(900): j.script.split(' ')": false,
	} {
		p, err := Parse("def job(j):\n    "+body+"\n", 100_000)
		if err != nil {
			t.Fatal(err)
		}
		_, err = p.Run(&Job{Script: strings.Repeat("word ", 2_000)})
		if fails != (err != nil && strings.Contains(err.Error(), "too much memory")) || !fails && err != nil {
			t.Errorf("%s: %v", body, err)
		}
	}
}

func BenchmarkRun(b *testing.B) {
	p, err := Parse("def job(j):\n    if j.time_limit > 1440 and 'long' not in j.partitions:\n        refuse('use long')\n", 100_000)
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if _, err := p.Run(&Job{Partitions: []string{"main"}, TimeLimit: 60}); err != nil {
			b.Fatal(err)
		}
	}
}

// A run that loops rests on the way and ends after the same number of steps; a short one
// does not rest.
func TestLongRunsRest(t *testing.T) {
	p, err := Parse("def job(j):\n    n = 0\n    while j.name == 'long' and n >= 0: n += 1\n", 50_000)
	if err != nil {
		t.Fatal(err)
	}
	rests := 0
	p.Rest = func() { rests++ }
	if _, err := p.Run(&Job{Name: "short"}); err != nil || rests != 0 {
		t.Errorf("a short run: %d rests, %v", rests, err)
	}
	if _, err := p.Run(&Job{Name: "long"}); err == nil || !strings.Contains(err.Error(), "too many steps") || rests != 4 {
		t.Errorf("a run that loops: %d rests, %v", rests, err)
	}
}
