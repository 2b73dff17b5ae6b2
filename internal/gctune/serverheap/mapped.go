package serverheap

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// mappedAllowance is the resident size of mapped files, in bytes, that is not worth evicting.
const mappedAllowance = 8 << 20

// mapping is a range of the address space.
type mapping struct{ start, end uintptr }

// pageOutMappedFiles evicts the pages of read-only shared mappings, which are the bbolt databases,
// if they exceed mappedAllowance. Every page that was ever read otherwise stays in the resident set
// until the host runs short of memory. It does nothing before Linux 5.4.
//
// MADV_DONTNEED would keep the pages in the page cache, but it would destroy data if a database
// were closed and its addresses reused in the meantime. MADV_PAGEOUT is safe on any memory.
func pageOutMappedFiles() {
	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		return
	}
	mappings, residentBytes := readOnlySharedMappings(string(smaps))
	if residentBytes <= mappedAllowance {
		return
	}
	for _, m := range mappings {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, m.start, m.end-m.start, unix.MADV_PAGEOUT) // best effort
	}
}

// readOnlySharedMappings returns the read-only shared mappings listed in smaps (see proc_pid_smaps(5))
// and their total resident size.
func readOnlySharedMappings(smaps string) (mappings []mapping, residentBytes uint64) {
	selected := false // the next Rss line belongs to a selected mapping
	for line := range strings.Lines(smaps) {
		if strings.Contains(line, " r--s ") {
			var m mapping
			if _, err := fmt.Sscanf(line, "%x-%x r--s", &m.start, &m.end); err == nil {
				mappings = append(mappings, m)
				selected = true
			}
		}
		if selected && strings.HasPrefix(line, "Rss:") {
			var kB uint64
			if _, err := fmt.Sscanf(line, "Rss: %d", &kB); err == nil {
				residentBytes += kB << 10
			}
			selected = false
		}
	}
	return mappings, residentBytes
}
