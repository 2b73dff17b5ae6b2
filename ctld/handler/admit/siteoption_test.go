package admit

import (
	"strings"
	"testing"

	"muster/api"
	"muster/conf/settings"
	"muster/job"
	"muster/state"
)

// Only site options defined in the configuration are accepted.
func TestSiteOptions(t *testing.T) {
	c := newCore(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Options = []settings.SiteOption{{Name: "image", Help: "x", TakesValue: true}}
	c.MustApply(t, &state.Configure{Cluster: cluster})
	for _, tt := range []struct{ name, value, err string }{
		{"image", "a.sqsh", ""}, {"image", "a\nb", "line break"}, {"other", "1", "unrecognized option '--other'"},
	} {
		id, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Request.Options = []job.Option{{Name: tt.name, Value: tt.value}} })
		switch {
		case tt.err != "":
			if err == nil || !strings.Contains(err.Error(), tt.err) {
				t.Errorf("--%s=%q: %v, want %q", tt.name, tt.value, err, tt.err)
			}
		case err != nil || len(c.Snapshot().Job(id).Request.Options) != 1:
			t.Errorf("--%s=%s: %v", tt.name, tt.value, err)
		}
	}
}
