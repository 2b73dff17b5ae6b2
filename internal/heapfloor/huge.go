package heapfloor

import (
	"runtime"
	"runtime/debug"
	"syscall"
)

// UseHugePages advises the kernel to back the next bytes of heap with transparent huge pages, as
// it would if they were set to "always". A growing heap takes many first-touch page faults, which
// are expensive, especially in virtual machines. Call it at process start. It commits no memory
// and has no effect if huge pages are unavailable.
func UseHugePages(bytes int) {
	// The runtime remaps the heap as it grows, which would discard the advice, so grow it once
	// with an untouched allocation. The runtime zeroes (and thus touches) an allocation that
	// starts in previously used pages; the spacer absorbs those.
	spacer := make([]byte, runtimeMinHeap)
	_ = syscall.Madvise(make([]byte, bytes), syscall.MADV_HUGEPAGE) // best effort
	runtime.KeepAlive(spacer)
	debug.FreeOSMemory()
}
