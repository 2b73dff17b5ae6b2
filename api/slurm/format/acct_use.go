package format

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/job"
)

// TaskUse is what a running task uses, and on which node.
type TaskUse struct {
	Node string
	api.TaskUse
}

// StepUse is what the tasks of a step used, or use: by measure, as job.Step has it.
type StepUse struct {
	Ranges []job.UseRange // none: nothing is known
	Tasks  uint32
	Nodes  []string // that the ranges number
}

// UseOfStep is what a step that has ended used.
func UseOfStep(r *api.JobRecord, s *job.Step) StepUse {
	if s.End == 0 && s.Usage == (job.Usage{}) {
		return StepUse{}
	}
	return StepUse{Ranges: s.UseRanges(), Tasks: max(1, s.Tasks), Nodes: StepNodes(r, s)}
}

// useOfTasks is what running tasks use.
func useOfTasks(tasks []TaskUse) StepUse {
	u := StepUse{Tasks: uint32(len(tasks))}
	for i := range tasks {
		t := &tasks[i]
		at := slices.Index(u.Nodes, t.Node)
		if at < 0 {
			at = len(u.Nodes)
			u.Nodes = append(u.Nodes, t.Node)
		}
		u.Ranges = job.AddTask(u.Ranges, uint32(at), t.Task, &t.Usage)
	}
	return u
}

// Node is the name of a node of the step; "" if it is not known.
func (u *StepUse) Node(number uint32) string {
	if int(number) >= len(u.Nodes) {
		return ""
	}
	return u.Nodes[number]
}

// Mean is the mean of a measure over the tasks.
func (u *StepUse) Mean(measure int) uint64 { return u.Ranges[measure].Total / uint64(max(1, u.Tasks)) }

// use is what a row's step used; a job's own row has nothing of the kind.
func (a *AcctRow) use() StepUse {
	switch {
	case a.Step == nil:
		return StepUse{}
	case len(a.Tasks) > 0:
		return useOfTasks(a.Tasks)
	}
	return UseOfStep(a.Job, a.Step)
}

// measure is one of the things that sacct shows of the tasks of a step: the most, the
// least or the mean.
type measure struct {
	name   string // as it stands in the fields' names
	at     int    // number in job.Step's Ranges
	widths [4]int // of the columns Ave, Max, MaxNode and MaxTask
	put    func(dst []byte, x *Context, n uint64) []byte
}

func measures() []measure {
	kilo := func(dst []byte, x *Context, n uint64) []byte { return slurm.AppendSize(dst, n, slurm.Kilo, x.Unit) }
	return []measure{
		{"CPU", job.UseCPU, [4]int{10, 10, 10, 10}, func(dst []byte, _ *Context, n uint64) []byte { return slurm.AppendSpan(dst, int64(n/1e6)) }},
		{"RSS", job.UseMemory, [4]int{10, 10, 10, 10}, kilo},
		{"VMSize", job.UseVirtual, [4]int{10, 10, 14, 14}, kilo},
		{"Pages", job.UsePages, [4]int{10, 8, 12, 14}, func(dst []byte, x *Context, n uint64) []byte { return slurm.AppendSize(dst, n, slurm.Plain, x.Unit) }},
		{"DiskRead", job.UseRead, [4]int{14, 12, 15, 15}, appendDisk},
		{"DiskWrite", job.UseWritten, [4]int{14, 12, 16, 16}, appendDisk},
	}
}

// appendDisk writes kilobytes as sacct does what was read and written: in megabytes.
func appendDisk(dst []byte, x *Context, kb uint64) []byte {
	switch {
	case kb == 0:
		return append(dst, '0')
	case kb <= 1024:
		return append(appendHundredths(dst, (kb*100+512)/1024), 'M')
	case x.Unit < slurm.Plain:
		return slurm.AppendSize(dst, kb, slurm.Kilo, slurm.Mega)
	}
	return slurm.AppendSize(dst, kb, slurm.Kilo, x.Unit)
}

// known tells whether something was measured: the address space is only known of tasks that
// ran when the node looked.
func (u *StepUse) known(measure int) bool {
	return u.Ranges != nil && (measure != job.UseVirtual || u.Ranges[measure].Max > 0)
}

