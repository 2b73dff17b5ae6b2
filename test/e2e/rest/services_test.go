package rest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	v1 "muster/api/v1"
	"muster/test/framework/poll"
)

func TestServices(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	owner := s.admin
	const list, path = "/api/v1/services", "/api/v1/services/chat"
	template := v1.JobSubmission{Script: "#!/bin/sh\nsleep 600\n", WorkingDirectory: s.dir}
	creation := v1.ServiceCreation{Name: "chat", Job: template, ServiceSettings: v1.ServiceSettings{ReadyPath: new("/health")}}
	owner.expect(http.StatusNotFound, http.MethodGet, path, nil)
	owner.expect(http.StatusBadRequest, http.MethodPost, list, v1.ServiceCreation{Name: "no name", Job: template})
	owner.expect(http.StatusCreated, http.MethodPost, list, creation)
	owner.expect(http.StatusConflict, http.MethodPost, list, creation)

	owner.expect(http.StatusOK, http.MethodPost, path+"/scale", v1.ReplicaRange{Min: 2, Max: 3})
	var service v1.Service
	poll.UntilWithin(t, eventTimeout, "two replicas", func() bool {
		service = get[v1.Service](owner, path)
		return len(service.Replicas) == 2
	})
	page := owner.getJob(fmt.Sprint(service.Replicas[0].JobID))
	if e := page.Endpoint; e == nil || e.Service != "chat" || e.URL != service.URL || e.Ready {
		t.Errorf("the page of a replica has the endpoint %+v", e)
	}

	template.Script += "# changed\n"
	owner.expect(http.StatusOK, http.MethodPatch, path, v1.ServiceUpdate{Job: &template})
	services := get[v1.List[v1.Service]](owner, list).Items
	if len(services) != 1 {
		t.Fatalf("got the services %+v, want one", services)
	}
	got := []any{services[0].Revision, services[0].ReadyPath, services[0].Range}
	if diff := cmp.Diff([]any{service.Revision + 1, "/health", v1.ReplicaRange{Min: 2, Max: 3}}, got); diff != "" {
		t.Errorf("after an update of the job (-want +got):\n%s", diff)
	}

	owner.expect(http.StatusOK, http.MethodPatch, path, v1.ServiceUpdate{Options: []string{"-t", "7"}, ServiceSettings: v1.ServiceSettings{Affinity: new(true)}})
	owner.expect(http.StatusOK, http.MethodPatch, path, v1.ServiceUpdate{Script: template.Script})
	owner.expect(http.StatusBadRequest, http.MethodPatch, path, v1.ServiceUpdate{Script: template.Script, Job: &template})
	if got := get[v1.Service](owner, path); !slices.Contains(got.Options, "--time=7") || !got.Affinity || got.WorkingDirectory != s.dir {
		t.Errorf("after partial updates: %+v", got)
	}

	t.Run("another user", func(t *testing.T) {
		stranger := s.stranger(t)
		of := "?user=" + owner.user
		owner.expect(http.StatusOK, http.MethodPatch, path, v1.ServiceUpdate{ServiceSettings: v1.ServiceSettings{SharedUsers: []string{stranger.user}}})
		stranger.expect(http.StatusNotFound, http.MethodGet, path, nil)
		if shared := get[v1.Service](stranger, path+of); len(shared.SharedUsers) > 0 {
			t.Errorf("another user sees that the service is shared with %s", strings.Join(shared.SharedUsers, ","))
		}
		stranger.expect(http.StatusForbidden, http.MethodPost, path+"/scale"+of, v1.ReplicaRange{Min: 1, Max: 1})
		stranger.expect(http.StatusForbidden, http.MethodPatch, path+of, v1.ServiceUpdate{Job: &template})
		stranger.expect(http.StatusForbidden, http.MethodDelete, path+of, nil)
		owner.expect(http.StatusOK, http.MethodPatch, path, `{"shared_users": []}`)
		if users := get[v1.Service](owner, path).SharedUsers; len(users) > 0 {
			t.Errorf("the service is still shared with %v", users)
		}
	})

	owner.expect(http.StatusNoContent, http.MethodDelete, path, nil)
	owner.expect(http.StatusNotFound, http.MethodGet, path, nil)
}
