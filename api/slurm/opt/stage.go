package opt

import (
	"path"
	"path/filepath"
	"strings"

	"muster/job"
)

// Staging is Muster's own: what is copied between a job's directory on its nodes and
// places that outlive it.

// setStageIn takes what is copied into the directory: files, directories, or what else
// the site's copying program knows.
func setStageIn(o *Options, v string) error {
	list, err := places("stage-in", v)
	o.Job.Stage.In = list
	return err
}

// setStageOut takes NAME or NAME:PLACE, a name in the directory and where it is copied to;
// without a place that is the working directory.
func setStageOut(o *Options, v string) error {
	list, err := places("stage-out", v)
	o.Job.Stage.Out = nil
	for _, one := range list {
		name, to, _ := strings.Cut(one, ":")
		if !filepath.IsLocal(name) {
			return &OptionError{Text: "--stage-out: " + name + ": want a name in the job's own directory ($MUSTER_SCRATCH)", Code: 1}
		}
		o.Job.Stage.Out = append(o.Job.Stage.Out, job.Copy{From: path.Clean(name), To: to})
	}
	return err
}

// places splits a list at its commas.
func places(option, v string) ([]string, error) {
	if len(v) > maxText {
		return nil, errLongText()
	}
	list := strings.Split(v, ",")
	for _, one := range list {
		if one == "" || one[0] == '-' { // which the program would take for an option
			return nil, &OptionError{Text: "--" + option + ": " + v + ": want names separated by commas", Code: 1}
		}
	}
	return list, nil
}

// ResolveStaging makes the places of a request absolute, but for those with a colon in their
// first part, as in host:path: they are for the copying program alone.
func ResolveStaging(r *job.Request) {
	absolute := func(p string) string {
		if first, _, _ := strings.Cut(p, "/"); path.IsAbs(p) || strings.Contains(first, ":") {
			return p
		}
		return path.Join(r.Batch.WorkDir, p)
	}
	for i, p := range r.Stage.In {
		r.Stage.In[i] = absolute(p)
	}
	for i := range r.Stage.Out {
		r.Stage.Out[i].To = absolute(r.Stage.Out[i].To)
	}
}
