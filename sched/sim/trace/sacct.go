package trace

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/gres"
	"muster/internal/textfile"
	"muster/job"
)

// ParseSacct parses the output of sacct -P, including its header. It requires JobID, Submit, and
// either ElapsedRaw or Start and End. These fields are used if present: User, Account, QOS,
// Partition, Constraints, NCPUS or ReqCPUS, NNodes or ReqNodes, ReqTRES or AllocTRES (for memory
// and GPUs), and TimelimitRaw or Timelimit.
//
// Steps and jobs that never started are skipped. Array tasks with the same submit time and request
// become one job with an Array; sacct does not report the array's throttle. Errors name the line.
func ParseSacct(data []byte) (*Workload, error) {
	h := findHeader(data, "JobID")
	switch {
	case h == nil:
		return nil, errors.New("want the header of sacct -P, with the field JobID; export the trace with -P and without -n")
	case !h.has("ElapsedRaw") && !(h.has("Start") && h.has("End")) && h.has("Submit"):
		return nil, fmt.Errorf("line %d: the header has neither ElapsedRaw nor Start and End, so the run times are unknown", h.line)
	}
	w := &Workload{}
	arrays := map[string]int{} // array key to index in w.Jobs
	jobs := map[string]bool{}
	orphans := map[string]int{} // job ID to the line of a step that precedes the job
	var last *Row
	err := EachRow(data, []string{"JobID", "Submit"}, func(r *Row) error {
		last = r
		id, _, isStep := strings.Cut(r.Text("JobID"), ".")
		if id == "" || id[0] < '0' || id[0] > '9' {
			return fmt.Errorf("JobID is %q, want a number", r.Text("JobID"))
		}
		if isStep {
			if !jobs[id] {
				orphans[strings.Clone(id)] = r.line
			}
			return nil
		}
		jobs[strings.Clone(id)] = true
		delete(orphans, id)
		j, ran, err := sacctJob(r)
		if err != nil {
			return fmt.Errorf("job %s: %w", id, err)
		}
		if ran && !mergeArrayTask(w, arrays, r, &j) {
			w.Jobs = append(w.Jobs, j)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if len(orphans) > 0 {
		return nil, fmt.Errorf("line %d: JobID has a dot as that of a step does, but the job is missing; if a program has turned IDs such as 1 into 1.0, export the trace again",
			slices.Min(slices.Collect(maps.Values(orphans))))
	}
	// sacct ends each line, and lists the nodes in the TRES of each job.
	if column := h.columns[len(h.columns)-1]; last != nil && strings.HasSuffix(column, "tres") && !bytes.HasSuffix(data, []byte("\n")) {
		if tres := last.Text(column); tres != "" && !strings.Contains(tres, "node=") {
			return nil, fmt.Errorf("line %d: the file ends within the TRES %q; if it was cut short, export it again", last.line, tres)
		}
	}
	return w, nil
}

// firstValue returns the first of the named fields that is neither empty nor a placeholder such as
// Unknown.
func (r *Row) firstValue(names ...string) string {
	for _, name := range names {
		switch text := r.Text(name); text {
		case "", "Unknown", "None", "N/A", "INVALID":
		default:
			return text
		}
	}
	return ""
}

// sacctJob converts a row to a job. It returns false if the job never started.
func sacctJob(r *Row) (Job, bool, error) {
	j := Job{User: r.Text("User"), Account: r.Text("Account"), QOS: r.Text("QOS"), Limit: -1}
	id, _, _ := strings.Cut(r.Text("JobID"), "_")
	id, _, _ = strings.Cut(id, "+")
	j.ID, _ = strconv.ParseInt(id, 10, 64) // informational only
	submit, err := sacctTime(r.Text("Submit"))
	if err != nil {
		return j, false, err
	}
	j.Submit = submit
	j.Run, err = sacctRun(r)
	if err != nil || j.Run <= 0 {
		return j, false, err
	}
	j.Limit, err = sacctLimit(r)
	if err != nil {
		return j, false, err
	}
	q := &job.Request{}
	j.Request = q
	if p := r.Text("Partition"); p != "" {
		q.Partitions = strings.Split(p, ",")
	}
	if c := r.firstValue("Constraints"); c != "" {
		q.Placement.Constraint = c
	}
	cpus, err := sacctNumber(r, "ReqCPUS", "NCPUS", "AllocCPUS")
	if err != nil {
		return j, false, err
	}
	nodes, err := sacctNumber(r, "ReqNodes", "NNodes", "AllocNodes")
	if err != nil {
		return j, false, err
	}
	j.Procs = int(max(1, cpus))
	j.Held = int(max(1, cpus))
	q.Size = job.Size{Tasks: uint32(j.Procs), CPUsPerTask: 1, MinCPUs: uint32(j.Procs), MinNodes: uint32(nodes)}
	if err := sacctTRES(r.firstValue("ReqTRES", "AllocTRES"), max(1, uint64(nodes)), q); err != nil {
		return j, false, err
	}
	if isMemoryUntracked(r.firstValue("AllocTRES")) {
		q.Memory = job.Memory{Per: job.MemoryPerNode, MB: 1}
	}
	return j, true, nil
}

// isMemoryUntracked reports whether a job's AllocTRES shows that its cluster does not allocate
// memory. In that case Slurm 26.05 lists the node's entire memory in ReqTRES, although the job
// never waited for it.
func isMemoryUntracked(allocTRES string) bool {
	return allocTRES != "" && !strings.HasPrefix(allocTRES, "mem=") && !strings.Contains(allocTRES, ",mem=")
}

// sacctTime parses an sacct timestamp into Unix seconds.
func sacctTime(text string) (int64, error) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n, nil // SLURM_TIME_FORMAT=%s
	}
	t, err := time.Parse("2006-01-02T15:04:05", strings.Replace(textfile.Plain(text), " ", "T", 1))
	if err != nil {
		return 0, fmt.Errorf("time %q, want 2006-01-02T15:04:05 or seconds", text)
	}
	return t.Unix(), nil
}

// sacctRun returns a job's run time in seconds, or 0 if it did not start.
func sacctRun(r *Row) (int64, error) {
	if text := r.firstValue("ElapsedRaw"); text != "" {
		return sacctNumber(r, "ElapsedRaw")
	}
	from := r.firstValue("Start")
	to := r.firstValue("End")
	if from == "" || to == "" {
		return 0, nil
	}
	start, err := sacctTime(from)
	if err != nil {
		return 0, err
	}
	end, err := sacctTime(to)
	return end - start, err
}

// sacctLimit returns a job's time limit in seconds, or -1 if it has none.
func sacctLimit(r *Row) (int64, error) {
	if text := r.firstValue("TimelimitRaw"); text != "" && text != "UNLIMITED" && text != "Partition_Limit" {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("TimelimitRaw is %q, want minutes", text)
		}
		return n * 60, nil
	}
	text := r.firstValue("Timelimit")
	if text == "" || text == "UNLIMITED" || text == "Partition_Limit" {
		return -1, nil
	}
	days, rest, ok := strings.Cut(text, "-")
	if !ok {
		days = "0"
		rest = text
	}
	var d, h, m, s int64
	if _, err := fmt.Sscanf(days+" "+rest, "%d %d:%d:%d", &d, &h, &m, &s); err != nil || strings.Trim(text, "0123456789-:") != "" {
		return 0, fmt.Errorf("Timelimit is %q, want days-hours:minutes:seconds", text)
	}
	return ((d*24+h)*60+m)*60 + s, nil
}

