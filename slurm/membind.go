package slurm

import (
	"errors"
	"strings"
)

// MemBind is a parsed --mem-bind value (srun(1)).
type MemBind struct {
	Verbose bool     // each task prints its binding
	Prefer  bool     // fall back to other NUMA nodes when the bound ones are full
	Kind    string   // none, local, rank, map_mem or mask_mem; "" if not given
	List    []string // for map_mem and mask_mem; repetitions expanded
	text    string   // the list as given
}

// memBindListBases maps each binding kind that takes a list to the numeric base of its items.
var memBindListBases = map[string]int{"map_mem": 10, "mask_mem": 16}

// ParseMemBind parses the value of --mem-bind or SLURM_MEM_BIND.
func ParseMemBind(value string) (MemBind, error) {
	var b MemBind
	for _, w := range splitBindWords(value) {
		switch w {
		case "q", "quiet":
			b.Verbose = false
		case "v", "verbose":
			b.Verbose = true
		case "p", "prefer":
			b.Prefer = true
		case "no", "none":
			b = MemBind{Verbose: b.Verbose, Prefer: b.Prefer, Kind: "none"}
		case "help":
			b.Kind = w
			return b, nil
		case "local", "rank":
			b = MemBind{Verbose: b.Verbose, Prefer: b.Prefer, Kind: w}
		case "sort", "nosort": // sorting free pages matters only on some old processors
		default:
			b.Kind, b.text, b.List = parseBindList(w, memBindListBases)
			if b.List == nil {
				return b, errors.New("unrecognized --mem-bind argument \"" + value + "\"")
			}
		}
	}
	return b, nil
}

// String returns the value of SLURM_MEM_BIND.
func (b *MemBind) String() string {
	words := []string{b.verbosity()}
	if b.Prefer {
		words = append(words, "prefer")
	}
	if b.Kind != "" {
		words = append(words, b.Type()+b.text)
	}
	return strings.Join(words, ",")
}

// Type returns the value of SLURM_MEM_BIND_TYPE.
func (b *MemBind) Type() string {
	if _, list := memBindListBases[b.Kind]; list {
		return b.Kind + ":"
	}
	return b.Kind
}

func (b *MemBind) verbosity() string {
	if b.Verbose {
		return "verbose"
	}
	return "quiet"
}

// Variables returns the NAME=value entries that tasks get when --mem-bind is given.
func (b *MemBind) Variables() []string {
	set := []string{"SLURM_MEM_BIND=" + b.String(), "SLURM_MEM_BIND_LIST=" + b.text, "SLURM_MEM_BIND_TYPE=" + b.Type(), "SLURM_MEM_BIND_VERBOSE=" + b.verbosity()}
	if b.Prefer {
		set = append(set, "SLURM_MEM_BIND_PREFER=prefer")
	}
	return set
}
