package field

import (
	"cmp"
	"errors"
	"path"
	"strings"

	"muster/job"
)

func formatOnNodeFail(q *job.Request) string { return q.Recovery.OnNodeFail.String() }

func parseOnNodeFail(q *job.Request, text string) error {
	action, ok := job.ParseNodeFailAction(text)
	if !ok && text != "" && text != "default" { // as scontrol show job prints it
		return errors.New("use requeue, restart-job, restart-step, continue or fail")
	}
	q.Recovery.OnNodeFail = action
	return nil
}

func formatOnStraggler(q *job.Request) string { return q.Recovery.OnStraggler.String() }

func parseOnStraggler(q *job.Request, text string) error {
	action, ok := job.ParseStragglerAction(text)
	if !ok && text != "" {
		return errors.New("use report or ignore")
	}
	q.Recovery.OnStraggler = action
	return nil
}

func formatProgress(q *job.Request) string {
	if q.Recovery.Progress == job.ProgressOutput {
		return ""
	}
	return q.Recovery.ProgressString()
}

func parseProgress(q *job.Request, text string) error {
	o := &q.Recovery
	switch file, isFile := strings.CutPrefix(text, "file:"); {
	case text == "output" || text == "":
		o.Progress, o.ProgressFile = job.ProgressOutput, ""
	case text == "notify":
		o.Progress, o.ProgressFile = job.ProgressNotify, ""
	case isFile && file != "":
		o.Progress, o.ProgressFile = job.ProgressFile, file
	default:
		return errors.New("use output, file:PATH or notify")
	}
	return nil
}

// exposed is the value of --expose without a readiness path.
const exposed = "yes"

func formatExpose(q *job.Request) string {
	if q.Endpoint == nil {
		return ""
	}
	return cmp.Or(q.Endpoint.ReadyPath, exposed)
}

func parseExpose(q *job.Request, text string) error {
	switch {
	case q.Endpoint != nil && q.Endpoint.Service != 0:
		return errors.New("the job is a replica, so change its service instead")
	case text == "" || strings.EqualFold(text, "no") || strings.EqualFold(text, "false"):
		q.Endpoint = nil
	case strings.EqualFold(text, exposed) || strings.EqualFold(text, "true"):
		q.Endpoint = &job.Endpoint{}
	default:
		q.Endpoint = &job.Endpoint{ReadyPath: text}
		return job.CheckReadyPath(text)
	}
	return nil
}

func formatStageIn(q *job.Request) string { return strings.Join(q.Staging.In, ",") }

// parseStageIn parses the sources to copy into the scratch directory: files, directories, prefixes
// of buckets and rclone remotes, or anything else that the site's copy program understands.
func parseStageIn(q *job.Request, text string) (err error) {
	q.Staging.In, err = splitStagingList(text)
	return err
}

func formatStageInCached(q *job.Request) string {
	var items []string
	for _, d := range q.Staging.Datasets {
		if parseDataset(d.Source) == d {
			items = append(items, d.Source)
		} else {
			items = append(items, d.Source+"@"+d.Version)
		}
	}
	return strings.Join(items, ",")
}

func parseStageInCached(q *job.Request, text string) error {
	list, err := splitStagingList(text)
	q.Staging.Datasets = nil
	for _, item := range list {
		q.Staging.Datasets = append(q.Staging.Datasets, parseDataset(item))
	}
	return err
}

// parseDataset parses SOURCE[@VERSION]. A version contains no slash or colon, so that USER@HOST:PATH remains a source.
func parseDataset(item string) job.Dataset {
	if at := strings.LastIndexByte(item, '@'); at > 0 && !strings.ContainsAny(item[at:], "/:") {
		return job.Dataset{Source: item[:at], Version: item[at+1:]}
	}
	return job.Dataset{Source: item}
}

func formatStageOut(q *job.Request) string {
	var items []string
	for _, c := range q.Staging.Out {
		items = append(items, c.From+":"+c.To)
	}
	return strings.Join(items, ",")
}

// parseStageOut parses a list of NAME[:DEST], where NAME is relative to the scratch directory. DEST
// defaults to the job's working directory.
func parseStageOut(q *job.Request, text string) error {
	list, err := splitStagingList(text)
	q.Staging.Out = nil
	for _, item := range list {
		name, to, _ := strings.Cut(item, ":")
		from := path.Clean(name)
		switch {
		case strings.HasPrefix(to, "//"):
			return errors.New("want NAME:DEST, as in results:s3://bucket/prefix")
		case strings.ContainsAny(name, "*?"):
			return errors.New("wildcards are not expanded: put the files in a directory, and name that")
		case name == "" || path.IsAbs(from) || strings.HasPrefix(from+"/", "../"):
			return errors.New("want a path inside the job's scratch directory ($MUSTER_SCRATCH)")
		}
		q.Staging.Out = append(q.Staging.Out, job.FileCopy{From: from, To: to})
	}
	return err
}

// splitStagingList splits a comma-separated list and validates its items.
func splitStagingList(text string) ([]string, error) {
	if text == "" {
		return nil, nil
	}
	list := strings.Split(text, ",")
	for _, item := range list {
		if item == "" || item[0] == '-' { // the copy program would treat it as an option
			return nil, errors.New("want a comma-separated list of paths")
		}
	}
	return list, nil
}
