package slurm

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/job"
)

// FormatBound formats a limit, or returns "" if it is unset.
func FormatBound(b accounting.Bound) string {
	if n, ok := b.Get(); ok {
		return strconv.FormatUint(n, 10)
	}
	return ""
}

// FormatThousandths formats a value stored in thousandths with six decimals, or returns "" if it
// is unset.
func FormatThousandths(b accounting.Bound) string {
	if n, ok := b.Get(); ok {
		return fmt.Sprintf("%d.%03d000", n/1000, n%1000)
	}
	return ""
}

// FormatUsageFactor formats the UsageFactor of a QOS, which defaults to 1.
func FormatUsageFactor(b accounting.Bound) string {
	return FormatThousandths(cmp.Or(b, accounting.AtMost(1000)))
}

// FormatMillionths is like FormatThousandths for a value stored in millionths.
func FormatMillionths(b accounting.Bound) string {
	if n, ok := b.Get(); ok {
		return fmt.Sprintf("%d.%06d", n/1_000_000, n%1_000_000)
	}
	return ""
}

// FormatShares formats the Fairshare of an association.
func FormatShares(shares uint32) string {
	if shares == accounting.SharesOfParent {
		return "parent"
	}
	return strconv.FormatUint(uint64(shares), 10)
}

// FormatTRESCount formats an amount of the named TRES. Memory is in MB and gets a unit.
func FormatTRESCount(name string, n uint64) string {
	if name == "mem" {
		return FormatSize(n, Mega)
	}
	return strconv.FormatUint(n, 10)
}

// JoinTRES formats a list as in cpu=4,mem=2G, with the amounts that format returns.
func JoinTRES(list []accounting.TRESCount, format func(name string, n uint64) string) string {
	items := make([]string, len(list))
	for i, c := range list {
		items[i] = c.Name + "=" + format(c.Name, c.Count)
	}
	return strings.Join(items, ",")
}

// FormatTRESList formats a list in the order of Slurm's TRES IDs, with the built-in TRES first.
func FormatTRESList(l accounting.TRESList) string {
	first := []string{"cpu", "mem", "energy", "node", "billing"}
	rank := func(c accounting.TRESCount) int {
		if i := slices.Index(first, c.Name); i >= 0 {
			return i
		}
		return len(first)
	}
	ordered := slices.SortedStableFunc(slices.Values(l), func(a, b accounting.TRESCount) int { return rank(a) - rank(b) })
	return JoinTRES(ordered, FormatTRESCount)
}

// SortTRESLimits returns l in the order of listings and dumps. Slurm sorts the items as text, so
// gres/gpu:a100 precedes gres/gpu.
func SortTRESLimits(l accounting.TRESList) []accounting.TRESCount {
	return slices.SortedFunc(slices.Values(l), func(a, b accounting.TRESCount) int { return strings.Compare(a.Name+"=", b.Name+"=") })
}

// FormatTRESLimits formats a list as sacctmgr shows limits.
func FormatTRESLimits(l accounting.TRESList) string {
	return JoinTRES(SortTRESLimits(l), FormatTRESCount)
}

// BuiltinTRES returns the TRES that every cluster has, in the order of their IDs.
func BuiltinTRES() []string {
	return []string{"cpu", "mem", "energy", "node", "billing", "fs/disk", "vmem", "pages"}
}

// TRESID returns the ID of a TRES among the cluster's, which start with BuiltinTRES. It returns 0
// if the cluster does not have it.
func TRESID(tracked []string, name string) int64 {
	id := slices.Index(tracked, name) + 1
	if builtin := len(BuiltinTRES()); id > builtin {
		id += 1000 - builtin
	}
	return int64(id)
}

// FormatTRESWeights formats PriorityWeightTRES.
func FormatTRESWeights(list []job.TRESWeight) string {
	var out []string
	for _, w := range list {
		text := strings.TrimRight(fmt.Sprintf("%d.%03d", w.Weight/1000, w.Weight%1000), "0")
		out = append(out, w.TRES+"="+strings.TrimSuffix(text, "."))
	}
	return strings.Join(out, ",")
}
