package opt

import (
	"path"
	"path/filepath"
	"strings"

	"muster/job"
)

// Staging is a Muster extension. It copies files between a job's scratch directory on its nodes
// and permanent storage.

// setStageIn parses the sources to copy into the scratch directory: files, directories, prefixes
// of buckets and rclone remotes, or anything else that the site's copy program understands.
func setStageIn(o *Options, v string) error {
	list, err := splitStagingList("stage-in", v)
	o.Job.Staging.In = list
	return err
}

// setStageInCached parses a list of SOURCE[@VERSION]. A version contains no slash or colon, so that
// USER@HOST:PATH remains a source.
func setStageInCached(o *Options, v string) error {
	list, err := splitStagingList("stage-in-cached", v)
	o.Job.Staging.Datasets = nil
	for _, item := range list {
		dataset := job.Dataset{Source: item}
		if at := strings.LastIndexByte(item, '@'); at > 0 && !strings.ContainsAny(item[at:], "/:") {
			dataset = job.Dataset{Source: item[:at], Version: item[at+1:]}
		}
		o.Job.Staging.Datasets = append(o.Job.Staging.Datasets, dataset)
	}
	return err
}

// setStageOut parses a list of NAME[:DEST], where NAME is relative to the scratch directory. DEST
// defaults to the job's working directory.
func setStageOut(o *Options, v string) error {
	list, err := splitStagingList("stage-out", v)
	o.Job.Staging.Out = nil
	for _, item := range list {
		name, to, _ := strings.Cut(item, ":")
		if strings.HasPrefix(to, "//") {
			return &Error{Text: "--stage-out: " + name + "://...: want NAME:DEST, as in results:s3://bucket/prefix", Code: 1}
		}
		if strings.ContainsAny(name, "*?") {
			return &Error{Text: "--stage-out: " + name + ": wildcards are not expanded: put the files in a directory, and name that", Code: 1}
		}
		if !filepath.IsLocal(name) {
			return &Error{Text: "--stage-out: " + name + ": want a path inside the job's scratch directory ($MUSTER_SCRATCH)", Code: 1}
		}
		o.Job.Staging.Out = append(o.Job.Staging.Out, job.FileCopy{From: path.Clean(name), To: to})
	}
	return err
}

// splitStagingList splits a comma-separated list and validates its items.
func splitStagingList(option, v string) ([]string, error) {
	if len(v) > maxValueLength {
		return nil, errValueTooLong()
	}
	list := strings.Split(v, ",")
	for _, item := range list {
		if item == "" || item[0] == '-' { // the copy program would treat it as an option
			return nil, &Error{Text: "--" + option + ": " + v + ": want a comma-separated list of paths", Code: 1}
		}
	}
	return list, nil
}

// ResolveStaging makes the staging sources and destinations of r absolute. Those with a colon in
// their first path element, such as remote:path, are left for the nodes to interpret.
func ResolveStaging(r *job.Request) {
	absolute := func(dir, p string) string {
		if _, _, isRemote := job.SplitRemote(p); isRemote || path.IsAbs(p) {
			return p
		}
		return path.Join(dir, p)
	}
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
