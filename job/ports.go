package job

import (
	"fmt"
	"strconv"
)

// Ports is a contiguous range of network ports. The zero value is an empty range.
type Ports struct {
	First uint16 `wire:"1"`
	Count uint16 `wire:"2"`
}

// End returns the first port after the range.
func (p Ports) End() int { return int(p.First) + int(p.Count) }

// Overlaps reports whether the two ranges have a port in common.
func (p Ports) Overlaps(o Ports) bool { return int(max(p.First, o.First)) < min(p.End(), o.End()) }

// String formats the range as in SLURM_STEP_RESV_PORTS: "12000-12003", "12000" or "".
func (p Ports) String() string {
	switch p.Count {
	case 0:
		return ""
	case 1:
		return strconv.Itoa(int(p.First))
	}
	return fmt.Sprintf("%d-%d", p.First, p.End()-1)
}
