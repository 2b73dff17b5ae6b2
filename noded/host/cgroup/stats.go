package cgroup

import (
	"bytes"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// Stats is the cumulative resource usage of a job or step. Values that cannot be measured are 0.
type Stats struct {
	UserUS, SystemUS uint64 // CPU time in microseconds
	RSSKB            uint64 // see Memory.UsedKB
	OOMKills         uint64 // processes killed for exceeding the memory limit
}

// Stats returns the group's current usage.
func (g *Group) Stats() Stats {
	s := g.FinalStats()
	s.RSSKB = g.Memory().UsedKB
	return s
}

// Stalls returns for how many microseconds some of the group's processes have waited for I/O and for memory. Both are
// 0 without cgroup v2 or pressure stall information (https://docs.kernel.org/accounting/psi.html).
func (g *Group) Stalls() (ioUS, memoryUS uint64) {
	if g.v2 == "" {
		return 0, 0
	}
	read := func(name string) uint64 {
		some, _, _ := bytes.Cut(readControlFile(filepath.Join(g.v2, name)), []byte("\n"))
		_, total, _ := bytes.Cut(some, []byte("total="))
		n, _ := strconv.ParseUint(string(total), 10, 64)
		return n
	}
	return read("io.pressure"), read("memory.pressure")
}

// FinalStats is like Stats but omits the current memory usage.
func (g *Group) FinalStats() Stats {
	var s Stats
	if g.v2 != "" {
		readKeyed(filepath.Join(g.v2, "cpu.stat"), map[string]*uint64{"user_usec": &s.UserUS, "system_usec": &s.SystemUS})
	} else if d := g.dirs["cpuacct"]; d != "" {
		s.UserUS = readUint(filepath.Join(d, "cpuacct.usage_user")) / 1000
		s.SystemUS = readUint(filepath.Join(d, "cpuacct.usage_sys")) / 1000
	}
	s.OOMKills = g.OOMKills()
	return s
}

// OOMKills returns only Stats.OOMKills, which is cheap because the kernel need not aggregate
// anything. A kill counts for the victim's cgroup, even if the limit was that of an ancestor.
func (g *Group) OOMKills() uint64 {
	if g.job != nil {
		if _, isKilled := g.job.killedForMemory.Load(g.name); isKilled {
			return 1
		}
	}
	var kills uint64
	if g.unified {
		readKeyed(filepath.Join(g.v2, "memory.events"), map[string]*uint64{"oom_kill": &kills})
	} else if d := g.dirs["memory"]; d != "" {
		readKeyed(filepath.Join(d, "memory.oom_control"), map[string]*uint64{"oom_kill": &kills})
	}
	return kills
}

// readControlFile returns the contents of a cgroup file, or nil on error. os.ReadFile would need
// twice as many system calls.
func readControlFile(name string) []byte {
	fd, err := unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	buf := make([]byte, 4096) // holds all values that are read this way
	n, err := unix.Read(fd, buf)
	if err != nil {
		return nil
	}
	return buf[:n]
}

// readUint returns the single number in a file, or 0 on error.
func readUint(name string) uint64 {
	n, _ := strconv.ParseUint(string(bytes.TrimSpace(readControlFile(name))), 10, 64)
	return n
}

// readKeyed parses a file of "name value" lines and stores the values named in into. Missing names
// are left unchanged.
func readKeyed(file string, into map[string]*uint64) {
	for line := range bytes.Lines(readControlFile(file)) {
		name, value, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" "))
		if dst := into[string(name)]; dst != nil {
			if n, err := strconv.ParseUint(string(value), 10, 64); err == nil {
				*dst = n
			}
		}
	}
}
