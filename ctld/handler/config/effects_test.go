package config

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/BurntSushi/toml"

	"muster/api"
	"muster/conf"
	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admit"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/feed"
	"muster/slurm"
	"muster/slurm/opt"
	"muster/state"
	"muster/test/framework/checkout"
	"muster/test/framework/handlertest"
)

// TestEveryKey_HasAnEffectOrIsRefused sets each key of the schema alone in testdata/effects/cluster.toml. One of these must hold:
//
//   - muster conf apply refuses the file, and names what the key lacks.
//   - The jobs in jobs.txt fare differently: in whether and how they are admitted, in their priority, in what the scheduler
//     gives them, or in why they wait. The configuration itself is never compared.
//   - keys.txt names the package outside this scenario that acts on the key, and that package reads the key's field.
func TestEveryKey_HasAnEffectOrIsRefused(t *testing.T) {
	e := newEffects(t)
	listed := readKeyList(t)
	for _, key := range conf.Keys() {
		entry := listed[key.Path]
		delete(listed, key.Path)
		for _, value := range samplesOf(key, entry.sample) {
			if err := e.classify(key, value, entry); err != nil {
				t.Errorf("%s = %s (field %s): %v", key.Path, value, key.Field.Name, err)
			}
		}
	}
	for path := range listed {
		t.Errorf("keys.txt lists %s, which is not a key", path)
	}
}

func TestEveryKey_DetectsAKeyWithoutEffect(t *testing.T) {
	e := newEffects(t)
	keys := conf.Keys()
	key := keys[slices.IndexFunc(keys, func(k conf.Key) bool { return k.Path == "limits.max_jobs" })]
	if err := e.classify(key, "1", keyEntry{}); err != nil {
		t.Fatalf("a limit that binds: %v", err)
	}
	// This value changes the parsed configuration, but no job.
	if err := e.classify(key, "5000", keyEntry{}); !errors.Is(err, errNoEffect) {
		t.Errorf("a limit that does not bind: %v", err)
	}
	if err := e.classify(key, "5000", keyEntry{reader: "noded/health"}); err == nil {
		t.Error("a package that does not read the key passes as its reason")
	}
}

var errNoEffect = errors.New("it is accepted, but changes nothing for the jobs in testdata/effects; " +
	"make it work, refuse it in conf/dormant.go, or add a sample, a job or its reader there")

// keyEntry is a line of keys.txt.
type keyEntry struct {
	sample string // a TOML value; "" if it follows from the key's type
	reader string // "DIR" or "DIR FIELD"; "" if the scenario must show the effect
}

func readTestdata(t *testing.T, name string) (lines []string) {
	text, err := os.ReadFile(filepath.Join("testdata", "effects", name))
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool { return line == "" || line[0] == '#' })
}

func readKeyList(t *testing.T) map[string]keyEntry {
	listed := map[string]keyEntry{}
	for _, line := range readTestdata(t, "keys.txt") {
		columns := strings.Split(line+"||", "|")
		listed[strings.TrimSpace(columns[0])] = keyEntry{strings.TrimSpace(columns[1]), strings.TrimSpace(columns[2])}
	}
	return listed
}

// samplesOf returns the values to try for a key: those listed, or else each that differs from its default in a new cluster.
func samplesOf(key conf.Key, listed string) []string {
	if listed != "" {
		return strings.Split(listed, " ; ")
	}
	tag := key.Field.Tag
	current := cmp.Or(tag.Get("recommended"), tag.Get("default"))
	kind := key.Field.Type
	if kind.Kind() == reflect.Pointer {
		kind = kind.Elem()
	}
	switch words := tag.Get("values"); {
	case words != "":
		var samples []string
		for word := range strings.SplitSeq(words, ",") {
			if word != current {
				samples = append(samples, strconv.Quote(word))
			}
		}
		return samples
	case kind.Kind() == reflect.Bool:
		return []string{strconv.FormatBool(current != "true")}
	case kind.Kind() == reflect.String, kind.Kind() == reflect.Slice:
		return []string{`"/sample"`}
	}
	return []string{"3"}
}

// effects compares clusters with one that has the base file.
type effects struct {
	t          *testing.T
	base       string
	jobs       []string
	transcript []string          // of the base file
	sources    map[string]string // by directory
}

