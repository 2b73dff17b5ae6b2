package admit

import (
	"strings"
	"testing"

	"muster/api"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// TestSiteOptions: a job has options that the configuration knows, and no others.
func TestSiteOptions(t *testing.T) {
	c := newCore(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Options = []partition.SiteOption{{Name: "image", Help: "x", Value: true}}
	c.Must(t, &state.Configure{Cluster: cluster})
	for _, x := range []struct{ name, value, err string }{
		{"image", "a.sqsh", ""}, {"image", "a\nb", "line break"}, {"other", "1", "unrecognized option '--other'"},
	} {
		id, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Request.Options = []job.Option{{Name: x.name, Value: x.value}} })
		switch {
		case x.err != "":
			if err == nil || !strings.Contains(err.Error(), x.err) {
				t.Errorf("--%s=%q: %v, want %q", x.name, x.value, err, x.err)
			}
		case err != nil || len(c.Snapshot().Job(id).Request.Options) != 1:
			t.Errorf("--%s=%s: %v", x.name, x.value, err)
		}
	}
}
