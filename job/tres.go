package job

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/gres"
)

// FormatTRES formats a GRES list in Slurm's TRES notation, such as "gres/gpu:2". sep is the
// separator placed before each count.
func FormatTRES(spec gres.Spec, sep string) string {
	parts := make([]string, len(spec))
	for i, item := range spec {
		parts[i] = "gres/" + item.Name
		if item.Type != "" {
			parts[i] += ":" + item.Type
		}
		parts[i] += sep + strconv.FormatUint(item.Count, 10)
	}
	return strings.Join(parts, ",")
}

// PerNodeText returns the per-node GRES request as the user typed it.
func (g *GRESRequest) PerNodeText() string {
	if g.NodeText != "" {
		return g.NodeText
	}
	return FormatTRES(g.PerNode, ":")
}

// BindText returns the GPU binding in the syntax of --tres-bind, or "" if there is none. Per-task
// GPUs imply a binding.
func (g *GRESRequest) BindText() string {
	if g.Bind != "" {
		return "gres/gpu:" + g.Bind
	}
	if gpus := g.PerTask.Count(gres.GPU); gpus > 0 {
		return "gres/gpu:per_task:" + strconv.FormatUint(gpus, 10)
	}
	return ""
}

var separatorsToCommas = strings.NewReplacer(":", ",", "=", ",")

// PerTaskText returns the per-task TRES request in Slurm's order: cpu=N from --cpus-per-task,
// gres/gpu=N from --gpus-per-task, then --tres-per-task as typed.
func (q *Request) PerTaskText() string {
	typed := q.GRES.TaskText
	names := "," + separatorsToCommas.Replace(strings.ToLower(typed)) + ","
	var parts []string
	if q.Size.CPUsPerTask > 0 && !strings.Contains(names, ",cpu,") {
		parts = append(parts, "cpu="+strconv.Itoa(int(q.Size.CPUsPerTask)))
	}
	for _, item := range q.GRES.PerTask {
		if !strings.Contains(names, ",gres/"+strings.ToLower(item.Name)+",") {
			parts = append(parts, FormatTRES(gres.Spec{item}, "="))
		}
	}
	if typed != "" {
		parts = append(parts, typed)
	}
	return strings.Join(parts, ",")
}

// WithCPUsOf returns the request with the CPUs per task of t in place of those that the user gave. It returns q itself if
// the user gave none, or the same.
func (q *Request) WithCPUsOf(t *TaskSize) *Request {
	if q.Size.CPUsPerTask == 0 || t.CPUs <= uint32(q.Size.CPUsPerTask) {
		return q
	}
	raised := *q
	raised.Size.CPUsPerTask = uint16(min(t.CPUs, math.MaxUint16))
	raised.GRES.TaskText = strings.Join(slices.DeleteFunc(strings.Split(q.GRES.TaskText, ","), func(item string) bool {
		return strings.HasPrefix(strings.ToLower(item), "cpu")
	}), ",")
	return &raised
}