func newEffects(t *testing.T) *effects {
	e := &effects{t: t, base: strings.Join(readTestdata(t, "cluster.toml"), "\n"), jobs: readTestdata(t, "jobs.txt"), sources: map[string]string{}}
	c, err := e.apply(e.with("name", `"test"`))
	if err != nil {
		t.Fatal(err)
	}
	for _, outcome := range e.observe(c) {
		e.transcript = append(e.transcript, outcome)
	}
	if c, err = e.apply(e.with("name", `"test"`) + "# a comment"); err != nil || e.firstDifference(c) != "" {
		t.Fatalf("the scenario does not repeat itself, so every key would seem to have an effect: %v", err)
	}
	return e
}

// with returns the base file with one key set. In an array of tables, it is set in the first.
func (e *effects) with(path, value string) string {
	var file, parsed map[string]any
	_, baseErr := toml.Decode(e.base, &file)
	if _, err := toml.Decode("value = "+value, &parsed); err != nil || baseErr != nil {
		e.t.Fatalf("%s = %s: %v", path, value, errors.Join(err, baseErr))
	}
	table := file
	names := strings.Split(path, ".")
	for _, name := range names[:len(names)-1] {
		switch inner := table[name].(type) {
		case []map[string]any:
			table = inner[0]
		case map[string]any:
			table = inner
		default:
			table[name] = map[string]any{}
			table = table[name].(map[string]any)
		}
	}
	table[names[len(names)-1]] = parsed["value"]
	text, err := toml.Marshal(file)
	if err != nil {
		e.t.Fatal(err)
	}
	return string(text)
}

// apply returns a cluster with accounts that was created with the base file, and to which text has been applied.
func (e *effects) apply(text string) (*handlertest.Core, error) {
	file, err := conf.Parse("base", []byte(e.base))
	if err != nil {
		e.t.Fatal(err)
	}
	c := handlertest.NewUnconfigured(Methods(), accounts.Methods(), admit.Methods())
	c.MustApply(e.t, &state.RaiseVersion{To: version.Newest})
	c.MustApply(e.t, &state.Configure{Cluster: file.Cluster})
	load := &api.AccountingChange{Verb: "load", Entity: "tree", Text: strings.Join(readTestdata(e.t, "accounts.cfg"), "\n"), Commit: true}
	if err := c.Call(e.t, 0, api.MethodAccountingChange, load, new(api.AccountingChangeReply)); err != nil {
		e.t.Fatal(err)
	}
	err = c.Call(e.t, 0, api.MethodConfigure, &api.ConfigureRequest{Source: text, Commit: true}, new(api.ConfigureReply))
	return c, err
}

// namesPrerequisite matches the refusals of a valid value that lacks something.
var namesPrerequisite = regexp.MustCompile(`has no effect without| needs? | requires | is set without |remove either it`)

// classify returns nil if a key with the given value has an effect, is refused, or has a reader.
func (e *effects) classify(key conf.Key, value string, entry keyEntry) error {
	text := e.with(key.Path, value)
	if entry.reader != "" {
		return e.checkReader(key, text, entry.reader)
	}
	c, err := e.apply(text)
	switch {
	case err != nil && !namesPrerequisite.MatchString(err.Error()):
		return fmt.Errorf("give it a valid sample in keys.txt: %w", err)
	case err != nil:
		e.logf("%s = %s is refused: %v", key.Path, value, err)
		return nil
	}
	step := e.firstDifference(c)
	if step == "" {
		return errNoEffect
	}
	e.logf("%s = %s changes %s", key.Path, value, step)
	return nil
}

// logf shows the evidence for a key with -v. It would bury the failures otherwise.
func (e *effects) logf(format string, args ...any) {
	if testing.Verbose() {
		e.t.Logf(format, args...)
	}
}

