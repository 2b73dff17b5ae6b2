package nodes

import (
	"strings"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/internal/version"
	"muster/state"
)

func TestRollout_RefusesBadRequestsAndAuditsGoodOnes(t *testing.T) {
	c := newCore(t)
	c.MustApply(t, &state.RaiseVersion{To: version.Newest})
	c.SetAdminLevel(t, "bob", accounting.Operator)
	start := func(uid uint32, edit func(*api.RolloutRequest)) error {
		req := &api.RolloutRequest{Action: "start", Nodes: "ALL", MaxConcurrent: 2, Program: "/bin/sh", TimeoutSeconds: 60}
		edit(req)
		return c.Call(t, uid, api.MethodChangeRollout, req, &api.Empty{})
	}
	refuse := func(want string, uid uint32, edit func(*api.RolloutRequest)) {
		t.Helper()
		if err := start(uid, edit); err == nil || !strings.Contains(err.Error(), want) || c.Snapshot().Rollout() != nil {
			t.Errorf("got %v and the update %v, want only an error with %q", err, c.Snapshot().Rollout(), want)
		}
	}
	unchanged := func(*api.RolloutRequest) {}
	refuse("RebootProgram", 0, unchanged)
	cluster := *c.Snapshot().Cluster()
	cluster.Programs.Reboot = "/sbin/reboot"
	c.MustApply(t, &state.Configure{Cluster: cluster})
	refuse("only an administrator", 1000, unchanged)
	refuse("only an administrator", 1001, unchanged)
	refuse(`"n3" does not exist`, 0, func(r *api.RolloutRequest) { r.Nodes = "n[1-3]" })
	refuse("--max-concurrent", 0, func(r *api.RolloutRequest) { r.MaxConcurrent = 0 })
	refuse("absolute path", 0, func(r *api.RolloutRequest) { r.Program = "update.sh" })
	refuse("not executable", 0, func(r *api.RolloutRequest) { r.Program = t.TempDir() })
	refuse("--timeout", 0, func(r *api.RolloutRequest) { r.TimeoutSeconds = 0 })
	refuse("unknown action", 0, func(r *api.RolloutRequest) { r.Action = "stop" })
	refuse("muster rollout start", 0, func(r *api.RolloutRequest) { r.Action = "pause" })

	if err := start(0, unchanged); err != nil {
		t.Fatal(err)
	}
	const want = "0: muster rollout start --max-concurrent 2 --program /bin/sh --timeout 60s ALL | node n[1-2] Rollout=>running\n"
	if got := c.AuditLog(); got != want {
		t.Errorf("got the audit log %q, want %q", got, want)
	}
}
