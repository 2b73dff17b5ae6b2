package dataparser

import (
	"cmp"

	"muster/api"
	"muster/job"
	"muster/slurm"
	"muster/slurm/format"
)

// WriteSteps writes steps in the format of scontrol show step --json. read yields their jobs, as it does for api.DecodeJobs.
// Of their running steps, those are written for which wanted returns true.
func WriteSteps(w *Writer, read func(onChunk func([]byte) error) error, wanted func(*job.Step) bool) (err error) {
	var now job.Time
	w.List("steps", func() {
		err = api.DecodeJobs(read, func(list *api.JobList) error {
			now = list.Now
			for i := range list.Jobs {
				r := &list.Jobs[i]
				for _, s := range format.CurrentSteps(r) {
					if wanted(&s) {
						w.Map("", func() { writeStep(w, list, r, &s) })
					}
				}
			}
			return nil
		})
	})
	w.SetNumber("last_update", now.Unix())
	return err
}

// noTask is the task ID that Slurm shows for a job that is not in an array.
const noTask = 0xffff_fffe

func writeStep(w *Writer, list *api.JobList, r *api.JobRecord, s *job.Step) {
	w.Map("array", func() {
		w.Int("job_id", int64(r.Array.JobID))
		task := int64(noTask)
		if r.Array.JobID != 0 {
			task = int64(r.Array.Task)
		}
		w.Int("task_id", task)
	})
	w.String("cluster", list.Cluster)
	w.String("container", (&format.AcctRow{Job: r, Step: s}).Container())
	w.String("container_id", "")
	if w.Version >= V45 {
		w.String("container_type", "")
	}
	w.Map("cpu", func() {
		w.Map("frequency", func() {
			for _, k := range []string{"min", "max", "governor"} {
				w.Number(k, false, false, 0)
			}
		})
	})
	isRegular := s.ID < job.InteractiveStep // not the batch, extern or interactive step
	writeStepTRES(w, s, isRegular)
	w.String("name", s.Name)
	w.String("network", "")
	w.String("nodes", format.NodeNames(format.StepNodes(r, s)))
	cpus := int64(0)
	if isRegular || s.ID == job.UnnumberedStep {
		cpus = int64(s.CPUs)
	}
	w.Int("number_cpus", cpus)
	w.Int("number_tasks", int64(s.Tasks))
	w.String("partition", r.Partition)
	w.String("reserved_ports", s.Ports.String())
	w.Map("time", func() {
		w.SetNumber("running", max(0, list.Now.Unix()-s.Start.Unix()))
		w.SetNumber("start", s.Start.Unix())
		writeTimeLimit(w, "limit", format.StepLimit(s))
	})
	w.Map("srun", func() {
		w.String("host", s.Host)
		w.Int("pid", int64(s.PID))
	})
	w.Strings("state", job.StateNames(s.State, 0))
	if w.Version >= V45 {
		w.String("sluid", string(format.AppendSLUID(nil, r.SLUID)))
	}
	w.String("id", string(format.AppendJobID(nil, r))+"."+slurm.StepName(s.ID))
	writeStepFiles(w, r, s)
	w.String("submit_line", s.CommandLine)
	w.Map("task", func() { w.String("distribution", format.StepLayout(s)) })
	w.String("user", r.Owner.User)
}

// writeStepFiles writes a step's I/O file names, both as given and with patterns expanded.
func writeStepFiles(w *Writer, r *api.JobRecord, s *job.Step) {
	if w.Version < V43 {
		return
	}
	for _, f := range [][2]string{{"stderr", s.Stderr}, {"stdin", s.Stdin}, {"stdout", s.Stdout}} {
		w.String(f[0], format.StepFile(r, s, f[1], false))
		w.String(f[0]+"_expanded", format.StepFile(r, s, f[1], true))
	}
}

func writeStepTRES(w *Writer, s *job.Step, isRegular bool) {
	t := s.RequestedTRES()
	w.Map("tres", func() {
		w.Map("per", func() {
			w.String("cpu", t.CPUsPerTRES)
			w.String("memory", t.MemoryPerTRES)
			w.String("step", t.PerStep)
			w.String("node", t.PerNode)
			w.String("socket", t.PerSocket)
			w.String("task", t.PerTask)
		})
		allocated := ""
		if isRegular {
			r := stepAllocation(s)
			r.MemoryMB = cmp.Or(r.MemoryMB, slurm.MemoryNotRequested)
			allocated = string(slurm.AppendTRES(nil, &r, slurm.AutoExact))
		}
		w.String("allocation", allocated)
		w.String("binding", t.Bind)
		w.String("frequency", "")
	})
}
