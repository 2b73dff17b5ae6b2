package doctor

import (
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/job"
)

func TestKeys_NamesThoseThatExpire(t *testing.T) {
	now := job.NewTime(time.Now())
	key := func(name string, created, expires time.Duration) api.ServiceKeyRecord {
		return api.ServiceKeyRecord{Name: name, Created: now.Add(created * 24 * time.Hour), Expires: now.Add(expires * 24 * time.Hour)}
	}
	keys := []api.ServiceKeyRecord{key("fresh", -1, 365), key("month", -1, 29), key("brief", -3, -1), key("soon", -346, 20), key("over", -367, -1)}
	var r Report
	judgeServiceKeys(&r, []api.ServiceRecord{{Name: "llm", User: "alice", Keys: keys}}, now)
	if len(r.Findings) != 2 || !strings.HasPrefix(r.Findings[0].Problem, "key soon of alice's service llm expires on") ||
		!strings.HasPrefix(r.Findings[1].Problem, "key over of alice's service llm expired on") {
		t.Errorf("got %+v, want the keys soon and over", r.Findings)
	}
}
