package admin

import (
	"context"
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/handler/admit"
	"muster/internal/version"
	"muster/state"
	"muster/test/framework/handlertest"
)

// upgradingCore has controllers that support the given versions, where 0 is one that does not respond. It only
// notes a new cluster version, which this build could not apply.
type upgradingCore struct {
	*handlertest.Core
	newest []version.Cluster
	raised version.Cluster
}

func (c *upgradingCore) Builds(context.Context) (list []api.DaemonBuild) {
	for i, v := range c.newest {
		list = append(list, api.DaemonBuild{Kind: api.DaemonController, Name: string(rune('a' + i)), Build: api.Build{Release: "r", Newest: v}, IsResponding: v != 0})
	}
	return append(list, api.DaemonBuild{Kind: api.DaemonAgent, Name: "login", Build: api.Build{Newest: 9}, IsResponding: true})
}

func (c *upgradingCore) Propose(ctx context.Context, e state.Envelope, blobs ...state.Blob) (state.Result, uint64, error) {
	command, err := e.Decode()
	if raise, ok := command.(*state.RaiseVersion); ok {
		c.raised = raise.To
		return state.Result{}, 0, err
	}
	return c.Core.Propose(ctx, e, blobs...)
}

func TestFinalize_NeedsEveryController(t *testing.T) {
	for _, tt := range []struct {
		name    string
		uid     uint32
		newest  []version.Cluster
		raised  version.Cluster
		refusal string
	}{
		{name: "all upgraded", newest: []version.Cluster{2, 2, 2}, raised: 2},
		{name: "none upgraded", newest: []version.Cluster{1, 1, 1}},
		{name: "one is old", newest: []version.Cluster{2, 1, 2}, refusal: "controller b runs r, which supports only version 1"},
		{name: "one is down", newest: []version.Cluster{2, 2, 0}, refusal: "controller c does not respond"},
		{name: "ordinary user", uid: 1000, newest: []version.Cluster{2, 2, 2}, refusal: "denied"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := &upgradingCore{Core: handlertest.New(t, Methods()), newest: tt.newest}
			err := c.CallOn(t, c, tt.uid, api.MethodFinalize, new(api.Empty), new(api.FinalizeReply))
			if (err == nil) != (tt.refusal == "") || err != nil && !strings.Contains(err.Error(), tt.refusal) || c.raised != tt.raised {
				t.Errorf("got version %d and error %v, want %d and %q", c.raised, err, tt.raised, tt.refusal)
			}
		})
	}
}

func TestUpgradeDrain_ChecksRequest(t *testing.T) {
	c := handlertest.New(t, Methods())
	for uid, refusal := range map[uint32]string{1000: "only an administrator", 0: `"n3" does not exist`} {
		err := c.Call(t, uid, api.MethodUpgradeDrain, &api.UpgradeDrainRequest{Nodes: "n[1-3]"}, new(api.Empty))
		if err == nil || !strings.Contains(err.Error(), refusal) {
			t.Errorf("user %d: got %v, want %q", uid, err, refusal)
		}
	}
}

func TestUpgradeDrain_EndsWithOldShepherdAndKeepsOtherDrains(t *testing.T) {
	register := func(boot, release string, newest version.Cluster) state.Command {
		return &state.NodeRegister{Name: "n1", BootID: boot, Journal: "j", Version: release, NewestVersion: newest}
	}
	update := func(to string, reason *string) state.Command {
		return &state.UpdateNodes{Names: []string{"n1"}, State: to, Reason: reason}
	}
	drain := &state.UpdateNodes{Names: []string{"n1"}, DrainOlderThan: 2}
	upgraded, replaced := register("b", "new", 1), register("b", "new", 2)
	epilog := &state.AttemptReport{Job: 1, Node: "n1", BootID: "b", Ended: true, Released: true, DrainReason: "epilog"}
	reboot := &state.Reboot{Names: []string{"n1"}, ASAP: true}
	for name, tt := range map[string]struct {
		commands []state.Command
		reason   string // "" if the node must be in service
	}{
		"daemon restarts":   {[]state.Command{drain, upgraded}, "Finishing upgrade"},
		"shepherd replaced": {[]state.Command{drain, drain, replaced}, ""},
		"replaced first":    {[]state.Command{replaced, drain}, ""},
		"rolled back":       {[]state.Command{drain, register("b", "old", 1)}, ""},
		"resumed":           {[]state.Command{drain, update("RESUME", nil)}, ""},
		"drained before":    {[]state.Command{update("DRAIN", new("fan")), drain, replaced}, "fan"},
		"drained meanwhile": {[]state.Command{drain, update("DRAIN", new("fan")), replaced}, "fan"},
		"set down":          {[]state.Command{drain, update("DOWN", new("fan")), replaced}, "fan"},
		"epilog fails":      {[]state.Command{drain, epilog, replaced}, "epilog"},
		"reboot is due":     {[]state.Command{drain, reboot, replaced}, "Reboot ASAP"},
		"rebooted":          {[]state.Command{drain, reboot, register("b2", "new", 2)}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c := handlertest.New(t, admit.Methods())
			c.MustApply(t, upgraded)
			c.RunJob(t, "n1")
			for _, command := range tt.commands {
				c.MustApply(t, command)
			}
			if n := c.Snapshot().NodeByName("n1"); n.Reason != tt.reason || n.Available() != (tt.reason == "") {
				t.Errorf("got available %t with reason %q, want reason %q", n.Available(), n.Reason, tt.reason)
			}
		})
	}
}
