package e2e

import (
	"encoding/json"
	"strings"
	"testing"

	v1 "muster/api/v1"
)

// Administrative changes are listed with user, host, and old and new values, and survive a restart
// of all controllers.
func TestAudit_ListsChanges(t *testing.T) {
	t.Parallel()
	s := newSession(t)
	id := s.startGatedJob("a")
	s.MustRun(s.dir, "scontrol", "update", "NodeName=n[2-3]", "State=DRAIN", "Reason=bad disk")
	s.MustRun(s.dir, "scontrol", "suspend", id)
	s.MustRun(s.dir, "scontrol", "resume", id)
	s.MustRun(s.dir, "scancel", id)
	audit := func(args ...string) string {
		t.Helper()
		return s.MustRun(s.dir, "muster", append([]string{"audit"}, args...)...)
	}
	check := func() {
		t.Helper()
		all := audit()
		s.checkContains("muster audit", all, `scontrol update NodeName=n[2-3] State=DRAIN "Reason=bad disk"`+"\n  node n[2-3]: State: UP -> UP+DRAIN\n  node n[2-3]: Reason: (none) -> bad disk\n",
			"scontrol suspend "+id+"\n  job "+id+": JobState: RUNNING -> SUSPENDED\n", "scancel "+id+"\n  job "+id+": ")
		if n := strings.Count(audit("--job", id), ": sc"); n != 3 {
			t.Errorf("got %d audit events for the job, want 3:\n%s", n, all)
		}
		var event v1.AuditRecord
		if err := json.Unmarshal([]byte(audit("--json", "--node", "n3", "--since", "now-1hours")), &event); err != nil {
			t.Fatal(err)
		}
		if event.Host == "" || event.User == "" || len(event.Parts) != 1 || event.Parts[0].Objects != "n[2-3]" {
			t.Errorf("unexpected JSON audit event: %+v", event)
		}
		if got := audit("--until", "now-1hours"); got != "" {
			t.Errorf("events until an hour ago: got %q, want none", got)
		}
	}
	check()
	for _, name := range []string{"ctld/1", "ctld/2", "ctld/3"} {
		s.Kill(name)
	}
	s.Start("")
	check()
}
