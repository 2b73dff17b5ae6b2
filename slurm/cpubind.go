package slurm

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

// CPUBind is a parsed --cpu-bind value (srun(1)).
type CPUBind struct {
	Verbose bool // each task prints its binding
	// Kind is none, threads, cores, sockets, ldoms, rank_ldom, a kind that takes a List, or "" for
	// automatic binding.
	Kind string
	List []string // for map_cpu, mask_cpu, map_ldom and mask_ldom; repetitions expanded
	text string   // the list as given
}

// maxBindList is the maximum length of a binding list after expanding repetitions.
const maxBindList = 1 << 16

// canonicalBindKind returns the canonical name of a binding kind that takes no list, or "" if name
// is not one.
func canonicalBindKind(name string) string {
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

// cpuBindListBases maps each binding kind that takes a list to the numeric base of its items.
var cpuBindListBases = map[string]int{"map_cpu": 10, "mask_cpu": 16, "map_ldom": 10, "mask_ldom": 16}

// ParseCPUBind parses the value of --cpu-bind or SLURM_CPU_BIND.
func ParseCPUBind(value string) (CPUBind, error) {
	var b CPUBind
	for _, word := range splitBindWords(value) {
		if kind := canonicalBindKind(word); kind != "" {
			if b.List == nil || kind == "none" || kind == "rank_ldom" { // a list outranks a granularity
				b = CPUBind{Verbose: b.Verbose, Kind: kind}
			}
			continue
		}
		switch word {
		case "help":
			b.Kind = word
			return b, nil
		case "rank", "one_thread": // ignored; the option's setter warns
		case "q", "quiet":
			b.Verbose = false
		case "v", "verbose":
			b.Verbose = true
		default:
			b.Kind, b.text, b.List = parseBindList(word, cpuBindListBases)
			if b.List == nil {
				return b, errors.New("unrecognized --cpu-bind argument \"" + value + "\"")
			}
		}
	}
	return b, nil
}

// splitBindWords splits a binding at commas and semicolons into lowercase words. The items of a
// list, as in map_cpu:0,1, remain part of their word.
func splitBindWords(value string) []string {
	var groups [][]string
	for _, word := range strings.FieldsFunc(strings.ToLower(value), func(r rune) bool { return r == ',' || r == ';' }) {
		number, _, _ := strings.Cut(word, "*")
		if last := len(groups) - 1; last >= 0 && isBindNumber(number, 16) {
			groups[last] = append(groups[last], word)
		} else {
			groups = append(groups, []string{word})
		}
	}
	words := make([]string, len(groups))
	for i, group := range groups {
		words[i] = strings.Join(group, ",")
	}
	return words
}

// parseBindList parses KIND:LIST for one of the kinds in bases. Like Slurm, it also accepts "=" for
// the colon and a kind without its underscore. list is nil if word is invalid.
func parseBindList(word string, bases map[string]int) (kind, text string, list []string) {
	name, text, _ := strings.Cut(strings.Replace(word, "=", ":", 1), ":")
	for _, prefix := range []string{"map", "mask"} {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			kind = prefix + "_" + strings.TrimPrefix(rest, "_")
		}
	}
	if base, ok := bases[kind]; ok {
		list = expandBindList(text, base)
	}
	return kind, text, list
}

// expandBindList expands the repetitions in a list such as 0*4,0x3. It returns nil if the list is invalid.
func expandBindList(text string, base int) []string {
	var out []string
	for _, item := range strings.Split(text, ",") {
		value, times, repeated := strings.Cut(item, "*")
		n := 1
		if repeated {
			var err error
			if n, err = strconv.Atoi(times); err != nil || n < 1 {
				return nil
			}
		}
		if !isBindNumber(value, base) || n > maxBindList-len(out) {
			return nil
		}
		out = append(out, slices.Repeat([]string{value}, n)...)
	}
	return out
}

// isBindNumber reports whether value is a valid ID (base 10) or mask (base 16).
func isBindNumber(value string, base int) bool {
	digits, hasHexPrefix := strings.CutPrefix(strings.ToLower(value), "0x")
	maxDigits := 2048
	if base == 10 {
		maxDigits = 6
	}
	if digits == "" || len(digits) > maxDigits {
		return false
	}
	allowHex := base != 10 || hasHexPrefix
	for _, r := range digits {
		isDecimal := r >= '0' && r <= '9'
		isHex := allowHex && r >= 'a' && r <= 'f'
		if !isDecimal && !isHex {
			return false
		}
	}
	return true
}

// Type returns the value of SLURM_CPU_BIND_TYPE.
func (b *CPUBind) Type() string {
	if _, list := cpuBindListBases[b.Kind]; list {
		return b.Kind + ":"
	}
	return b.Kind
}

// String returns the value of SLURM_CPU_BIND.
func (b *CPUBind) String() string {
	if t := b.Type(); t != "" {
		return b.verbosity() + "," + t + b.text
	}
	return b.verbosity()
}

func (b *CPUBind) verbosity() string {
	if b.Verbose {
		return "verbose"
	}
	return "quiet"
}

// Variables returns the NAME=value entries that tasks get when --cpu-bind is given.
func (b *CPUBind) Variables() []string {
	return []string{"SLURM_CPU_BIND=" + b.String(), "SLURM_CPU_BIND_LIST=" + b.text, "SLURM_CPU_BIND_TYPE=" + b.Type(),
		"SLURM_CPU_BIND_VERBOSE=" + b.verbosity()}
}
