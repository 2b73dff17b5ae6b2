package gres

import (
	"slices"
	"strings"
)

// MatchDetected returns, for each declared device, the index of the matching detected device, or
// -1. cluster.toml may reorder devices, omit some, or name them differently (npu), so devices are
// matched by file, then by type or a part of it, then by vendor, and finally by order. A MIG slice
// matches only a declared slice of the same profile.
func MatchDetected(declared, detected []Device) []int {
	at := slices.Repeat([]int{-1}, len(declared))
	taken := make([]bool, len(detected))
	for _, same := range []func(d, f *Device) bool{
		func(d, f *Device) bool { return d.File != "" && d.File == f.File },
		func(d, f *Device) bool { return d.Name == f.Name && d.Type != "" && d.Type == f.Type },
		func(d, f *Device) bool { return d.Name == f.Name && endAlike(f.Type, d.Type) }, // leaves an rtx_3090_ti to "3090ti"
		func(d, f *Device) bool { return d.Name == f.Name && hasWords(f.Type, d.Type) },
		func(d, f *Device) bool { return d.Name == f.Name && hasWords(d.Type, f.Type) },
		func(d, f *Device) bool {
			return d.File == "" && f.VisibleEnv != "" && f.VisibleEnv == VendorOfGRES(d.Name).VisibleEnv()
		},
		func(d, f *Device) bool { return d.Name == f.Name },
	} {
		for i := range declared {
			for k := 0; k < len(detected) && at[i] < 0; k++ {
				if !taken[k] && same(&declared[i], &detected[k]) && sameSlicing(&declared[i], &detected[k]) {
					at[i] = k
					taken[k] = true
				}
			}
		}
	}
	return at
}

// NamesModel reports whether a declared type is a part of a detected one, or the reverse.
func NamesModel(declared, detected string) bool {
	return hasWords(detected, declared) || hasWords(declared, detected)
}

// endAlike reports whether one type is the end of the other.
func endAlike(a, b string) bool {
	x, y := strings.Join(typeWords(a), ""), strings.Join(typeWords(b), "")
	return NamesModel(a, b) && (strings.HasSuffix(x, y) || strings.HasSuffix(y, x))
}

func typeWords(typ string) []string {
	return strings.FieldsFunc(strings.ToLower(typ), func(r rune) bool { return r == '_' || r == '-' })
}

// hasWords reports whether part spells consecutive words of a type, whatever the case and the separators:
// "3090" and "RTX3090" do for "rtx_3090", but "a10" does not for "a100".
func hasWords(typ, part string) bool {
	words, want := typeWords(typ), strings.Join(typeWords(part), "")
	for first := range words {
		rest, matches := want, true
		for last := first; last < len(words) && matches; last++ {
			rest, matches = strings.CutPrefix(rest, words[last])
			if matches && rest == "" {
				return true
			}
		}
	}
	return false
}

// Relabel returns the detected inventory v with the names and numbers of the declared devices,
// omitting devices that are not declared. If none are declared, it returns v unchanged.
func (v *Inventory) Relabel(declared []Device) Inventory {
	if len(declared) == 0 {
		return *v
	}
	var out Inventory
	var rows []int // row in v.Links of each row of the new matrix
	gpus := v.deviceRows()
	for i, k := range MatchDetected(declared, v.Devices) {
		if k < 0 {
			continue
		}
		d := v.Devices[k]
		hasDetectedRow := d.Name == GPU && d.Index >= 0 && d.Index < gpus
		if declared[i].IsLinked() && hasDetectedRow {
			rows = append(rows, d.Index)
		}
		d.Name = declared[i].Name
		d.Index = declared[i].Index
		out.Devices = append(out.Devices, d)
	}
	n := gpus + len(v.NICs)
	if len(v.Links) != n*n {
		return out
	}
	out.NICs = v.NICs
	for k := range v.NICs {
		rows = append(rows, gpus+k)
	}
	for _, a := range rows {
		for _, b := range rows {
			out.Links = append(out.Links, v.Links[a*n+b])
		}
	}
	return out
}
