package heapfloor

import (
	"runtime"
	"runtime/debug"
	"syscall"
)

// UseHugePages asks the kernel to back the next so many bytes of the heap by transparent huge
// pages, as it does unasked where these are set to "always". A heap that is let grow touches
// many pages for the first time, which is dear, most of all in virtual machines. It is for the
// start of a process, takes no memory by itself, and does nothing where there are no such pages.
func UseHugePages(bytes int) {
	// The runtime maps its heap anew as it grows, which would drop the advice: so it is made to
	// grow at once, by memory that nobody touches. The runtime would, to clear all of it, if it
	// began in pages that were used before; the spacer takes these.
	spacer := make([]byte, smallest)
	_ = syscall.Madvise(make([]byte, bytes), syscall.MADV_HUGEPAGE) // only advice
	runtime.KeepAlive(spacer)
	debug.FreeOSMemory()
}