// checkReader checks that a file is accepted, and that the code in a directory reads the key's field or the named one.
func (e *effects) checkReader(key conf.Key, text, reader string) error {
	file, err := conf.Parse("sample", []byte(text))
	if err == nil {
		err = file.CheckDormant("sample")
	}
	if err != nil {
		return fmt.Errorf("give it a valid sample in keys.txt, or remove its reader: %w", err)
	}
	dir, field, _ := strings.Cut(reader, " ")
	if e.sources[dir] == "" {
		names, _ := filepath.Glob(filepath.Join(checkout.Root(e.t), dir, "*.go"))
		for _, name := range names {
			source, err := os.ReadFile(name)
			if err != nil {
				return err
			}
			if !strings.HasSuffix(name, "_test.go") && !strings.HasSuffix(name, "_gen.go") {
				e.sources[dir] += string(source)
			}
		}
	}
	if field = cmp.Or(field, key.Field.Name); !regexp.MustCompile(`\.` + field + `\b`).MatchString(e.sources[dir]) {
		return fmt.Errorf("nothing in %s reads %s", dir, field)
	}
	return nil
}

// firstDifference returns the first step of the scenario whose outcome is not that under the base file, or "".
func (e *effects) firstDifference(c *handlertest.Core) string {
	i := 0
	for step, outcome := range e.observe(c) {
		if outcome != e.transcript[i] {
			return step
		}
		i++
	}
	return ""
}

// observe lets the nodes register, and yields each step with its outcome: what happens to each job in an empty cluster,
// and then to all of them together.
func (e *effects) observe(c *handlertest.Core) iter.Seq2[string, string] {
	return func(yield func(step, outcome string) bool) {
		found := partition.Hardware{Boards: 1, Sockets: 2, CoresPerSocket: 4, ThreadsPerCore: 2, CPUs: 16, MemoryMB: 16000, TmpDiskMB: 1000}
		for _, n := range slices.Collect(c.Snapshot().Nodes()) {
			c.MustApply(e.t, &state.NodeRegister{Name: n.Name, BootID: "b", Journal: "j", Found: found, GRES: partition.Node{GRES: n.GRES}})
		}
		for _, line := range e.jobs {
			id, outcome := e.submit(c, line)
			if !yield("the admission of "+line, outcome) || !yield("the plan for "+line, e.schedule(c, false)) {
				return
			}
			if id != 0 {
				c.MustApply(e.t, &state.Terminate{Targets: []state.Target{{Job: id}}, FinalState: job.Cancelled})
			}
		}
		for _, line := range e.jobs {
			if _, outcome := e.submit(c, line); !yield("the admission behind other jobs of "+line, outcome) {
				return
			}
		}
		for range 2 {
			c.Time += job.Time(time.Minute.Milliseconds())
			if !yield("the plan for all jobs", e.schedule(c, true)) {
				return
			}
		}
	}
}

// submit submits a line of jobs.txt, and describes the refusal or the job.
func (e *effects) submit(c *handlertest.Core, line string) (job.ID, string) {
	words := strings.Fields(line)
	uid := map[string]uint32{"root": 0, "alice": 1000, "bob": 1001, "carol": 1002}[words[0]]
	o := opt.NewOptions(&opt.Input{Program: opt.Sbatch, Now: time.Unix(0, 0)})
	given, _, err := opt.Getopt(words[1:], opt.Flags(opt.Sbatch), true)
	if err = errors.Join(err, o.Apply(given, opt.FromCommandLine), o.Finish()); err != nil {
		e.t.Fatalf("%s: %v", line, err)
	}
	req := handlertest.MinimalSubmit()
	j := &req.Jobs[0]
	j.Request = o.Job
	j.Request.Batch.WorkDir = "/tmp"
	names, _ := slurm.PropagatedLimits("")
	j.Request.Batch.Rlimits, _ = slurm.ReadLimits(names, func(int) (uint64, error) { return 1, nil })
	var reply api.SubmitReply
	if err := c.Call(e.t, uid, api.MethodSubmit, req, &reply); err != nil {
		return 0, err.Error()
	}
	return reply.Jobs[0], fmt.Sprintf("%q %x", reply.Messages, wire.Encode(nil, c.Snapshot().Job(reply.Jobs[0])))
}

// schedule runs a cycle and describes its plan. If commit is set, the jobs start.
func (e *effects) schedule(c *handlertest.Core, commit bool) string {
	snap := c.Snapshot()
	plan := sched.Schedule(feed.New().Update(snap), c.Time, sched.Budget{})
	description, err := json.Marshal(plan.Diagnoses)
	if err != nil {
		e.t.Fatal(err)
	}
	for _, command := range feed.Commands(plan, snap) {
		description = wire.Encode(description, command)
		if commit {
			c.MustApply(e.t, command)
		}
	}
	return string(description)
}
