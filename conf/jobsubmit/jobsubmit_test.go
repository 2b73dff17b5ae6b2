package jobsubmit

import (
	"reflect"
	"strings"
	"testing"
)

func mustParse(t *testing.T, text string) *Program {
	t.Helper()
	p, err := Parse(text, 10_000)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestRun_ModifiesAndRefuses(t *testing.T) {
	p := mustParse(t, `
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
		t.Errorf("result %+v, %v", v, err)
	}
	if want := (&Job{User: "alice", Account: "phys", QOS: "slow", Partitions: []string{"long"}, TimeLimit: 7 * 24 * 60}); !reflect.DeepEqual(j, want) {
		t.Errorf("job %+v, want %+v", j, want)
	}
	v, err = p.Run(&Job{Account: "phys", Devices: []string{"gpu"}})
	if err != nil || v.Refusal != "GPUs are for the account ml, not phys" {
		t.Errorf("result %+v, %v", v, err)
	}
}

// A script error must include its line and affect only that run.
func TestRun_ScriptErrors(t *testing.T) {
	for body, want := range map[string]string{
		"while True: pass":          "too many steps",
		"j.user = 'root'":           "line 2: user is read-only",
		"j.colour = 'red'":          "no field colour",
		"j.time_limit = 0":          "time_limit: want minutes",
		"j.partitions = []":         "at least one name",
		"j.partitions.append('x')":  "frozen",
		"j.comment = 'a\\nb'":       "single-line",
		"return 1 // (j.nodes - 1)": "line 2: floored division by zero",
	} {
		p := mustParse(t, "def job(j):\n    "+body+"\n")
		if v, err := p.Run(&Job{Nodes: 1}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %+v, %v, want an error containing %q", body, v, err, want)
		}
		if _, err := mustParse(t, "def job(j): pass").Run(&Job{}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestParse_Errors(t *testing.T) {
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

// Messages are printed on the user's terminal, so they must be sanitized.
func TestRun_SanitizesMessages(t *testing.T) {
	v, err := mustParse(t, `def job(j): refuse("a\x1b[2Jb\nc" + "x" * 5000)`).Run(&Job{})
	if err != nil || !strings.HasPrefix(v.Refusal, "a [2Jb cxxx") || len(v.Refusal) > maxStringLen {
		t.Errorf("%d bytes: %q, %v", len(v.Refusal), v.Refusal[:20], err)
	}
}

// A script that keeps doubling its data must be stopped early, while one that only processes a lot
// of data must not.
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

// A looping run yields periodically and still stops at the step limit. A short run never yields.
func TestRun_YieldsWhenLooping(t *testing.T) {
	p, err := Parse("def job(j):\n    n = 0\n    while j.name == 'long' and n >= 0: n += 1\n", 50_000)
	if err != nil {
		t.Fatal(err)
	}
	yields := 0
	p.Yield = func() { yields++ }
	if _, err := p.Run(&Job{Name: "short"}); err != nil || yields != 0 {
		t.Errorf("short run: %d yields, %v", yields, err)
	}
	if _, err := p.Run(&Job{Name: "long"}); err == nil || !strings.Contains(err.Error(), "too many steps") || yields != 4 {
		t.Errorf("looping run: %d yields, %v", yields, err)
	}
}