// acctTasks are the fields that single out a task or are a mean over them.
func acctTasks() []AcctField {
	var out []AcctField
	for _, m := range measures() {
		field := func(name string, width int, put func(dst []byte, x *Context, u *StepUse, r *job.UseRange) []byte) {
			out = append(out, AcctField{name, width, true, func(dst []byte, x *Context, a *AcctRow) []byte {
				u := a.use()
				if !u.known(m.at) {
					return dst
				}
				return put(dst, x, &u, &u.Ranges[m.at])
			}})
		}
		field("Ave"+m.name, m.widths[0], func(dst []byte, x *Context, u *StepUse, _ *job.UseRange) []byte { return m.put(dst, x, u.Mean(m.at)) })
		most := "Max" + m.name
		least := false
		if m.at == job.UseCPU { // the only one of which the least counts
			most = "Min" + m.name
			least = true
		}
		field(most, m.widths[1], func(dst []byte, x *Context, _ *StepUse, r *job.UseRange) []byte {
			value, _, _ := end(r, least)
			return m.put(dst, x, value)
		})
		field(most+"Node", m.widths[2], func(dst []byte, _ *Context, u *StepUse, r *job.UseRange) []byte {
			_, _, node := end(r, least)
			return append(dst, u.Node(node)...)
		})
		field(most+"Task", m.widths[3], func(dst []byte, _ *Context, _ *StepUse, r *job.UseRange) []byte {
			_, task, _ := end(r, least)
			return appendUint(dst, task)
		})
	}
	return out
}

// end is one end of a range, and whose it is.
func end(r *job.UseRange, least bool) (value uint64, task, node uint32) {
	if least {
		return r.Min, r.MinTask, r.MinNode
	}
	return r.Max, r.MaxTask, r.MaxNode
}

// acctTRESUse are the fields with all that a step used as trackable resources: what it took in
// (processors, memory, what it read) and put out (what it wrote).
func acctTRESUse() []AcctField {
	var out []AcctField
	for _, way := range []string{"In", "Out"} {
		for _, of := range []string{"Ave", "Max", "MaxNode", "MaxTask", "Min", "MinNode", "MinTask", "Tot"} {
			width := 14
			if len(of) > 3 {
				width = 18
			}
			if way == "Out" {
				width++
			}
			out = append(out, AcctField{"TRESUsage" + way + of, width, true, func(dst []byte, x *Context, a *AcctRow) []byte {
				u := a.use()
				if u.Ranges == nil {
					return dst
				}
				return appendTRESUse(dst, x, &u, way == "Out", of)
			}})
		}
	}
	return out
}

// tresUse are the resources of TRESUsageIn and, written to disk, of TRESUsageOut, in
// the order in which they are listed; energy is not known of steps.
func tresUse(written bool) []measure {
	bytes := func(dst []byte, x *Context, kb uint64) []byte {
		return slurm.AppendSize(dst, kb<<10, slurm.Plain, x.Unit)
	}
	all := measures()
	if written {
		return []measure{{"energy", -1, [4]int{}, nil}, {"fs/disk", job.UseWritten, [4]int{}, bytes}}
	}
	return []measure{{"cpu", job.UseCPU, [4]int{}, all[job.UseCPU].put}, {"energy", -1, [4]int{}, nil}, {"fs/disk", job.UseRead, [4]int{}, bytes},
		{"mem", job.UseMemory, [4]int{}, bytes}, {"pages", job.UsePages, [4]int{}, all[job.UsePages].put}, {"vmem", job.UseVirtual, [4]int{}, bytes}}
}

func appendTRESUse(dst []byte, x *Context, u *StepUse, written bool, of string) []byte {
	least := strings.HasPrefix(of, "Min")
	start := len(dst)
	for _, m := range tresUse(written) {
		if m.at >= 0 && !u.known(m.at) || m.at < 0 && len(of) > 3 {
			continue
		}
		if len(dst) > start {
			dst = append(dst, ',')
		}
		dst = append(append(dst, m.name...), '=')
		if m.at < 0 {
			dst = append(dst, '0')
			continue
		}
		r := &u.Ranges[m.at]
		value, task, node := end(r, least)
		switch {
		case strings.HasSuffix(of, "Node"):
			dst = append(dst, cmp.Or(u.Node(node), "NONE")...)
		case strings.HasSuffix(of, "Task"):
			dst = appendUint(dst, task)
		case of == "Ave":
			dst = m.put(dst, x, u.Mean(m.at))
		case of == "Tot":
			dst = m.put(dst, x, r.Total)
		default:
			dst = m.put(dst, x, value)
		}
	}
	return dst
}

// appendPIDs writes the numbers of a running step's processes.
func appendPIDs(dst []byte, _ *Context, a *AcctRow) []byte {
	var pids []string
	for _, t := range a.Tasks {
		for _, pid := range t.PIDs {
			pids = append(pids, strconv.FormatUint(uint64(pid), 10))
		}
	}
	return append(dst, strings.Join(pids, ",")...)
}
