package launcher

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"muster/internal/strerror"
	"muster/noded/shepherd"
)

// setLimits sets the soft resource limits of a stopped child and returns any error messages for
// the job's stderr. As in Slurm, values are clamped to the hard limit.
func (t *thread) setLimits(s *shepherd.Spec, pid int) string {
	list := t.pool.limits.differing(s.Limits, pid)
	if len(list) == 0 {
		return ""
	}
	set := func(l shepherd.Limit) error { return setLimit(pid, l) }
	if t.root && !t.pool.canSetLimits {
		// Without CAP_SYS_RESOURCE, prlimit(2) on another process requires the same real UID. If a
		// shepherd thread took that UID, the user could kill it and the whole shepherd with it.
		// The child is therefore made to set its own limits.
		p, err := newTracee(pid)
		if err != nil {
			return propagateErrorText(list, err)
		}
		defer p.restore()
		set = p.setLimit
	}
	var text strings.Builder
	for _, l := range list {
		if err := set(l); err != nil {
			text.WriteString(propagateErrorText([]shepherd.Limit{l}, err))
		}
	}
	return text.String()
}

// inheritedLimits holds the resource limits that children start with. They are the shepherd's
// limits at startup, except RLIMIT_NOFILE, which the Go runtime raises for itself but not for
// children. That limit is read from the first child.
type inheritedLimits struct {
	mu     sync.Mutex
	limits map[int]unix.Rlimit
}

// newInheritedLimits records this process's resource limits (getrlimit(2)), except RLIMIT_NOFILE.
func newInheritedLimits() *inheritedLimits {
	il := &inheritedLimits{limits: map[int]unix.Rlimit{}}
	for resource := range 16 {
		var own unix.Rlimit
		if err := unix.Prlimit(0, resource, nil, &own); err == nil && resource != unix.RLIMIT_NOFILE {
			il.limits[resource] = own
		}
	}
	return il
}

// differing returns the limits in list that differ from those the stopped child pid inherited.
func (il *inheritedLimits) differing(list []shepherd.Limit, pid int) []shepherd.Limit {
	il.mu.Lock()
	defer il.mu.Unlock()
	var out []shepherd.Limit
	for _, l := range list {
		current, known := il.limits[l.Resource]
		if !known && l.Resource == unix.RLIMIT_NOFILE {
			current, known = readNofileLimit(pid)
			if known {
				il.limits[l.Resource] = current
			}
		}
		if !known || min(l.Value, current.Max) != current.Cur {
			out = append(out, l)
		}
	}
	return out
}

// readNofileLimit reads a process's RLIMIT_NOFILE from the "Max open files" line of
// /proc/PID/limits (proc(5)).
func readNofileLimit(pid int) (unix.Rlimit, bool) {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/limits")
	if err != nil {
		return unix.Rlimit{}, false
	}
	_, rest, _ := strings.Cut(string(text), "Max open files")
	f := strings.Fields(rest)
	if len(f) < 2 {
		return unix.Rlimit{}, false
	}
	soft, err1 := strconv.ParseUint(f[0], 10, 64) // this limit is never "unlimited"
	hard, err2 := strconv.ParseUint(f[1], 10, 64)
	return unix.Rlimit{Cur: soft, Max: hard}, err1 == nil && err2 == nil
}

// propagateErrorText returns Slurm's error messages for limits that could not be set.
func propagateErrorText(list []shepherd.Limit, err error) string {
	var text strings.Builder
	for _, l := range list {
		fmt.Fprintf(&text, "slurmstepd: error: Can't propagate RLIMIT_%s of %s from submit host: %s\n", l.Name, limitText(l.Value), strerror.Text(err))
	}
	return text.String()
}

func setLimit(pid int, l shepherd.Limit) error {
	var old unix.Rlimit
	if err := unix.Prlimit(pid, l.Resource, nil, &old); err != nil {
		return err
	}
	want := min(l.Value, old.Max)
	if want == old.Cur {
		return nil
	}
	return unix.Prlimit(pid, l.Resource, &unix.Rlimit{Cur: want, Max: old.Max}, nil)
}

func limitText(v uint64) string {
	if v == unix.RLIM_INFINITY {
		return "unlimited"
	}
	return strconv.FormatUint(v, 10)
}

// hasCapSysResource reports whether this process has CAP_SYS_RESOURCE.
func hasCapSysResource() bool {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return false
	}
	_, rest, found := strings.Cut(string(status), "\nCapEff:\t")
	if !found {
		return false
	}
	hex, _, _ := strings.Cut(rest, "\n")
	caps, err := strconv.ParseUint(hex, 16, 64)
	return err == nil && caps&(1<<unix.CAP_SYS_RESOURCE) != 0
}
