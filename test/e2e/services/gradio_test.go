//go:build full

package services

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// predict makes the two requests of a call to Gradio's API. It returns the job that has answered, or "".
func predict(t *testing.T, url, key string) string {
	t.Helper()
	url += "/gradio_api/call/predict"
	request, err := http.NewRequest(http.MethodPost, url, strings.NewReader(`{"data": []}`))
	if err != nil {
		t.Fatal(err)
	}
	request.Header = http.Header{"Authorization": {"Bearer " + key}, "Content-Type": {"application/json"}}
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var event struct {
		ID string `json:"event_id"`
	}
	if err := json.NewDecoder(response.Body).Decode(&event); err != nil || event.ID == "" {
		t.Fatalf("POST %s: %s, %v", url, response.Status, err)
	}
	result, _ := call(http.MethodGet, url+"/"+event.ID, key) // the wrong replica aborts its response
	return regexp.MustCompile(`job \d+`).FindString(result)
}

func TestGradio_APIWorksWithAffinity(t *testing.T) {
	s, bin := newServingSite(t)
	bin = filepath.Join(bin, "../../gradio/bin")
	if _, err := os.Stat(bin); err != nil {
		t.Skipf("requires Gradio in %s; install micromamba and run make test-full-setup", bin)
	}
	s.Cluster = s.WithEnv("PATH=" + s.Bin + ":" + bin + ":/usr/bin:/bin")
	s.service("create", "demo", "--affinity=caller", "--ready=/config", "--replicas=2", s.install("testdata/gradio_app.py"))
	url := s.serviceURL("demo")
	callers := []string{s.token}
	for range 11 {
		callers = append(callers, s.service("key", "create", "demo"))
	}
	awaitReplicas := func(n int) {
		s.await("the gateway has all replicas", 3*time.Minute, func() bool {
			list, err := call(http.MethodGet, url+"/.muster/endpoints", callers[len(callers)-1])
			return err == nil && strings.Count(list, "job_id") == n
		})
	}
	awaitReplicas(2)
	var replicas []string
	for _, caller := range callers {
		replicas = append(replicas, predict(t, url, caller))
	}
	t.Logf("the callers got %q", replicas)
	s.service("scale", "demo", "3")
	awaitReplicas(3)
	for i, caller := range callers {
		if got := predict(t, url, caller); got == "" || got != replicas[i] {
			t.Errorf("caller %d got an answer from %q, and after scaling from %q", i, replicas[i], got)
		}
	}
	s.service("update", "demo", "--affinity=none")
	s.await("a call fails without affinity", time.Minute, func() bool { return predict(t, url, s.token) == "" })
}
