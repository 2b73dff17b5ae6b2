package rest

import (
	"net/http"
	"slices"
	"testing"

	v1 "muster/api/v1"
)

func TestNodes(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	id := s.admin.sbatch("-w", "n1", "--gpus=1", "--wrap", "sleep 600")
	s.admin.awaitState(id, "RUNNING")

	list := get[v1.NodeList](s.admin, "/api/v1/nodes?state=mixed")
	if list.Total != 4 || len(list.Nodes) != 1 || !slices.Equal(list.Nodes[0].GPUStates, []string{"allocated", "free"}) {
		t.Errorf("got %+v, want n1 of 4 nodes, with its first GPU allocated", list)
	}

	s.admin.expect(http.StatusNoContent, http.MethodPost, "/api/v1/nodes/n1/drain", map[string]string{"reason": "fan"})
	node := get[v1.NodeDetail](s.admin, "/api/v1/nodes/n1")
	if node.Summary.SlurmState != "draining" || len(node.Jobs) != 1 || len(node.Devices) != 2 || !slices.Equal(node.Actions, []string{"resume"}) {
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
	if got := get[v1.NodeDetail](s.admin, "/api/v1/nodes/n2").Summary; got.State != v1.NodeAllocated || got.SlurmState != "mixed" {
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

	s.admin.expect(http.StatusNotFound, http.MethodGet, "/api/v1/nodes/n9", nil)
	s.admin.expect(http.StatusBadRequest, http.MethodGet, "/api/v1/telemetry?by=rack", nil)
	s.admin.expect(http.StatusBadRequest, http.MethodPost, "/api/v1/nodes/n1/drain", map[string]string{"reason": " "})
	s.admin.expect(http.StatusNotFound, http.MethodPost, "/api/v1/nodes/ALL/drain", map[string]string{"reason": "fan"})
}

func TestNodes_Privileges(t *testing.T) {
	t.Parallel()
	s := newSite(t, `private_data = ["nodes"]`)
	user := s.stranger(t)
	for _, path := range []string{"/api/v1/nodes", "/api/v1/nodes/n1", "/api/v1/health"} {
		user.expect(http.StatusForbidden, http.MethodGet, path, nil)
	}
	if got := get[v1.Telemetry](user, "/api/v1/telemetry"); got.Summary != nil || len(got.Nodes) > 0 {
		t.Errorf("got the telemetry %+v, want no nodes", got)
	}
	reason := map[string]string{"reason": "fan"}
	user.expect(http.StatusForbidden, http.MethodPost, "/api/v1/nodes/n1/drain", reason)
	user.expect(http.StatusForbidden, http.MethodPost, "/api/v1/nodes/n1/resume", nil)

	s.admin.run("sacctmgr", "-i", "add", "account", "staff")
	s.admin.run("sacctmgr", "-i", "add", "user", user.user, "account=staff", "adminlevel=operator")
	user.expect(http.StatusNoContent, http.MethodPost, "/api/v1/nodes/n1/drain", reason)
	if got := get[v1.NodeList](user, "/api/v1/nodes?state=drain&format=table"); got.Matched != 1 {
		t.Errorf("after an operator's drain, got %d drained nodes, want 1", got.Matched)
	}
}
