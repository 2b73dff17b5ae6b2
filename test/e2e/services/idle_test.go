package services

import (
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestIdleService_StartsOneReplicaThroughFailovers(t *testing.T) {
	t.Parallel()
	s := newSite(t, "--controllers", "3", "--nodes", "1")
	s.service("create", "chat", "--replicas=0-3", "--target-requests=100", "--ready=/health", s.replicaScript("v1"))
	url := s.serviceURL("chat")
	jobs := func() []string {
		return strings.Fields(s.asOwner("squeue", "--noheader", "--states=all", "--format=%i"))
	}
	s.await("the gateway knows the service", time.Minute, func() bool {
		_, err := call(http.MethodGet, url+"/health", s.token)
		return err != nil && strings.Contains(err.Error(), "the service is idle")
	})
	s.MustRun(s.dir, "scontrol", "update", "NodeName=n1", "State=DRAIN", "Reason=keeps the replica pending")

	// The first requests arrive while there is no leader, and go on waiting through the loss of the next.
	s.Kill("ctld/" + s.Leader())
	var clients sync.WaitGroup
	defer clients.Wait()
	for range 20 {
		clients.Go(func() {
			if body, err := call(http.MethodPost, url+"/stream", s.token); err != nil || strings.Count(body, "\n") != streamLines {
				t.Errorf("got %q, %v", body, err)
			}
		})
	}
	s.await("a replica is submitted", time.Minute, func() bool { return len(jobs()) > 0 })
	s.Start("")
	s.Kill("ctld/" + s.Leader())
	s.MustRun(s.dir, "scontrol", "update", "NodeName=n1", "State=RESUME")
	clients.Wait()
	if got := jobs(); len(got) != 1 {
		t.Errorf("the requests started the jobs %v, want one", got)
	}

	s.service("scale", "chat", "0")
	s.await("requests are refused at once", time.Minute, func() bool {
		_, err := call(http.MethodPost, url+"/stream", s.token)
		return err != nil && strings.Contains(err.Error(), "scaled to 0 replicas")
	})
}
