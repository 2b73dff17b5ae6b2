package rest

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/internal/version"
	"muster/test/framework/poll"
)

func TestNodes(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	id := s.admin.sbatch("-w", "n1", "--gpus=1", "--wrap", "sleep 600")
	s.admin.awaitState(id, "RUNNING")

	list := get[pages.NodeMap](s.admin, "/api/v1/ui/nodes?state=mixed")
	if list.Total != 4 || len(list.Nodes) != 1 || !slices.Equal(list.Nodes[0].GPUStates, []string{"allocated", "free"}) {
		t.Errorf("got %+v, want n1 of 4 nodes, with its first GPU allocated", list)
	}
	if idle := collect(t, s.admin.api().Nodes(t.Context(), v1.NodeFilter{State: v1.NodeIdle})); len(idle) != 3 || idle[0].Name != "n2" {
		t.Errorf("got the idle nodes %+v, want n2 to n4", idle)
	}

	s.admin.expect(http.StatusNoContent, http.MethodPost, "/api/v1/nodes/n1/drain", map[string]string{"reason": "fan"})
	node := s.admin.getNode("n1")
	if node.SlurmState != "draining" || len(node.Jobs) != 1 || len(node.Devices) != 2 || !slices.Equal(node.Actions, []string{"resume"}) {
		t.Errorf("got %+v, want a draining node with a job and two GPUs", node)
	}
	if got := node.History[0]; got.Type != "node.drained" || got.Detail != "fan" || got.User != s.admin.user {
		t.Errorf("got the change %+v, want the drain by %s", got, s.admin.user)
	}
	s.admin.expect(http.StatusNoContent, http.MethodPost, "/api/v1/nodes/n1/resume", nil)
	if got := s.admin.run("sinfo", "-h", "-n", "n1", "-o", "%T"); got != "mixed" {
		t.Errorf("after the resume, sinfo shows %q, want mixed", got)
	}

	s.admin.awaitState(s.admin.sbatch("-w", "n2", "--gpus=2", "--wrap", "sleep 600"), "RUNNING")
	if got := s.admin.getNode("n2"); got.State != v1.NodeAllocated || got.SlurmState != "mixed" {
		t.Errorf("got %+v, want a mixed node in the class allocated", got)
	}

	health := get[v1.HealthReport](s.admin, "/api/v1/health?nodes=n[1-2]")
	if len(health.Nodes) != 2 || health.Breaker.State != "closed" {
		t.Errorf("got the health %+v, want two nodes and a closed breaker", health)
	}
	telemetry := get[v1.Telemetry](s.admin, "/api/v1/telemetry?by=node,job,gpu&job="+id)
	if len(telemetry.Nodes) != 1 || len(telemetry.Jobs) != 1 || telemetry.Summary.GPUs.Allocated != 1 {
		t.Errorf("got the telemetry %+v, want one node, job and allocated GPU", telemetry)
	}

	if node.System.Version != version.Number || s.admin.run("sinfo", "-h", "-n", "n1", "-o", "%v") != api.SlurmVersion {
		t.Errorf("the node has the version %q, want Muster's here and Slurm's in sinfo", node.System.Version)
	}
	out := s.WithEnv("SLURM_JWT="+s.admin.token).Run(t.Context(), s.dir, "", "srun", "true")
	if !strings.Contains(out.Stderr, "unset SLURM_JWT") {
		t.Errorf("srun with a token printed %q, want the remedy", out.Stderr)
	}
	testMaintenance(t, s)

	s.admin.expect(http.StatusNotFound, http.MethodGet, "/api/v1/nodes/n9", nil)
	s.admin.expect(http.StatusBadRequest, http.MethodGet, "/api/v1/telemetry?by=rack", nil)
	s.admin.expect(http.StatusBadRequest, http.MethodPost, "/api/v1/nodes/n1/drain", map[string]string{"reason": " "})
	s.admin.expect(http.StatusNotFound, http.MethodPost, "/api/v1/nodes/ALL/drain", map[string]string{"reason": "fan"})
}

