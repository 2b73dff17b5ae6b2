package gres

import (
	"slices"
	"strconv"
	"strings"

	"muster/internal/bitset"
)

// BindKind is a strategy for binding tasks to devices (srun(1), --tres-bind).
type BindKind uint8

// Binding strategies.
const (
	BindNone    BindKind = iota // every task sees all devices
	BindClosest                 // the devices near the task's cores
	BindSingle                  // one nearby device, shared by Count tasks
	BindPerTask                 // Count devices for each task
	BindMap                     // the device whose number is in List
	BindMask                    // the devices whose bits are set in a mask of List
)

// maxBindList limits the length of a map or mask list after repetitions are expanded.
const maxBindList = 4096

// Binding is a parsed --gpu-bind value. It determines which of a step's devices on a node each
// task may use.
type Binding struct {
	Verbose bool
	// Incomplete is set for a strategy without a usable list or count. Slurm accepts it; Kind is
	// then BindNone.
	Incomplete bool
	Kind       BindKind
	Count      int      // for BindSingle and BindPerTask; at least 1
	List       []uint64 // for BindMap and BindMask; indexed cyclically by local task ID
}

// ParseBinding parses a --gpu-bind value and reports whether Slurm accepts it.
func ParseBinding(text string) (b Binding, ok bool) {
	low, verboseFirst := strings.CutPrefix(strings.ToLower(text), "verbose,")
	low, verboseLast := strings.CutSuffix(low, ",verbose")
	b.Verbose = verboseFirst || verboseLast
	word, arg, hasArg := strings.Cut(low, ":")
	incomplete := Binding{Verbose: b.Verbose, Incomplete: true}
	switch word {
	case "none", "closest":
		if word == "closest" {
			b.Kind = BindClosest
		}
		return b, !hasArg
	case "single", "per_task":
		b.Kind = BindSingle
		if word == "per_task" {
			b.Kind = BindPerTask
		}
		n, err := strconv.ParseUint(arg, 10, 16)
		if err != nil || n == 0 {
			return incomplete, hasArg && !strings.HasPrefix(arg, "-")
		}
		b.Count = int(n)
		return b, true
	case "map", "map_gpu", "mask", "mask_gpu":
		if arg = strings.Trim(arg, ","); arg == "" {
			return incomplete, hasArg
		}
		b.Kind = BindMap
		base := 10
		if strings.HasPrefix(word, "mask") {
			b.Kind = BindMask
			base = 16
		}
		ok = b.parseList(arg, base)
	}
	return b, ok
}

// SplitTRESBind parses a --tres-bind value, gres/NAME:TYPE[+...]. It returns the TYPE for GPUs,
// which is a --gpu-bind value or "", and the names of the other GRES.
func SplitTRESBind(text string) (gpu string, others []string, ok bool) {
	for _, item := range strings.FieldsFunc(text, func(r rune) bool { return r == '+' }) {
		spec, isGRES := strings.CutPrefix(item, "gres/")
		name, bind, _ := strings.Cut(spec, ":")
		if _, valid := ParseBinding(bind); !isGRES || !valid {
			return "", nil, false
		}
		if name == GPU {
			gpu = bind
		} else {
			others = append(others, name)
		}
	}
	return gpu, others, true
}

// parseList appends to b.List a list of numbers with optional repeat counts, such as 0*4,1*4.
func (b *Binding) parseList(text string, base int) bool {
	for part := range strings.SplitSeq(text, ",") {
		value, times, repeated := strings.Cut(part, "*")
		if base == 16 {
			value = strings.TrimPrefix(value, "0x")
		}
		n, err := strconv.ParseUint(value, base, 63)
		count := uint64(1)
		if err == nil && repeated {
			count, err = strconv.ParseUint(times, 10, 16)
		}
		if err != nil || uint64(len(b.List))+count > maxBindList {
			return false
		}
		for range max(1, count) { // Slurm takes 0 as 1
			b.List = append(b.List, n)
		}
	}
	return len(b.List) > 0
}

