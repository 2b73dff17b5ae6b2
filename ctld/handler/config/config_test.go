package config

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/conf"
	"muster/ctld/handler/admit"
	"muster/ctld/service"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/framework/handlertest"
)

const activeConfig = `name = "test"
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
	return &api.ConfigureRequest{Name: "new.toml", Source: strings.NewReplacer(pairs...).Replace(activeConfig)}
}

func TestConfigure_Preview(t *testing.T) {
	c := handlertest.NewFromConfig(t, activeConfig, Methods(), admit.Methods())
	c.RunJob(t, "n3")
	c.MustApply(t, &state.NodeUnresponsive{Nodes: []job.NodeID{c.Snapshot().NodeByName("n2").ID}})
	weight := uint32(9)
	c.MustApply(t, &state.UpdateNodes{Names: []string{"n1"}, Weight: &weight})
	debug := *c.Snapshot().Partition("debug")
	debug.MaxTime = 5
	c.MustApply(t, &state.SetPartition{Value: debug})
	made := partition.Partition{Name: "made", NodeList: "n1"}
	c.MustApply(t, &state.SetPartition{Value: made})
	lines := func(s ...string) []string { return s }
	drift := lines("~ node n1: Weight: 9 -> 1 (", "~ partition debug: MaxTime: 5 -> UNLIMITED (", "- partition made (")
	for name, tt := range map[string]struct {
		req           *api.ConfigureRequest
		changes, ends []string
		effects       []string
	}{
		"the same":     {req: edited()},
		"a comment":    {req: edited("[[node]]", "# hm\n[[node]]")},
		"a node added": {req: edited("n[1-3]", "n[1-4]"), changes: lines("+ node n4:"), effects: lines("node n4: will receive jobs once")},
		"a node gone":  {req: edited("n[1-3]", "n[1-2]"), changes: lines("- node n3"), ends: lines("node n3: removal revokes the certificate", "job 1 on n3: the node would be removed")},
		"a port":       {req: edited(`"4000M"`, "\"4000M\"\nport = 7"), changes: lines("~ node n[1-3]: port: 6818 -> 7"), effects: lines("node n[1-3]: the daemon does not read port from cluster.toml; restart it with --steps")},
		"a bind":       {req: edited(`"4000M"`, "\"4000M\"\nbind = \"::1\""), changes: lines("~ node n[1-3]: bind:"), effects: lines("node n[1-3]: the daemon does not read bind")},
		"a directory":  {req: edited(`"4000M"`, "\"4000M\"\ndata_dir = \"/d\""), changes: lines("~ node n[1-3]: data_dir:"), effects: lines("node n[1-3]: the daemon does not read data_dir")},
		"devices":      {req: edited(`"4000M"`, "\"4000M\"\ngres = \"gpu:2\""), changes: lines("~ node n[1-3]: gres: (none) -> [gpu:2]", "~ partition debug: tres_billing_weights:", "~ partition long: tres_billing_weights:")},
		"less memory":  {req: edited(`"4000M"`, `"9M"`), changes: lines("~ node n[1-3]: memory: 4000 -> 9", "~ policy: def_mem_per_cpu: 475 -> 1"), ends: lines("job 1 on n3: jobs hold 10 MB, the node would have 9")},
		"an option":    {req: edited("[[node]]", "[[option]]\nname = \"image\"\nhelp = \"x\"\n[[node]]"), changes: lines("+ option image")},
		"records go":   {req: edited("[[node]]", "[limits]\nkeep_jobs = 3\n[[node]]"), changes: lines("~ limits: keep_jobs: 0 -> 3"), effects: lines("records of finished jobs from more than 3 months before the current month will be permanently deleted")},
		"no partition": {req: edited("debug", "other"), changes: lines("+ partition other", "- partition debug"), effects: lines("partition debug is removed: 1 running jobs will keep running")},
	} {
		t.Run(name, func(t *testing.T) {
			var got api.ConfigureReply
			if err := c.Call(t, 0, api.MethodConfigure, tt.req, &got); err != nil {
				t.Fatal(err)
			}
			effects := append(tt.effects, "node n2: not responding", "muster conf undo does not bring back")
			changes := slices.Concat(tt.changes, drift)
			if name == "no partition" {
				changes = slices.DeleteFunc(changes, func(line string) bool { return strings.HasPrefix(line, "~ partition debug") })
			}
			if got.Unchanged || !hasPrefixes(got.Changes, changes) || !hasPrefixes(got.Displaced, tt.ends) || !hasPrefixes(got.Effects, effects) || got.Serial != 1 {
				t.Errorf("got  %+v\nwant %q, %q, %q", got, changes, effects, tt.ends)
			}
		})
	}
	if n := len(c.Snapshot().Configurations()); n != 1 {
		t.Errorf("got %d configurations after previews, want 1", n)
	}
}

func TestConfigure_PreviewRemovedGRES(t *testing.T) {
	c := handlertest.NewFromConfig(t, edited(`"4000M"`, "\"4000M\"\ngres = \"gpu:2\"").Source, Methods())
	var got api.ConfigureReply
	if err := c.Call(t, 0, api.MethodConfigure, edited(), &got); err != nil {
		t.Fatal(err)
	}
	if !hasPrefixes(got.Effects, []string{"node n[1-3]: will offer the GPUs that it detects"}) {
		t.Errorf("effects: %q", got.Effects)
	}
}

// Earlier versions stored node names in place of ALL. That must not be reported as a change made
// with scontrol.
func TestConfigure_ExpandedNodeListIsNotReverted(t *testing.T) {
	c := handlertest.NewFromConfig(t, activeConfig, Methods())
	earlier := *c.Snapshot().Cluster()
	earlier.Partitions = slices.Clone(earlier.Partitions)
	earlier.Partitions[0].NodeList = "n[1-3]"
	c.MustApply(t, &state.Configure{Cluster: earlier})
	var got api.ConfigureReply
	if err := c.Call(t, 0, api.MethodConfigure, edited("[[node]]", "# hm\n[[node]]"), &got); err != nil || len(got.Changes) > 0 {
		t.Errorf("changes %q (%v)", got.Changes, err)
	}
}

// hasPrefixes reports whether each line of got starts with the corresponding line of want.
func hasPrefixes(got, want []string) bool {
	return slices.EqualFunc(got, want, strings.HasPrefix)
}

func TestConfigure_Rejects(t *testing.T) {
	commit := func(r *api.ConfigureRequest) *api.ConfigureRequest {
		r.Commit = true
		return r
	}
	old := edited("n[1-3]", "n[1-4]")
	old.Base = 7
	for name, tt := range map[string]struct {
		uid  uint32
		req  *api.ConfigureRequest
		kind api.ErrorKind
		says []string
	}{
		"a user":               {1000, edited("n[1-3]", "n[1-4]"), api.ErrDenied, []string{"only administrators may"}},
		"an operator":          {1001, edited("n[1-3]", "n[1-4]"), api.ErrDenied, []string{"only administrators may"}},
		"unknown key":          {0, edited("cpus = 8", "cpus = 8\ncpsu = 9"), api.ErrInvalid, []string{"new.toml:7: unknown key cpsu in [[node]]"}},
		"no text":              {0, &api.ConfigureRequest{Name: "x"}, api.ErrInvalid, []string{"file is empty"}},
		"a Slurm option":       {0, edited("[[node]]", "[[option]]\nname = \"time\"\nhelp = \"x\"\n[[node]]"), api.ErrInvalid, []string{"--time conflicts with a built-in option"}},
		"another name":         {0, edited(`"test"`, `"other"`), api.ErrInvalid, []string{"the cluster name", "cannot be changed"}},
		"another controller":   {0, edited(`"c1"`, `"c2"`), api.ErrInvalid, []string{"controller c2", "controllers cannot be changed"}},
		"nothing to undo":      {0, &api.ConfigureRequest{RollbackPrevious: true}, api.ErrState, []string{"no previous configuration"}},
		"unknown serial":       {0, &api.ConfigureRequest{RollbackTo: 9}, api.ErrNotFound, []string{"configuration 9 is not in the history"}},
		"a running job":        {0, edited("n[1-3]", "n[1-2]"), api.ErrState, []string{"job 1 on n3: the node would be removed"}},
		"an idle node":         {0, edited("n[1-3]", "n[1,3]", "n[1-2]", "n1"), api.ErrState, []string{"revoke the certificate", ": n2"}},
		"another was in force": {0, old, api.ErrState, []string{"is now version 1", "based on version 7"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := handlertest.NewFromConfig(t, activeConfig, Methods(), admit.Methods())
			c.RunJob(t, "n3")
			c.Members = []service.Controller{{Name: "c1", Address: "c1:6817", Voter: true}}
			c.SetAdminLevel(t, "bob", accounting.Operator)
			err := c.Call(t, tt.uid, api.MethodConfigure, commit(tt.req), &api.ConfigureReply{})
			var e *api.Error
			if !errors.As(err, &e) || e.Kind != tt.kind {
				t.Fatalf("got %v, want kind %v", err, tt.kind)
			}
			for _, s := range tt.says {
				if !strings.Contains(e.Text, s) {
					t.Errorf("got error %q, want it to contain %q", e.Text, s)
				}
			}
			if n := len(c.Snapshot().Configurations()); n != 1 {
				t.Errorf("got %d configurations after a rejected file, want 1", n)
			}
		})
	}
}

// A non-root administrator can apply, force, undo and redo configurations.
func TestConfigureAndUndo(t *testing.T) {
	c := handlertest.NewFromConfig(t, activeConfig, Methods(), admit.Methods())
	id := c.RunJob(t, "n3")
	c.SetAdminLevel(t, "bob", accounting.Administrator)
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
		t.Errorf("job state is %s, want NODE_FAIL or PENDING", got)
	}
	if got := do(&api.ConfigureRequest{RollbackPrevious: true}); got.Serial != 3 || got.RollbackTo != 1 || !hasPrefixes(got.Changes, []string{"+ node n3"}) {
		t.Errorf("undo: %+v", got)
	}
	if got := do(&api.ConfigureRequest{RollbackPrevious: true}); got.Serial != 4 || got.RollbackTo != 2 || c.Snapshot().NodeByName("n3") != nil {
		t.Errorf("undo of the undo: %+v", got)
	}
	if got := do(&api.ConfigureRequest{RollbackTo: 1}); got.Serial != 5 || c.Snapshot().Cluster().Source != activeConfig {
		t.Errorf("back to the first: %+v", got)
	}
	if got := do(edited()); !got.Unchanged || got.Serial != 5 {
		t.Errorf("the same again: %+v", got)
	}
	now := c.Snapshot().Configuration()
	if now.By.User != "bob" || now.RollbackTo != 1 || now.Forced || c.Snapshot().NodeByName("n3").State != partition.NodeUnknown {
		t.Errorf("active configuration: %+v", now)
	}
}

func TestConfigure_RemovesNodeThatNeverJoined(t *testing.T) {
	c := handlertest.NewFromConfig(t, activeConfig, Methods())
	var reply api.ConfigureReply
	for _, req := range []*api.ConfigureRequest{edited("n[1-3]", "n[1-4]"), {RollbackPrevious: true}} {
		req.Commit = true
		reply = api.ConfigureReply{}
		if err := c.Call(t, 0, api.MethodConfigure, req, &reply); err != nil {
			t.Fatal(err)
		}
	}
	if len(reply.Displaced) > 0 || !hasPrefixes(reply.Effects, []string{"node n4: has not joined"}) || c.Snapshot().NodeByName("n4") != nil {
		t.Errorf("got %+v, want n4 removed with only a note", reply)
	}
}

// A file may change its [[controller]] tables only to match the current members.
func TestConfigure_ControllersMustMatchMembers(t *testing.T) {
	c := handlertest.NewFromConfig(t, activeConfig, Methods())
	c.Members = []service.Controller{{Name: "c2", Address: "c2:6817", Voter: true}}
	for table, ok := range map[string]bool{`"c1"`: true, `"c2"`: true, `"c3"`: false, "\"c2\"\nport = 7": false} {
		if err := c.Call(t, 0, api.MethodConfigure, edited(`"c1"`, table), new(api.ConfigureReply)); (err == nil) != ok {
			t.Errorf("controller %s: %v, want it accepted: %t", table, err, ok)
		}
	}
}

func TestConfigure_NotesDeletedController(t *testing.T) {
	req := edited("[[node]]", "[[controller]]\nname = 'c2'\nvotes = false\n[[node]]")
	c := handlertest.NewFromConfig(t, req.Source, Methods())
	c.Members = []service.Controller{{Name: "c1", Address: "c1:6817", Voter: true}}
	var got api.ConfigureReply
	if err := c.Call(t, 0, api.MethodConfigure, req, &got); err != nil {
		t.Fatal(err)
	}
	if !got.Unchanged || !hasPrefixes(got.Warnings, []string{"new.toml: note: controller c2 "}) {
		t.Errorf("got %+v, want no changes and a note about c2", got)
	}
}

// A controller that joins edits the active text. That is no difference from the file, and reverts nothing.
func TestConfigure_AfterControllerJoined(t *testing.T) {
	c := handlertest.NewFromConfig(t, activeConfig, Methods())
	c.MustApply(t, &state.SetSuspendExclusions{New: partition.SuspendExclusions{Nodes: "n1"}})
	joined, err := conf.Parse("joined", []byte(conf.WithJoinedControllers(activeConfig, []conf.Daemon{{Name: "c2", Addresses: []string{"c2"}, Port: 6817}})))
	if err != nil {
		t.Fatal(err)
	}
	c.MustApply(t, &state.Configure{Cluster: joined.Cluster, ControllersOnly: true})
	c.Members = []service.Controller{{Name: "c1", Address: "c1:6817", Voter: true}, {Name: "c2", Address: "c2:6817"}}
	for _, want := range [][]string{{"~ power: SuspendExcNodes: n1 -> (none)"}, nil} {
		var got api.ConfigureReply
		err := c.Call(t, 0, api.MethodConfigure, &api.ConfigureRequest{Source: activeConfig, Commit: true}, &got)
		if err != nil || !hasPrefixes(got.Changes, want) || got.Unchanged != (want == nil) || got.Serial != 3 {
			t.Errorf("got %+v (%v), want configuration 3 and changes %q", got, err, want)
		}
	}
}

func TestReconfigure_DoesNotRemoveCreatedNodesUnseen(t *testing.T) {
	c := handlertest.NewFromConfig(t, activeConfig, Methods())
	c.MustApply(t, &state.CreateNodes{Nodes: []partition.Node{{Name: "later", Dynamic: &partition.DynamicNode{}}}})
	req := edited()
	req.Commit = true
	req.RejectStale = true
	err := c.Call(t, 0, api.MethodConfigure, req, new(api.ConfigureReply))
	if err == nil || !strings.Contains(err.Error(), "would remove later") || c.Snapshot().NodeByName("later") == nil {
		t.Errorf("got %v, want a refusal that keeps the node", err)
	}
}