// testMaintenance takes the idle nodes n3 and n4 through a maintenance.
func testMaintenance(t *testing.T, s *site) {
	reason := map[string]string{"reason": "firmware"}
	s.admin.expect(http.StatusNotFound, http.MethodPost, "/api/v1/nodes/n[3-9]/drain", reason)
	if got := s.admin.run("sinfo", "-hR"); got != "" {
		t.Errorf("a list with an unknown node drained %q", got)
	}
	s.admin.expect(http.StatusNoContent, http.MethodPost, "/api/v1/nodes/n[3-4]/drain", reason)
	if got := s.admin.run("sinfo", "-hR", "-o", "%N %E"); got != "n[3-4] firmware" {
		t.Errorf("sinfo -R shows %q", got)
	}
	s.admin.expect(http.StatusNoContent, http.MethodPost, "/api/v1/nodes/n[3-4]/resume", nil)

	start := time.Now().Add(time.Hour).Truncate(time.Second)
	s.admin.expect(http.StatusNoContent, http.MethodPost, "/api/v1/reservations", map[string]any{"name": "firmware", "nodes": "n[3-4]", "start_time": start, "duration_seconds": 90 * 60})
	got := get[pages.Plan](s.admin, "/api/v1/ui/plan").Reservations
	if len(got) != 1 || !got[0].Maintenance || got[0].NodeCount != 2 || !got[0].Periods[0].Start.Equal(start) || got[0].Periods[0].End.Sub(start) != 90*time.Minute {
		t.Errorf("got the reservations %+v, want 90 minutes of maintenance from %s", got, start)
	}
	s.admin.expect(http.StatusNoContent, http.MethodDelete, "/api/v1/reservations/firmware", nil)

	s.Fault("n3", "xid", "--gpu", "0", "--code", "79")
	poll.Until(t, "the condition is cleared", func() bool {
		body := s.admin.expect(http.StatusOK, http.MethodPost, "/api/v1/health/clear", map[string]string{"nodes": "n3", "check": "xid"})
		return strings.Contains(string(body), `"cleared":"n3"`)
	})
}

func TestNodes_Privileges(t *testing.T) {
	t.Parallel()
	s := newSite(t, `private_data = ["nodes"]`)
	user := s.stranger(t)
	for _, path := range []string{"/api/v1/nodes", "/api/v1/ui/nodes", "/api/v1/nodes/n1", "/api/v1/health"} {
		user.expect(http.StatusForbidden, http.MethodGet, path, nil)
	}
	if got := get[v1.Telemetry](user, "/api/v1/telemetry"); got.Summary != nil || len(got.Nodes) > 0 {
		t.Errorf("got the telemetry %+v, want no nodes", got)
	}
	reason := map[string]string{"reason": "fan"}
	user.expect(http.StatusForbidden, http.MethodPost, "/api/v1/nodes/n1/drain", reason)
	user.expect(http.StatusForbidden, http.MethodPost, "/api/v1/nodes/n1/resume", nil)
	user.expect(http.StatusForbidden, http.MethodPost, "/api/v1/health/clear", map[string]string{"nodes": "n1"})
	user.expect(http.StatusForbidden, http.MethodPost, "/api/v1/reservations", map[string]any{"name": "x", "nodes": "n1", "start_time": time.Now(), "duration_seconds": 60})

	s.admin.run("sacctmgr", "-i", "add", "account", "staff")
	s.admin.run("sacctmgr", "-i", "add", "user", user.user, "account=staff", "adminlevel=operator")
	user.expect(http.StatusNoContent, http.MethodPost, "/api/v1/nodes/n1/drain", reason)
	if got := get[pages.NodeMap](user, "/api/v1/ui/nodes?state=drain&format=table"); got.Matched != 1 {
		t.Errorf("after an operator's drain, got %d drained nodes, want 1", got.Matched)
	}
	if got := get[pages.NodeSet](user, "/api/v1/ui/node-set?nodes=n1,n2,n1"); got.Count != 2 || got.Disabled.Names != "n1" || got.InService.Names != "n2" {
		t.Errorf("got %+v, want n1 to resume and n2 to drain", got)
	}
	if got := get[pages.NodeSet](user, "/api/v1/ui/node-set?nodes=n1,x"); !strings.Contains(got.Problem, `"x" does not exist`) {
		t.Errorf("got %+v for an unknown node", got)
	}
}
