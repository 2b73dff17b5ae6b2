package partition

import (
	"fmt"
	"strconv"
	"strings"

	"muster/job"
)

// ParseBillingWeight parses one entry of TRESBillingWeights, such as cpu=1 or mem=0.25G, and
// reports whether it is valid. A weight has at most three decimals. A memory weight is per MB
// unless it has a unit suffix (slurm.conf(5)).
func ParseBillingWeight(text string) (job.TRESWeight, bool) {
	name, weight, _ := strings.Cut(text, "=")
	name = strings.ToLower(name)
	shift := 20 // BillingUnit is 1000 << 20
	if n := len(weight); n > 0 && name == "mem" {
		if at := strings.IndexByte("KMGTP", strings.ToUpper(weight)[n-1]); at >= 0 {
			weight = weight[:n-1]
			shift = 30 - 10*at
		}
	}
	n, ok := ParseThousandths(weight)
	if !ok || name == "" || n > 1e12 {
		return job.TRESWeight{}, false
	}
	if shift >= 0 {
		n <<= shift
	} else {
		n >>= -shift
	}
	return job.TRESWeight{TRES: name, Weight: n}, true
}

// ParseThousandths parses a number with at most three decimals as thousandths: "2.5" is 2500.
func ParseThousandths(text string) (uint64, bool) {
	before, after, _ := strings.Cut(text, ".")
	if len(after) > 3 {
		return 0, false
	}
	n, err := strconv.ParseUint(before+(after + "000")[:3], 10, 48)
	return n, err == nil
}

// FormatBillingWeights formats weights in the style of slurm.conf(5): CPU=1.0,Mem=0.25G.
func FormatBillingWeights(list []job.TRESWeight) string {
	out := make([]string, len(list))
	for i, w := range list {
		name := w.TRES
		unit := ""
		weight := w.Weight >> 20
		switch {
		case name == "mem" && w.Weight<<10>>20<<20 == w.Weight<<10: // exact as a weight per GB
			name = "Mem"
			unit = "G"
			weight = w.Weight << 10 >> 20
		case name == "mem":
			name = "Mem"
		case name == "cpu":
			name = "CPU"
		case strings.HasPrefix(name, "gres/"):
			name = "GRES/" + name[5:]
		}
		digits := strings.TrimRight(fmt.Sprintf("%03d", weight%1000), "0")
		if digits == "" {
			digits = "0"
		}
		out[i] = fmt.Sprintf("%s=%d.%s%s", name, weight/1000, digits, unit)
	}
	return strings.Join(out, ",")
}
