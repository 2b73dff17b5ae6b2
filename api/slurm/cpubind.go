package slurm

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

// CPUBind is the value of --cpu-bind (srun(1)).
type CPUBind struct {
	Verbose bool     // each task says what it is bound to
	Kind    string   // "": automatic; none, threads, cores, sockets, ldoms, rank_ldom, or one with a list
	List    []string // of map_cpu, mask_cpu, map_ldom and mask_ldom, repetitions written out
	text    string   // the list as it was given
}

// maxBindList bounds the list of a binding, repetitions written out.
const maxBindList = 1 << 16

// bindKind finds a kind without a list by any of its names; "" if there is none.
func bindKind(name string) string {
	switch name {
	case "no", "none":
		return "none"
	case "thread", "threads":
		return "threads"
	case "core", "cores":
		return "cores"
	case "socket", "sockets":
		return "sockets"
	case "ldom", "ldoms":
		return "ldoms"
	case "rank_ldom":
		return name
	}
	return ""
}

// bindLists are the kinds with a list, and the base of its numbers.
var bindLists = map[string]int{"map_cpu": 10, "mask_cpu": 16, "map_ldom": 10, "mask_ldom": 16}

// ParseCPUBind reads the value of --cpu-bind or of SLURM_CPU_BIND.
func ParseCPUBind(value string) (CPUBind, error) {
	var b CPUBind
	bad := errors.New("unrecognized --cpu-bind argument \"" + value + "\"")
	words := strings.Split(value, ",")
	for i, w := range words {
		low := strings.ToLower(w)
		if kind := bindKind(low); kind != "" {
			b.Kind = kind
			continue
		}
		switch low {
		case "help":
			b.Kind = low
			return b, nil
		case "rank": // obsolete, and without effect
			continue
		case "q", "quiet":
			b.Verbose = false
			continue
		case "v", "verbose":
			b.Verbose = true
			continue
		case "": // as in "verbose,"
			continue
		}
		kind, first, _ := strings.Cut(low, ":")
		base, ok := bindLists[kind]
		if !ok {
			return b, bad
		}
		// All that follows belongs to the list.
		b.Kind = kind
		b.text = strings.Join(append([]string{first}, words[i+1:]...), ",")
		b.List, ok = bindList(b.text, base)
		if !ok {
			return b, bad
		}
		return b, nil
	}
	return b, nil
}

// bindList writes out a list such as 0*4,0x3.
func bindList(text string, base int) ([]string, bool) {
	var out []string
	for _, item := range strings.Split(text, ",") {
		value, times, repeated := strings.Cut(item, "*")
		n := 1
		if repeated {
			var err error
			if n, err = strconv.Atoi(times); err != nil || n < 1 {
				return nil, false
			}
		}
		if !bindNumber(value, base) || len(out)+n > maxBindList {
			return nil, false
		}
		out = append(out, slices.Repeat([]string{value}, n)...)
	}
	return out, true
}

// bindNumber tells whether an item is a CPU's number, or with base 16 a mask.
func bindNumber(value string, base int) bool {
	digits, hex := strings.CutPrefix(strings.ToLower(value), "0x")
	if digits == "" || len(digits) > 2048 || base == 10 && len(digits) > 6 {
		return false
	}
	for _, r := range digits {
		decimal := r >= '0' && r <= '9'
		if !decimal && (base == 10 && !hex || r < 'a' || r > 'f') {
			return false
		}
	}
	return true
}

// Type is the kind as SLURM_CPU_BIND_TYPE has it.
func (b *CPUBind) Type() string {
	if _, list := bindLists[b.Kind]; list {
		return b.Kind + ":"
	}
	return b.Kind
}

// String is the value of SLURM_CPU_BIND.
func (b *CPUBind) String() string {
	if t := b.Type(); t != "" {
		return b.loudness() + "," + t + b.text
	}
	return b.loudness()
}

func (b *CPUBind) loudness() string {
	if b.Verbose {
		return "verbose"
	}
	return "quiet"
}

// Variables are those that tasks have when --cpu-bind was given.
func (b *CPUBind) Variables() []string {
	return []string{"SLURM_CPU_BIND=" + b.String(), "SLURM_CPU_BIND_LIST=" + b.text, "SLURM_CPU_BIND_TYPE=" + b.Type(),
		"SLURM_CPU_BIND_VERBOSE=" + b.loudness()}
}
