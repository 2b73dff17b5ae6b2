package view

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/internal/table"
	"muster/job"
	"muster/slurm"
)

const timeLayout = "2006-01-02T15:04:05"

// IncidentTable returns one line per incident, under a header. width is as for table.Format.
func IncidentTable(list *api.IncidentList, width int) string {
	w := &strings.Builder{}
	fmt.Fprintln(w, "DETECTED\tJOB\tUSER\tCAUSE\tNODE\tOUTCOME\tREPLACEMENT\tDETECT\tFENCE\tREPLACE\tPROGRESS\tEVIDENCE")
	for _, i := range list.Incidents {
		cells := []string{
			i.DetectedAt.Std().Local().Format(timeLayout), jobName(i.Job, i.ArrayID, i.Task), english.Printable(i.User), i.Cause.String(),
			cmp.Or(nodeList(&i), "-"), i.Outcome.String(), cmp.Or(i.Replacement, "-"),
			seconds(i.TimeToDetect()), seconds(i.TimeToFence()), seconds(i.TimeToReplace()), seconds(i.TimeToProgress()),
			english.Printable(i.Evidence),
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	return table.Format(w.String(), width, 2)
}

// IncidentDetails returns the timeline of each incident, followed by the ETTR of the jobs.
func IncidentDetails(list *api.IncidentList) string {
	var out strings.Builder
	for _, i := range list.Incidents {
		writeIncident(&out, &i)
		out.WriteString("\n")
	}
	for _, u := range list.Jobs {
		fmt.Fprintf(&out, "Job %s: incidents: %d", jobName(u.Job, u.ArrayID, u.Task), u.Incidents)
		if ratio, ok := u.ETTR(); ok {
			fmt.Fprintf(&out, ", ETTR: %.2f%% (%s productive of %s elapsed)", 100*ratio, duration(u.Productive), duration(u.Elapsed))
		}
		out.WriteString("\n")
	}
	if len(list.Incidents) > 0 && slices.ContainsFunc(list.Jobs, func(u api.Uptime) bool { return u.IsMeasured }) {
		out.WriteString("ETTR is an upper bound: it counts the work lost since the last checkpoint as productive.\n")
	}
	return out.String()
}

func writeIncident(out *strings.Builder, i *job.Incident) {
	fmt.Fprintf(out, "Job %s of %s, attempt %d: %s", jobName(i.Job, i.ArrayID, i.Task), english.Printable(i.User), i.Attempt+1, i.Cause)
	if i.Node != "" {
		fmt.Fprintf(out, " on %s", nodeList(i))
	}
	fmt.Fprintf(out, "\n  %-16s%s\n  %-16s%s\n", "Evidence:", cmp.Or(english.Printable(i.Evidence), "none"), "Outcome:", describeOutcome(i))
	writeTime := func(label string, at job.Time, phase string) {
		if at != 0 {
			line := fmt.Sprintf("  %-16s%s  %s", label+":", at.Std().Local().Format(timeLayout+".000"), phase)
			out.WriteString(strings.TrimRight(line, " ") + "\n")
		}
	}
	writeTime("Fault", i.FaultAt, "")
	writeTime("Detected", i.DetectedAt, seconds(i.TimeToDetect())+" to detect")
	writeTime("Fenced", i.FencedAt, seconds(i.TimeToFence())+" to fence")
	writeTime("Resumed", i.ResumedAt, seconds(i.TimeToReplace())+" to replace")
	writeTime("First step", i.StepAt, seconds(i.TimeToFirstStep())+" after resuming")
	writeTime("First progress", i.ProgressAt, seconds(i.TimeToProgress())+" after resuming")
	if i.ResumedAt != 0 && i.ProgressAt == 0 && i.Cause != job.CauseFreeze {
		out.WriteString("  First progress: unknown; it is measured only for jobs with --hang-timeout\n")
	}
}

func describeOutcome(i *job.Incident) string {
	text := i.Outcome.String()
	switch {
	case i.IsOpen() && i.FencedAt == 0:
		return text + ", waiting for the attempt to stop"
	case i.IsOpen():
		return text + ", waiting to resume"
	case i.FromSpare:
		return text + ", replaced by the job's spare " + i.Replacement
	case i.Replacement != "":
		return text + ", replaced by " + i.Replacement
	}
	return text
}

func jobName(id, array job.ID, task uint32) string {
	if array != 0 {
		return fmt.Sprintf("%d_%d", array, task)
	}
	return strconv.FormatUint(uint64(id), 10)
}

func nodeList(i *job.Incident) string {
	if len(i.OtherNodes) == 0 {
		return i.Node
	}
	return hostlist.Compress(append([]string{i.Node}, i.OtherNodes...))
}

func seconds(d time.Duration, isKnown bool) string {
	if !isKnown {
		return "-"
	}
	return fmt.Sprintf("%.2fs", d.Seconds())
}

func duration(ms job.Time) string { return string(slurm.AppendDuration(nil, int64(ms+500)/1000)) }
