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
		if err := Set(&o.Job, "stage-in-cached", value); err != nil || !slices.Equal(o.Job.Staging.Datasets, want) {
			t.Errorf("%s: got %+v (%v), want %+v", value, o.Job.Staging.Datasets, err, want)
		}
	}
}

func TestResolveStaging_Destinations(t *testing.T) {
	for to, want := range map[string]string{"": "/p%%20x/", "out-%j": "/p%%20x/out-%j", "out/": "/p%%20x/out/", "/abs": "/abs", "s3://b/%j": "s3://b/%j"} {
		r := job.Request{Batch: job.Batch{WorkDir: "/p%20x"}, Staging: job.Staging{Out: []job.FileCopy{{From: "r", To: to}}}}
		if ResolveStaging(&r); r.Staging.Out[0].To != want {
			t.Errorf("%q became %q, want %q", to, r.Staging.Out[0].To, want)
		}
	}
}
