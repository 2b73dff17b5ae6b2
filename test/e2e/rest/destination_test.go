package rest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "muster/api/v1"
	"muster/test/framework/poll"
)

func TestDestination(t *testing.T) {
	t.Parallel()
	messages := make(chan string, 100)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/topsecret" {
			http.Error(w, "no webhook "+r.URL.Path, http.StatusNotFound)
			return
		}
		var message struct{ Text string }
		json.NewDecoder(r.Body).Decode(&message)
		messages <- message.Text
	}))
	defer hook.Close()
	wantMessage := func(parts ...string) {
		t.Helper()
		select {
		case text := <-messages:
			t.Log(text)
			for _, part := range parts {
				if !strings.Contains(text, part) {
					t.Fatalf("the message lacks %q", part)
				}
			}
		case <-time.After(eventTimeout):
			t.Fatalf("got no message with %q", parts)
		}
	}
	s := newSite(t, fmt.Sprintf("[notify]\nuser_webhook_hosts = [%q]", hook.URL))
	owner := s.admin
	const path = "/api/v1/destination"
	awaitTest := func() (d v1.Destination) {
		owner.expect(http.StatusAccepted, http.MethodPost, path+"/test", nil)
		poll.UntilWithin(t, eventTimeout, "the test message is tried", func() bool {
			d = get[v1.Destination](owner, path)
			return !d.Testing
		})
		return d
	}

	owner.expect(http.StatusBadRequest, http.MethodPost, path+"/test", nil)
	owner.expect(http.StatusOK, http.MethodPut, path, v1.DestinationSettings{Kind: "slack", Address: hook.URL + "/oldsecret"})
	if d := awaitTest(); !strings.Contains(d.Failure, "404") || strings.Contains(fmt.Sprint(d), "oldsecret") {
		t.Errorf("after a failure, the destination is %+v", d)
	}
	owner.expect(http.StatusOK, http.MethodPut, path, v1.DestinationSettings{Kind: "slack", Address: hook.URL + "/topsecret"})
	otherScheme := strings.Replace(hook.URL, "http:", "https:", 1)
	refusal := string(owner.expect(http.StatusBadRequest, http.MethodPut, path, v1.DestinationSettings{Kind: "ntfy", Address: otherScheme + "/topsecret"}))
	if !strings.Contains(refusal, "not allowed") || strings.Contains(refusal, "topsecret") {
		t.Errorf("got the refusal %s", refusal)
	}
	if d := awaitTest(); d.Kind != "slack" || d.Place != hook.URL || d.SentTime.IsZero() || d.Failure != "" {
		t.Errorf("after a test, the destination is %+v", d)
	}
	wantMessage("test message")

	// A fork with an array fails, and one rerun completes it.
	const train = `test $SLURM_ARRAY_TASK_ID != 2 || test -e fixed || { echo 'error: <!channel> no data'; exit 3; }`
	prepare := owner.sbatch("--hold", "--wrap", "true")
	array := owner.sbatch("-J", "train", "--array=1-3", "-d", "afterok:"+prepare, "--wrap", train)
	side := owner.sbatch("-d", "afterok:"+prepare, "--wrap", "true")
	join := owner.sbatch("-J", "join", "-d", "afterok:"+array+":"+side, "--wrap", "true")
	owner.run("scontrol", "release", prepare)
	wantMessage("array "+array+" (train) failed in a pipeline of 4 jobs", "&lt;!channel&gt; no data")
	if err := os.WriteFile(filepath.Join(s.dir, "fixed"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	owner.run("muster", "rerun", "--failed", array)
	wantMessage("a pipeline of 5 jobs has finished with job " + join)

	if text := owner.run("muster", "audit", "--json") + owner.run("muster", "events", "--json"); strings.Contains(text, "topsecret") {
		t.Errorf("the address is in the audit log or the events:\n%s", text)
	}
	t.Run("stranger", func(t *testing.T) {
		if d := get[v1.Destination](s.stranger(t), path); d.Kind != "none" {
			t.Errorf("another user sees %+v", d)
		}
	})
	owner.expect(http.StatusNoContent, http.MethodDelete, path, nil)
	if d := get[v1.Destination](owner, path); d.Kind != "none" || len(messages) > 0 {
		t.Errorf("at the end, there are %d further messages, and the destination is %+v", len(messages), d)
	}
}
