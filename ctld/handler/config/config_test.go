package config

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/ctld/handler/admit"
	"muster/ctld/service"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/handlertest"
)

const fileInForce = `name = "test"
[[controller]]
name = "c1"
[[node]]
names = "n[1-3]"
cpus = 8
memory = "4000M"
[[partition]]
name = "debug"
[[partition]]
name = "long"
nodes = "n[1-2]"
`

func edited(pairs ...string) *api.ConfigureRequest {
	return &api.ConfigureRequest{Name: "new.toml", Source: strings.NewReplacer(pairs...).Replace(fileInForce)}
}

func TestConfigurePreviews(t *testing.T) {
	c := handlertest.OfFile(t, fileInForce, Methods(), admit.Methods())
	c.Running(t, "n3")
	c.Must(t, &state.NodeUnresponsive{Nodes: []job.NodeID{c.Snapshot().NodeNamed("n2").ID}})
	weight := uint32(9)
	c.Must(t, &state.NodeAdmin{Names: []string{"n1"}, Weight: &weight})
	debug := *c.Snapshot().Partition("debug")
	debug.MaxTime = 5
	c.Must(t, &state.Partition{Value: debug})
	made := partition.Partition{Name: "made", NodeList: "n1"}
	c.Must(t, &state.Partition{Value: made})
	lines := func(s ...string) []string { return s }
	always := lines("partition debug: what was changed with scontrol goes back", "partition made: was made with scontrol and goes", "node n1: weight and features that were changed", "node n2: does not answer")
	for name, x := range map[string]struct {
		req           *api.ConfigureRequest
		same          bool
		changes, ends []string
		effects       []string // before those that are always there
	}{
		"the same":     {req: edited(), same: true},
		"a comment":    {req: edited("[[node]]", "# hm\n[[node]]")},
		"a node added": {req: edited("n[1-3]", "n[1-4]"), changes: lines("+ node n4:"), effects: lines("node n4: gets jobs once")},
		"a node gone":  {req: edited("n[1-3]", "n[1-2]"), changes: lines("- node n3"), ends: lines("job 1 on n3: the node would be removed")},
		"a port":       {req: edited(`"4000M"`, "\"4000M\"\nport = 7"), changes: lines("~ node n[1-3]: port: 6818 -> 7"), effects: lines("node n[1-3]: its daemon does not take port from the cluster file: restart it with --steps")},
		"a bind":       {req: edited(`"4000M"`, "\"4000M\"\nbind = \"::1\""), changes: lines("~ node n[1-3]: bind:"), effects: lines("node n[1-3]: its daemon does not take bind")},
		"a directory":  {req: edited(`"4000M"`, "\"4000M\"\ndata_dir = \"/d\""), changes: lines("~ node n[1-3]: data_dir:"), effects: lines("node n[1-3]: its daemon does not take data_dir")},
		"devices":      {req: edited(`"4000M"`, "\"4000M\"\ngres = \"gpu:2\""), changes: lines("~ node n[1-3]: gres: (none) -> [gpu:2]")},
		"less memory":  {req: edited(`"4000M"`, `"9M"`), changes: lines("~ node n[1-3]: memory: 4000 -> 9"), ends: lines("job 1 on n3: jobs hold 10 MB, the node would have 9")},
		"an option":    {req: edited("[[node]]", "[[option]]\nname = \"image\"\nhelp = \"x\"\n[[node]]"), changes: lines("+ option image")},
		"records go":   {req: edited("[[node]]", "[limits]\nkeep_jobs = 3\n[[node]]"), changes: lines("~ limits: keep_jobs: 0 -> 3"), effects: lines("records of jobs that ended more than 3 months before this one are deleted")},
		"no partition": {req: edited("debug", "other"), changes: lines("+ partition other", "- partition debug"), effects: lines("partition debug is gone: 1 jobs that run in it run on")},
	} {
		t.Run(name, func(t *testing.T) {
			var got api.ConfigureReply
			if err := c.Call(t, 0, api.MethodConfigure, x.req, &got); err != nil {
				t.Fatal(err)
			}
			effects := x.effects
			if !x.same {
				for _, l := range always {
					if name != "no partition" || !strings.HasPrefix(l, "partition debug") {
						effects = append(effects, l)
					}
				}
			}
			if got.Same != x.same || !begin(got.Changes, x.changes) || !begin(got.Ends, x.ends) || !begin(got.Effects, effects) || got.Serial != 1 {
				t.Errorf("got  %+v\nwant %q, %q, %q", got, x.changes, effects, x.ends)
			}
		})
	}
	if n := len(c.Snapshot().Configurations()); n != 1 {
		t.Errorf("looking made %d configurations", n)
	}
}

// Earlier versions stored the names of the nodes in place of ALL.
func TestAllNodesByNameIsNoChangeByHand(t *testing.T) {
	c := handlertest.OfFile(t, fileInForce, Methods())
	earlier := *c.Snapshot().Cluster()
	earlier.Partitions = slices.Clone(earlier.Partitions)
	earlier.Partitions[0].NodeList = "n[1-3]"
	c.Must(t, &state.Configure{Cluster: earlier})
	var got api.ConfigureReply
	if err := c.Call(t, 0, api.MethodConfigure, edited("[[node]]", "# hm\n[[node]]"), &got); err != nil || len(got.Effects) > 0 {
		t.Errorf("effects %q (%v)", got.Effects, err)
	}
}

// begin tells whether each line begins as wanted.
func begin(got, want []string) bool {
	return slices.EqualFunc(got, want, strings.HasPrefix)
}

