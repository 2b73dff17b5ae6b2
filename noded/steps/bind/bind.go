// Package bind chooses the CPUs for each task of a step on one node, following --cpu-bind and
// --distribution in srun(1). Choose is the entry point; it only computes CPU sets and does not
// apply them.
package bind

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/internal/bitset"
	"muster/job"
	"muster/noded/host/processors"
	"muster/slurm"
)

// Request holds the binding options of a step on one node.
type Request struct {
	Bind  slurm.CPUBind
	Tasks int
	Task  job.TaskSize
	Dist  string // value of --distribution
}

// Choose returns the CPU set of each task; nil means that the task may use all of the step's CPUs.
// If a task cannot be bound as requested, it is left unbound and a warning is returned.
func Choose(cpus []processors.CPU, r Request) (sets []*bitset.Set, warnings []string) {
	sets = make([]*bitset.Set, r.Tasks)
	if len(cpus) == 0 || r.Tasks == 0 || r.Bind.Kind == "none" {
		return sets, nil
	}
	threads := max(1, len(cpus)/countDistinct(cpus, coreOf))
	usable := cpus
	if n := r.Task.UsableThreads(threads); n < threads {
		usable = firstThreads(cpus, n)
	}
	each := r.Task.Footprint(threads)
	if r.Task.CPUsPerGPU > 0 { // the tasks divide the CPUs of their GPUs
		each = max(each, len(usable)/r.Tasks)
	}
	kind := r.Bind.Kind
	switch {
	case kind != "":
	case each > r.Task.CPUCount() && r.Tasks*each == len(usable):
		kind = "threads"
	default:
		kind = autoBindKind(usable, r.Tasks*r.Task.CPUCount())
	}
	switch kind {
	case "threads", "cores", "sockets", "ldoms":
		d := newDistributor(usable, r.Dist, kind == "threads" || r.Task.TasksPerCore > 0)
		for i := range sets {
			taken := d.take(each)
			if kind == "threads" && r.Bind.Kind != "" && r.Task.CPUsPerGPU == 0 {
				taken = taken[:min(len(taken), r.Task.CPUCount())] // the rest of its core stays idle
			}
			sets[i] = widen(taken, usable, kind)
		}
	case "rank_ldom":
		nodes := processors.NUMANodes(usable).Slice()
		for i := range sets {
			sets[i] = numaDomainCPUs(usable, nodes[i%len(nodes)])
		}
	case "":
		if len(usable) < len(cpus) {
			for i := range sets {
				sets[i] = processors.IDs(usable)
			}
		}
	default:
		return bindByList(usable, r)
	}
	return sets, nil
}

func socketOf(c processors.CPU) int { return c.Socket }
func coreOf(c processors.CPU) int   { return c.Core }

// firstThreads returns the first n CPUs of each core.
func firstThreads(cpus []processors.CPU, n int) []processors.CPU {
	var out []processors.CPU
	taken := map[int]int{}
	for _, c := range cpus {
		if taken[c.Core]++; taken[c.Core] <= n {
			out = append(out, c)
		}
	}
	return out
}

// autoBindKind returns the binding kind whose unit count equals the number of CPUs that the tasks
// need, or "" if none does.
func autoBindKind(cpus []processors.CPU, need int) string {
	switch need {
	case countDistinct(cpus, socketOf):
		return "sockets"
	case countDistinct(cpus, coreOf):
		return "cores"
	case len(cpus):
		return "threads"
	}
	return ""
}

func countDistinct(cpus []processors.CPU, key func(processors.CPU) int) int {
	seen := map[int]bool{}
	for _, c := range cpus {
		seen[key(c)] = true
	}
	return len(seen)
}

// numaDomainCPUs returns the step's CPUs in NUMA domain n, or nil if there are none.
func numaDomainCPUs(cpus []processors.CPU, n int) *bitset.Set {
	out := &bitset.Set{}
	for _, c := range cpus {
		if c.NUMA == n {
			out.Add(c.ID)
		}
	}
	if out.Empty() {
		return nil
	}
	return out
}

// widen extends a task's CPUs to the step's share of the cores or sockets that contain them.
func widen(taken []processors.CPU, all []processors.CPU, kind string) *bitset.Set {
	out := processors.IDs(taken)
	key := coreOf
	switch kind {
	case "threads":
		return out
	case "ldoms":
		key = func(c processors.CPU) int { return c.NUMA }
	case "sockets":
		key = socketOf
	}
	for _, c := range all {
		if slices.ContainsFunc(taken, func(t processors.CPU) bool { return key(t) == key(c) }) {
			out.Add(c.ID)
		}
	}
	return out
}

// bindByList binds tasks by an explicit list of CPUs, NUMA domains or masks. The list wraps around
// if there are more tasks.
func bindByList(cpus []processors.CPU, r Request) (sets []*bitset.Set, warnings []string) {
	have := processors.IDs(cpus)
	for i := range r.Tasks {
		text := r.Bind.List[i%len(r.Bind.List)]
		var want *bitset.Set
		switch r.Bind.Kind {
		case "map_cpu", "map_ldom":
			n, err := strconv.ParseInt(text, 0, 32)
			if err != nil { // a decimal with leading zeros
				n, _ = strconv.ParseInt(text, 10, 32)
			}
			want = bitset.Of(int(n))
		default:
			want = ParseMask(text)
		}
		if strings.HasSuffix(r.Bind.Kind, "ldom") {
			domainCPUs := &bitset.Set{}
			for n := range want.All {
				domainCPUs.Union(numaDomainCPUs(cpus, n))
			}
			want = domainCPUs
		}
		want.Intersect(have)
		if want.Empty() {
			warnings = append(warnings, fmt.Sprintf("--cpu-bind=%s:%s: none of these CPUs is allocated to the step; local task %d is not bound", r.Bind.Kind, text, i))
			want = nil
		}
		sets = append(sets, want)
	}
	return sets, warnings
}

// ParseMask parses a hexadecimal mask of any length. Invalid digits count as 0.
func ParseMask(text string) *bitset.Set {
	out := &bitset.Set{}
	digits := strings.TrimPrefix(strings.ToLower(text), "0x")
	for i := range len(digits) {
		v, _ := strconv.ParseUint(digits[len(digits)-1-i:len(digits)-i], 16, 8)
		for bit := range 4 {
			if v>>bit&1 == 1 {
				out.Add(4*i + bit)
			}
		}
	}
	return out
}

// Mask formats a set as a hexadecimal mask.
func Mask(s *bitset.Set) string {
	var b strings.Builder
	for digit := s.Max() / 4; digit >= 0; digit-- {
		v := 0
		for bit := range 4 {
			if s.Has(4*digit + bit) {
				v |= 1 << bit
			}
		}
		b.WriteString(strconv.FormatInt(int64(v), 16))
	}
	return "0x" + b.String()
}
