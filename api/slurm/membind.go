package slurm

import (
	"errors"
	"strings"
)

// MemBind is the value of --mem-bind (srun(1)).
type MemBind struct {
	Verbose bool     // each task says what it is bound to
	Prefer  bool     // other NUMA nodes are used, too, when those are full
	Kind    string   // "": not said; none, local, rank, map_mem or mask_mem
	List    []string // of the last two, repetitions written out
	text    string   // the list as it was given
}

// memLists are the kinds with a list, and the base of its numbers.
var memLists = map[string]int{"map_mem": 10, "mask_mem": 16}

// ParseMemBind reads the value of --mem-bind or of SLURM_MEM_BIND.
func ParseMemBind(value string) (MemBind, error) {
	var b MemBind
	bad := errors.New("unrecognized --mem-bind argument \"" + value + "\"")
	words := strings.Split(strings.ToLower(value), ",")
	for i, w := range words {
		switch w {
		case "q", "quiet":
			b.Verbose = false
		case "v", "verbose":
			b.Verbose = true
		case "p", "prefer":
			b.Prefer = true
		case "no", "none":
			b.Kind = "none"
		case "help":
			b.Kind = w
			return b, nil
		case "local", "rank":
			b.Kind = w
		case "", "sort", "nosort": // what to sort are the free pages of some old processors
		default:
			kind, first, _ := strings.Cut(w, ":")
			base, ok := memLists[kind]
			if !ok {
				return b, bad
			}
			b.Kind = kind
			b.text = strings.Join(append([]string{first}, words[i+1:]...), ",")
			b.List, ok = bindList(b.text, base)
			if !ok {
				return b, bad
			}
			return b, nil
		}
	}
	return b, nil
}

// String is the value of SLURM_MEM_BIND.
func (b *MemBind) String() string {
	words := []string{b.loudness()}
	if b.Prefer {
		words = append(words, "prefer")
	}
	if b.Kind != "" {
		words = append(words, b.Type()+b.text)
	}
	return strings.Join(words, ",")
}

// Type is the kind as SLURM_MEM_BIND_TYPE has it.
func (b *MemBind) Type() string {
	if _, list := memLists[b.Kind]; list {
		return b.Kind + ":"
	}
	return b.Kind
}

func (b *MemBind) loudness() string {
	if b.Verbose {
		return "verbose"
	}
	return "quiet"
}

// Variables are those that tasks have when --mem-bind was given.
func (b *MemBind) Variables() []string {
	set := []string{"SLURM_MEM_BIND=" + b.String(), "SLURM_MEM_BIND_LIST=" + b.text, "SLURM_MEM_BIND_TYPE=" + b.Type(), "SLURM_MEM_BIND_VERBOSE=" + b.loudness()}
	if b.Prefer {
		set = append(set, "SLURM_MEM_BIND_PREFER=prefer")
	}
	return set
}