// BindableDevice is a device allocated to a step on one node.
type BindableDevice struct {
	Index  int         // device number on the node
	Cores  *bitset.Set // cores near the device; nil means all
	Socket *bitset.Set // all cores of the sockets that Cores are in; nil if unknown
}

// DevicesForTask returns the indices in devices that a task may use. task is the task's ID on its
// node, and taskCores holds the cores that each task runs on, or nil for any. Maps and masks refer
// to positions in devices or, if global is set, to the node's device numbers. If the binding
// selects nothing, the task gets the first device and ok is false.
func (b *Binding) DevicesForTask(task int, devices []BindableDevice, taskCores []*bitset.Set, global bool) (out []int, ok bool) {
	if len(devices) == 0 {
		return nil, true
	}
	switch b.Kind {
	case BindNone:
		for i := range devices {
			out = append(out, i)
		}
	case BindClosest:
		out = closest(devices, taskCores[task])
	case BindSingle:
		out = []int{b.assignSingle(task, devices, taskCores)}
	case BindPerTask:
		out = b.assignPerTask(task, devices, taskCores)
	case BindMap, BindMask:
		value := b.List[task%len(b.List)]
		for i, d := range devices {
			number := i
			if global {
				number = d.Index
			}
			mapped := b.Kind == BindMap && value == uint64(number)
			masked := b.Kind == BindMask && number < 63 && value>>number&1 == 1
			if mapped || masked {
				out = append(out, i)
			}
		}
	}
	if len(out) == 0 {
		return []int{0}, false
	}
	return out, true
}

// assignSingle replays the assignment of tasks 0 to task. Each goes to the device that it prefers among those
// with fewer than Count tasks; when all are full, a new round starts.
func (b *Binding) assignSingle(task int, devices []BindableDevice, taskCores []*bitset.Set) (at int) {
	tasks := make([]int, len(devices))
	for _, order := range preferences(devices, taskCores)[:task+1] {
		at = slices.MinFunc(order, func(x, y int) int { return tasks[x]/b.Count - tasks[y]/b.Count })
		tasks[at]++
	}
	return at
}

// assignPerTask gives a task the Count devices that it prefers among those that earlier tasks left.
func (b *Binding) assignPerTask(task int, devices []BindableDevice, taskCores []*bitset.Set) (assigned []int) {
	var taken []int
	for _, order := range preferences(devices, taskCores)[:task+1] {
		left := slices.DeleteFunc(order, func(i int) bool { return slices.Contains(taken, i) })
		assigned = left[:min(b.Count, len(left))]
		taken = append(taken, assigned...)
	}
	return assigned
}

func (d BindableDevice) isNear(cores *bitset.Set) bool {
	return d.Cores == nil || cores == nil || d.Cores.Overlaps(cores)
}

// closest returns the indices of the devices near the cores or, if there are none, of those on their sockets.
func closest(devices []BindableDevice, cores *bitset.Set) []int {
	var near, onSocket []int
	for i, d := range devices {
		if d.isNear(cores) {
			near = append(near, i)
		} else if d.Socket.Overlaps(cores) {
			onSocket = append(onSocket, i)
		}
	}
	if near == nil {
		return onSocket
	}
	return near
}

// preferences returns the indices of all devices for each task, nearest first. Among the devices that only share
// a socket with the task, those that are near a later task come last.
func preferences(devices []BindableDevice, taskCores []*bitset.Set) [][]int {
	orders := make([][]int, len(taskCores))
	isNearLaterTask := make([]bool, len(devices))
	for task, cores := range slices.Backward(taskCores) {
		var near, onSocket, contested, far []int
		for i, d := range devices {
			switch {
			case d.isNear(cores):
				near = append(near, i)
				isNearLaterTask[i] = true
			case !d.Socket.Overlaps(cores):
				far = append(far, i)
			case isNearLaterTask[i]:
				contested = append(contested, i)
			default:
				onSocket = append(onSocket, i)
			}
		}
		orders[task] = slices.Concat(near, onSocket, contested, far)
	}
	return orders
}
