package steps

import (
	"fmt"
	"strings"

	"muster/gres"
	"muster/job"
)

// describeTRES returns the step's resource requests as Slurm records them, or nil if there is
// nothing to show. A step that requests no GRES shows the requests of its job.
func (l *stepLayout) describeTRES(j *job.Job) *job.StepTRES {
	req := l.req
	q := req.GRES
	memory := req.Memory
	if req.OwnJob {
		q = j.Request.GRES
		q.TaskText = j.Request.PerTaskText()
		q.Bind = req.GRES.Bind
		memory = j.Request.Memory
	}
	var t job.StepTRES
	if q.CPUsPerGPU > 0 {
		t.CPUsPerTRES = fmt.Sprintf("gres/gpu:%d", q.CPUsPerGPU)
	}
	if memory.Per == job.MemoryPerGPU {
		t.MemoryPerTRES = fmt.Sprintf("gres/gpu:%d", memory.MB)
	}
	t.Bind = q.BindText()
	switch {
	case req.AllGRES:
	case req.NoGRES:
		t.PerStep = l.describePerStep(nil, 0)
	case q.HasCounts():
		t.PerStep = l.describePerStep(q.PerJob, q.CPUsPerGPU)
		t.PerNode = q.PerNodeText()
		t.PerSocket = job.FormatTRES(q.PerSocket, ":")
		t.PerTask = q.TaskText
		if strings.Contains(t.PerTask, "cpu") { // Slurm lists the CPUs twice
			t.PerTask += fmt.Sprintf(",cpu:%d", l.cpusPerTask())
		}
	default:
		t.PerStep = job.FormatTRES(l.gres.PerJob, ":")
		t.PerNode = l.gres.PerNodeText()
		t.PerSocket = job.FormatTRES(l.gres.PerSocket, ":")
		t.PerTask = j.Request.PerTaskText()
	}
	if t == (job.StepTRES{}) {
		return nil
	}
	return &t
}

// describePerStep formats the CPUs that the step's tasks or GPUs need, followed by perStep.
func (l *stepLayout) describePerStep(perStep gres.Spec, cpusPerGPU uint16) string {
	cpus := uint64(0)
	for i := range l.nodes {
		n := &l.nodes[i]
		switch {
		case l.req.Overcommit:
			cpus++
		case cpusPerGPU > 0:
			cpus += n.gpus() * uint64(cpusPerGPU)
		default:
			cpus += uint64(n.part.Tasks) * uint64(l.cpusPerTask())
		}
	}
	text := fmt.Sprintf("cpu:%d", cpus)
	if len(perStep) > 0 {
		text += "," + job.FormatTRES(perStep, ":")
	}
	return text
}