func sacctNumber(r *Row, names ...string) (int64, error) {
	text := r.firstValue(names...)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("%s is %q, want a whole number", strings.Join(names, " or "), text)
	}
	return n, nil
}

// sacctTRES sets q's memory and GPUs from a TRES list such as
// cpu=4,mem=16G,node=2,gres/gpu=2,gres/gpu:a100=2, whose amounts are totals over all nodes.
func sacctTRES(text string, nodes uint64, q *job.Request) error {
	gpus := uint64(0)
	typed := uint64(0)
	kind := ""
	for item := range strings.SplitSeq(text, ",") {
		name, value, ok := strings.Cut(item, "=")
		switch name = strings.TrimSpace(name); {
		case !ok && name != "":
			return fmt.Errorf("the TRES list has %q, want NAME=COUNT", item)
		case name == "mem":
			mb, err := parseMegabytes(value)
			if err != nil {
				return err
			}
			q.Memory = job.Memory{Per: job.MemoryPerNode, MB: max(1, mb/nodes)}
		case name == "gres/gpu", strings.HasPrefix(name, "gres/gpu:"):
			n, err := strconv.ParseUint(value, 10, 32)
			if err != nil {
				return fmt.Errorf("%s is %q, want a whole number", name, value)
			}
			if t := strings.TrimPrefix(name, "gres/gpu:"); t != name {
				kind = t
				typed = n
			} else {
				gpus = n
			}
		}
	}
	gpus = max(gpus, typed)
	if gpus > 0 {
		if typed != gpus {
			kind = "" // mixed GPU types
		}
		q.GRES.PerJob = gres.Spec{{Name: gres.GPU, Type: kind, Count: gpus}}
	}
	return nil
}

// parseMegabytes parses a size such as 4000M, 1.5G or 16T into MB.
func parseMegabytes(text string) (uint64, error) {
	unit := uint64(1)
	number := text
	if n := len(text); n > 0 {
		switch text[n-1] {
		case 'K':
			number = text[:n-1]
			unit = 0
		case 'M':
			number = text[:n-1]
		case 'G':
			number = text[:n-1]
			unit = 1 << 10
		case 'T':
			number = text[:n-1]
			unit = 1 << 20
		}
	}
	x, err := strconv.ParseFloat(number, 64)
	if err != nil || x < 0 || x > 1<<40 {
		return 0, fmt.Errorf("mem is %q, want a size such as 4000M or 16G", text)
	}
	if unit == 0 {
		return uint64(x / 1024), nil
	}
	return uint64(x * float64(unit)), nil
}
