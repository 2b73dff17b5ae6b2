package slurmdiff

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// pathReplacer returns a Replacer that masks the paths of the scratch directory and of script.
func (c *Cluster) pathReplacer(script string) *strings.Replacer {
	return strings.NewReplacer(c.Dir+"/"+script, "DIR/job.sh", script, "job.sh", c.Dir, "DIR")
}

var messageJobID = regexp.MustCompile(`(?m)(^|[Jj]ob )(\d+)(;|$| )`)

// normalizeMessage masks paths and job IDs in the output of sbatch.
func (c *Cluster) normalizeMessage(text, script string) string {
	return messageJobID.ReplaceAllString(c.pathReplacer(script).Replace(text), "${1}<ID>${3}")
}

// maskJobIDs replaces id and the IDs of the dependency targets with placeholders.
func (c *Cluster) maskJobIDs(text, id string) string {
	for _, n := range [][2]string{{id, "<ID>"}, {c.targetJob, "<JOB>"}, {c.targetArray, "<ARRAY>"}} {
		if n[0] != "" {
			text = regexp.MustCompile(`(^|[^0-9])`+n[0]+`([^0-9]|$)`).ReplaceAllString(text, "${1}"+n[1]+"${2}")
		}
	}
	return text
}

// maskDependencyIDs replaces the IDs of the dependency targets in a --dependency argument with
// placeholders.
func (c *Cluster) maskDependencyIDs(text string) string {
	for _, n := range [][2]string{{c.targetJob, "<JOB>"}, {c.targetArray, "<ARRAY>"}} {
		text = regexp.MustCompile(`([:=])`+n[0]+`([^0-9]|$)`).ReplaceAllString(text, "${1}"+n[1]+"${2}")
	}
	return text
}

// jobIDField matches the names of the fields and variables that can contain job IDs.
var jobIDField = regexp.MustCompile(`^(Dependency|StdOut|StdErr|StdIn|SLURM_(ARRAY_)?JOB_?ID|SLURM_JOB_DEPENDENCY)$`)

// wholeLineField matches the scontrol fields whose value extends to the end of the line.
var wholeLineField = regexp.MustCompile(`^(Command|SubmitLine|WorkDir|Comment|AdminComment|Extra|StdErr|StdIn|StdOut|` +
	`Features|Prefer|MailUser|Reservation|TresPerTask|TresPerNode|TresPerJob|TresPerSocket)=`)

var fieldStart = regexp.MustCompile(`(?:^| )([A-Z][A-Za-z]*(?:[/:][A-Za-z:]+)?)=`)

// parseRecords parses the output of "scontrol show job" into fields, keyed by job ID.
func parseRecords(text string) map[string]map[string]string {
	out := make(map[string]map[string]string)
	for block := range strings.SplitSeq(text, "\n\n") {
		record := make(map[string]string)
		for line := range strings.SplitSeq(block, "\n") {
			parseFields(record, strings.TrimLeft(line, " "))
		}
		if id := record["JobId"]; id != "" && out[id] == nil {
			out[id] = record
		}
	}
	return out
}

// parseFields adds the Key=value pairs on one line of scontrol output to record.
func parseFields(record map[string]string, line string) {
	if wholeLineField.MatchString(line) {
		key, value, _ := strings.Cut(line, "=")
		record[key] = value
		return
	}
	found := fieldStart.FindAllStringSubmatchIndex(line, -1)
	for i, m := range found {
		end := len(line)
		if i+1 < len(found) {
			end = found[i+1][0]
		}
		key := line[m[2]:m[3]]
		if key == "JobName" { // can contain anything and is last on its line
			record[key] = line[m[1]:]
			return
		}
		record[key] = line[m[1]:end]
	}
}

// ignoredFields depend on when and where a job was submitted or queried, not on its options.
var ignoredFields = []string{"JobId", "ArrayJobId", "AllocNode:Sid", "LastSchedEval", "Scheduler", "SubmitTime", "RunTime"}

// normalizeRecord masks the paths, IDs and priority in the fields of job id, makes times relative
// to submission, and drops ignoredFields.
func (c *Cluster) normalizeRecord(fields map[string]string, id string) map[string]string {
	submit, err := time.Parse(isoTime, fields["SubmitTime"])
	out := make(map[string]string, len(fields))
	paths := c.pathReplacer(findScriptPath(fields))
	for key, value := range fields {
		value = paths.Replace(value)
		if jobIDField.MatchString(key) {
			value = c.maskJobIDs(value, id)
		}
		if t, parseErr := time.Parse(isoTime, value); parseErr == nil && err == nil {
			value = formatRelative(t, submit)
		}
		out[key] = value
	}
	for _, key := range ignoredFields {
		delete(out, key)
	}
	if p := out["Priority"]; p != "0" {
		out["Priority"] = "set"
	}
	return out
}

const isoTime = "2006-01-02T15:04:05"

// formatRelative formats t as an offset from submit in minutes, or as an absolute time if it is
// 400 days or more away.
func formatRelative(t, submit time.Time) string {
	d := t.Sub(submit)
	switch {
	case d > -5*time.Second && d < 5*time.Second:
		return "submit"
	case d > -400*24*time.Hour && d < 400*24*time.Hour:
		return fmt.Sprintf("submit%+dm", int64(d.Round(time.Minute)/time.Minute))
	}
	return t.Format(isoTime)
}

var scriptPath = regexp.MustCompile(`s\d+/job\.sh`)

// findScriptPath returns the relative path of the batch script in a job record, or a string that
// matches no path.
func findScriptPath(fields map[string]string) string {
	for _, key := range []string{"SubmitLine", "Command"} {
		if m := scriptPath.FindString(fields[key]); m != "" {
			return m
		}
	}
	return "no script"
}