func TestConfigureRefuses(t *testing.T) {
	commit := func(r *api.ConfigureRequest) *api.ConfigureRequest {
		r.Commit = true
		return r
	}
	old := edited("n[1-3]", "n[1-4]")
	old.Base = 7
	for name, x := range map[string]struct {
		uid  uint32
		req  *api.ConfigureRequest
		kind api.ErrorKind
		says []string
	}{
		"a user":               {1000, edited("n[1-3]", "n[1-4]"), api.ErrDenied, []string{"Invalid user id"}},
		"an operator":          {1001, edited("n[1-3]", "n[1-4]"), api.ErrDenied, []string{"Invalid user id"}},
		"a fault":              {0, edited("cpus = 8", "cpus = 8\ncpsu = 9"), api.ErrInvalid, []string{"new.toml:7: unknown key cpsu in [[node]]"}},
		"no text":              {0, &api.ConfigureRequest{Name: "x"}, api.ErrInvalid, []string{"without any text"}},
		"an option of Slurm":   {0, edited("[[node]]", "[[option]]\nname = \"time\"\nhelp = \"x\"\n[[node]]"), api.ErrInvalid, []string{"Slurm has an option --time"}},
		"another name":         {0, edited(`"test"`, `"other"`), api.ErrInvalid, []string{"the name of a cluster", "stays"}},
		"another controller":   {0, edited(`"c1"`, `"c2"`), api.ErrInvalid, []string{"controller c2", "controllers are not changed"}},
		"nothing to undo":      {0, &api.ConfigureRequest{Before: true}, api.ErrState, []string{"no configuration before"}},
		"an unknown one":       {0, &api.ConfigureRequest{Undo: 9}, api.ErrNotFound, []string{"configuration 9 is not remembered"}},
		"a running job":        {0, edited("n[1-3]", "n[1-2]"), api.ErrState, []string{"job 1 on n3: the node would be removed"}},
		"another was in force": {0, old, api.ErrState, []string{"is now version 1", "based on version 7"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := handlertest.OfFile(t, fileInForce, Methods(), admit.Methods())
			c.Running(t, "n3")
			c.Admin(t, "bob", accounting.Operator)
			err := c.Call(t, x.uid, api.MethodConfigure, commit(x.req), &api.ConfigureReply{})
			var e *api.Error
			if !errors.As(err, &e) || e.Kind != x.kind {
				t.Fatalf("got %v, want kind %v", err, x.kind)
			}
			for _, s := range x.says {
				if !strings.Contains(e.Text, s) {
					t.Errorf("it says %q, want %q in it", e.Text, s)
				}
			}
			if n := len(c.Snapshot().Configurations()); n != 1 {
				t.Errorf("a refused file made %d configurations", n)
			}
		})
	}
}

// An administrator who is not root applies, forces, and goes back and forth.
func TestConfigureAndUndo(t *testing.T) {
	c := handlertest.OfFile(t, fileInForce, Methods(), admit.Methods())
	id := c.Running(t, "n3")
	c.Admin(t, "bob", accounting.Administrator)
	do := func(r *api.ConfigureRequest) api.ConfigureReply {
		t.Helper()
		var reply api.ConfigureReply
		r.Commit = true
		if err := c.Call(t, 1001, api.MethodConfigure, r, &reply); err != nil {
			t.Fatal(err)
		}
		return reply
	}
	without := edited("n[1-3]", "n[1-2]")
	without.Force = true
	without.Base = 1
	if got := do(without); got.Serial != 2 {
		t.Errorf("forced: %+v", got)
	}
	if got := c.Snapshot().Job(id).State; got != job.NodeFail && got != job.Pending {
		t.Errorf("the job is %s", got)
	}
	if got := do(&api.ConfigureRequest{Before: true}); got.Serial != 3 || got.Undo != 1 || !begin(got.Changes, []string{"+ node n3"}) {
		t.Errorf("undo: %+v", got)
	}
	if got := do(&api.ConfigureRequest{Before: true}); got.Serial != 4 || got.Undo != 2 || c.Snapshot().NodeNamed("n3") != nil {
		t.Errorf("undo of the undo: %+v", got)
	}
	if got := do(&api.ConfigureRequest{Undo: 1}); got.Serial != 5 || c.Snapshot().Cluster().Source != fileInForce {
		t.Errorf("back to the first: %+v", got)
	}
	if got := do(edited()); !got.Same || got.Serial != 5 {
		t.Errorf("the same again: %+v", got)
	}
	now := c.Snapshot().Configuration()
	if now.By.User != "bob" || now.Undo != 1 || now.Forced || c.Snapshot().NodeNamed("n3").State != partition.NodeUnknown {
		t.Errorf("in force: %+v", now)
	}
}

// A controller that is added has to be in the cluster file, which is applied again later.
func TestTheFileFollowsTheMembers(t *testing.T) {
	c := handlertest.OfFile(t, fileInForce, Methods())
	c.Members = []service.Controller{{Name: "c2", Address: "c2:6817", Votes: true}}
	for table, ok := range map[string]bool{`"c1"`: true, `"c2"`: true, `"c3"`: false, "\"c2\"\nport = 7": false} {
		if err := c.Call(t, 0, api.MethodConfigure, edited(`"c1"`, table), new(api.ConfigureReply)); (err == nil) != ok {
			t.Errorf("controller %s: %v, want it accepted: %t", table, err, ok)
		}
	}
}
