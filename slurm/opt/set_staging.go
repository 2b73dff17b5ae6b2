package opt

import (
	"path"
	"slices"
	"strings"

	"muster/job"
)

// Staging is a Muster extension. It copies files between a job's scratch directory on its nodes
// and permanent storage.

// ResolveStaging makes the staging sources and destinations of r absolute. Those with a colon in
// their first path element, such as remote:path, are left for the nodes to interpret.
func ResolveStaging(r *job.Request) {
	absolute := func(dir, p string) string {
		if _, _, isRemote := job.SplitRemote(p); isRemote || path.IsAbs(p) {
			return p
		}
		return path.Join(dir, p)
	}
	// The lists may belong to a stored request.
	r.Staging.In = slices.Clone(r.Staging.In)
	r.Staging.Datasets = slices.Clone(r.Staging.Datasets)
	r.Staging.Out = slices.Clone(r.Staging.Out)
	for i, p := range r.Staging.In {
		r.Staging.In[i] = absolute(r.Batch.WorkDir, p)
	}
	for i := range r.Staging.Datasets {
		r.Staging.Datasets[i].Source = absolute(r.Batch.WorkDir, r.Staging.Datasets[i].Source)
	}
	for i := range r.Staging.Out {
		to := &r.Staging.Out[i].To
		isDir := *to == "" || strings.HasSuffix(*to, "/")
		*to = absolute(strings.ReplaceAll(r.Batch.WorkDir, "%", "%%"), *to) // a destination is a filename pattern
		if isDir && !strings.HasSuffix(*to, "/") {
			*to += "/"
		}
	}
}
