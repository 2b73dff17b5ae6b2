package opt

import (
	"slices"
	"testing"

	"muster/job"
)

func TestSetStageInCached(t *testing.T) {
	for value, want := range map[string][]job.Dataset{
		"/data,/more@v2":      {{Source: "/data"}, {Source: "/more", Version: "v2"}},
		"alice@host:data":     {{Source: "alice@host:data"}},
		"alice@host:data@1.0": {{Source: "alice@host:data", Version: "1.0"}},
		"/a@b/data":           {{Source: "/a@b/data"}},
		"/images@2x@":         {{Source: "/images@2x"}},
	} {
		var o Options
		if err := setStageInCached(&o, value); err != nil || !slices.Equal(o.Job.Staging.Datasets, want) {
			t.Errorf("%s: got %+v (%v), want %+v", value, o.Job.Staging.Datasets, err, want)
		}
	}
}
