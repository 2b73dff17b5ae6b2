//go:build full

package chaos

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/test/cluster"
)

// usage is what a daemon held at one moment of its life.
type usage struct {
	age            time.Duration // since it was first looked at
	memory         int           // resident, in MB
	files, threads int
}

// lives are what each daemon held while it lived, by name and process id.
type lives struct {
	c     *cluster.Cluster
	began map[string]time.Time
	held  map[string][]usage
}

func newLives(c *cluster.Cluster) *lives {
	return &lives{c: c, began: map[string]time.Time{}, held: map[string][]usage{}}
}

// daemons are the process ids of controllers, nodes' daemons and their shepherds.
func (l *lives) daemons(controllers, nodes []string) map[string]int {
	pids := map[string]int{}
	for _, name := range append(slices.Clone(controllers), nodes...) {
		pids[name] = l.c.PID(name)
	}
	for _, name := range nodes {
		text, err := os.ReadFile(filepath.Join(l.c.Dir, where(name), "shepherd.pid"))
		if pid, perr := strconv.Atoi(strings.TrimSpace(string(text))); err == nil && perr == nil {
			pids["shepherd of "+name] = pid
		}
	}
	return pids
}

// look notes what the daemons hold now. One that is dead is left out.
func (l *lives) look(pids map[string]int) {
	for name, pid := range pids {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		files, err2 := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
		if err != nil || err2 != nil {
			continue
		}
		life := fmt.Sprintf("%s (%d)", name, pid)
		if l.began[life].IsZero() {
			l.began[life] = time.Now()
		}
		l.held[life] = append(l.held[life], usage{age: time.Since(l.began[life]),
			memory: field(status, "VmRSS:") / 1024, threads: field(status, "Threads:"), files: len(files)})
	}
}

// field is a number of a process's status.
func field(status []byte, name string) int {
	_, rest, _ := bytes.Cut(status, []byte(name))
	n, _ := strconv.Atoi(string(bytes.Fields(append(rest, " 0"...))[0]))
	return n
}

// grown says which daemons held much more in the end than when they had lived for so long,
// and writes down each life that was longer.
func (l *lives) grown(settled time.Duration, logf func(string, ...any)) error {
	var errs []error
	for life, held := range l.held {
		at := slices.IndexFunc(held, func(u usage) bool { return u.age >= settled })
		if at < 0 {
			continue
		}
		then := held[at]
		last := held[len(held)-1]
		logf("%s: from %s to %s of its life: %d to %d MB, %d to %d descriptors, %d to %d threads", life,
			then.age.Round(time.Second), last.age.Round(time.Second), then.memory, last.memory, then.files, last.files, then.threads, last.threads)
		if last.memory > 2*then.memory+20 || last.files > 2*then.files+20 || last.threads > 2*then.threads+20 {
			errs = append(errs, fmt.Errorf("%s holds much more than before", life))
		}
	}
	return errors.Join(errs...)
}

// leftOver says what jobs left on the nodes, when none is left: processes that have the
// proof in their environment, and control groups beyond those that are kept for other jobs.
func leftOver(c *cluster.Cluster, nodes []string, proof string) error {
	var errs []error
	all, err := filepath.Glob("/proc/[0-9]*/environ")
	errs = append(errs, err)
	for _, file := range all {
		if text, err := os.ReadFile(file); err == nil && bytes.Contains(text, []byte("PROOF="+proof+"\x00")) {
			command, _ := os.ReadFile(filepath.Join(filepath.Dir(file), "cmdline"))
			errs = append(errs, fmt.Errorf("a process of a job is left: %s %q", file, command))
		}
	}
	const kept = 64 // noded/cgroup keeps so many groups for the next jobs
	for _, node := range nodes {
		bases, err := os.ReadFile(filepath.Join(c.Dir, where(node), "cgroups"))
		if errors.Is(err, fs.ErrNotExist) {
			continue // no control groups can be made here
		}
		errs = append(errs, err)
		for base := range strings.FieldsSeq(string(bases)) {
			if groups, _ := filepath.Glob(filepath.Join(base, "slot_*")); len(groups) > kept {
				errs = append(errs, fmt.Errorf("%s holds %d control groups of jobs that have ended", base, len(groups)))
			}
		}
	}
	return errors.Join(errs...)
}
