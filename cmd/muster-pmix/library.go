//go:build pmix

package main

/*
#cgo pkg-config: pmix
// A missing symbol must stop the program when it starts, not in the middle of a job.
#cgo LDFLAGS: -Wl,-z,now
#include <stdint.h>
#include <stdlib.h>
#include <pmix.h>
#include <pmix_server.h>

extern pmix_server_module_t musterHost;
void musterAddNameService(pmix_server_module_t *host);
void musterReplyModex(pmix_modex_cbfunc_t done, pmix_status_t status, void *data, size_t size, void *object);
void musterDone(pmix_op_cbfunc_t done, void *object);
pmix_status_t musterRequestModex(const pmix_proc_t *proc, uintptr_t object);
*/
import "C"

import (
	"fmt"
	"os"
	"runtime/cgo"
	"strings"
	"unsafe"

	"muster/api"
)

// activeServer is the server that library callbacks use. It is global because the library supports
// only one host and passes no context to callbacks.
var activeServer *server

// statusError converts the status of a library call to an error, or nil on success.
func statusError(op string, status C.pmix_status_t) error {
	if status == C.PMIX_SUCCESS || status == C.PMIX_OPERATION_SUCCEEDED {
		return nil
	}
	return fmt.Errorf("PMIx: %s: %s", op, C.GoString(C.PMIx_Error_string(status)))
}

// libraryVersion describes the library that was loaded.
func libraryVersion() string { return C.GoString(C.PMIx_Get_version()) }

// checkVersion rejects a library before 4.1, which may have all symbols but behaves differently.
// version is like "3.2.3" or "OpenPMIx 4.1.2 (PMIx Standard: ...)".
func checkVersion(version string) error {
	var major, minor int
	if _, err := fmt.Sscanf(strings.TrimPrefix(version, "OpenPMIx "), "%d.%d", &major, &minor); err != nil {
		return fmt.Errorf("parse libpmix version %q: %w", version, err)
	}
	if major < 4 || major == 4 && minor < 1 {
		return fmt.Errorf("found libpmix %s; install 4.1 or later", version)
	}
	return nil
}

// open initializes the library and registers the program. It returns the environment that each
// local process needs.
func (s *server) open() (*api.PMIxReady, error) {
	activeServer = s
	for _, e := range os.Environ() { // drop variables inherited from a program that called srun
		name, _, _ := strings.Cut(e, "=")
		if strings.HasPrefix(name, "PMIX_") && !strings.HasPrefix(name, "PMIX_MCA_") {
			os.Unsetenv(name)
		}
	}
	var self infoList
	defer self.free()
	self.addString(C.PMIX_SERVER_TMPDIR, s.Dir)
	self.addString(C.PMIX_SYSTEM_TMPDIR, s.Dir)
	self.addString(C.PMIX_HOSTNAME, s.World.Nodes[s.NodeIndex].Name)
	items, count := self.toArray()
	C.musterAddNameService(&C.musterHost)
	if err := statusError("initialize server", C.PMIx_server_init(&C.musterHost, items, count)); err != nil {
		return nil, err
	}
	if err := s.registerNamespace(); err != nil {
		return nil, err
	}
	ready := &api.PMIxReady{}
	for _, rank := range s.ranks() {
		proc := s.proc(rank)
		if err := statusError("register process", C.PMIx_server_register_client(&proc, C.uid_t(os.Getuid()), C.gid_t(os.Getgid()), nil, nil, nil)); err != nil {
			return nil, err
		}
		var env **C.char
		if err := statusError("set up process environment", C.PMIx_server_setup_fork(&proc, &env)); err != nil {
			return nil, err
		}
		ready.Tasks = append(ready.Tasks, api.PMIxTask{Env: append(takeStrings(env), s.sharedMemoryEnv()...)})
	}
	return ready, nil
}

// sharedMemoryEnv redirects Open MPI's shared memory files to the step's directory if the node
// name differs from the host name. A development cluster runs several nodes on one host, and Open
// MPI names its files in /dev/shm only by host and local rank.
func (s *server) sharedMemoryEnv() (env []string) {
	host, _ := os.Hostname()
	if name, _, _ := strings.Cut(host, "."); strings.EqualFold(name, s.World.Nodes[s.NodeIndex].Name) {
		return nil
	}
	for _, part := range []string{"vader", "sm"} { // Open MPI 4 and 5
		name := "OMPI_MCA_btl_" + part + "_backing_directory"
		if _, set := os.LookupEnv(name); !set {
			env = append(env, name+"="+s.Dir)
		}
	}
	return env
}

// takeStrings converts a NULL-terminated C array of strings and frees it.
func takeStrings(list **C.char) []string {
	var out []string
	for p := list; p != nil && *p != nil; p = (**C.char)(unsafe.Add(unsafe.Pointer(p), unsafe.Sizeof(*p))) {
		out = append(out, C.GoString(*p))
		C.free(unsafe.Pointer(*p))
	}
	C.free(unsafe.Pointer(list))
	return out
}

// proc returns the PMIx identifier of a rank.
func (s *server) proc(rank uint32) (p C.pmix_proc_t) {
	copyString(p.nspace[:], s.namespace())
	p.rank = C.pmix_rank_t(rank)
	return p
}

// close finalizes the library.
func (s *server) close() { C.PMIx_server_finalize() }

// modexCallback returns a resultFunc that passes the result to the library's callback.
func modexCallback(done C.pmix_modex_cbfunc_t, object unsafe.Pointer) resultFunc {
	return func(values []string, ok bool) {
		if !ok {
			C.musterReplyModex(done, C.PMIX_ERR_NOT_FOUND, nil, 0, object)
			return
		}
		all := strings.Join(values, "")
		C.musterReplyModex(done, C.PMIX_SUCCESS, C.CBytes([]byte(all)), C.size_t(len(all)), object)
	}
}

//export musterFence
func musterFence(procs *C.pmix_proc_t, count C.size_t, data *C.char, size C.size_t, done C.pmix_modex_cbfunc_t, object unsafe.Pointer) C.pmix_status_t {
	text := C.GoStringN(data, C.int(size))
	C.free(unsafe.Pointer(data)) // the library passes ownership
	var ranks []uint32
	for _, p := range unsafe.Slice(procs, count) {
		if p.rank == C.PMIX_RANK_WILDCARD {
			ranks = nil
			break
		}
		ranks = append(ranks, uint32(p.rank))
	}
	activeServer.fence(ranks, text, modexCallback(done, object))
	return C.PMIX_SUCCESS
}

//export musterGet
func musterGet(proc *C.pmix_proc_t, done C.pmix_modex_cbfunc_t, object unsafe.Pointer) C.pmix_status_t {
	if C.GoString(&proc.nspace[0]) != activeServer.namespace() {
		return C.PMIX_ERR_NOT_FOUND
	}
	activeServer.fetchRemoteData(uint32(proc.rank), modexCallback(done, object))
	return C.PMIX_SUCCESS
}

//export musterReportClient
func musterReportClient(proc *C.pmix_proc_t, finalized C.bool) {
	// This may block the library's thread, but srun should have the report before the process can exit.
	activeServer.send(api.Fence{Client: &api.PMIClient{Rank: uint32(proc.rank), Finalized: bool(finalized)}})
}

//export musterAbort
func musterAbort(proc *C.pmix_proc_t, status C.int, done C.pmix_op_cbfunc_t, object unsafe.Pointer) C.pmix_status_t {
	reason := fmt.Sprintf("rank %d: process aborted the MPI program with exit code %d", uint32(proc.rank), int(status))
	client := &api.PMIClient{Rank: uint32(proc.rank)}
	go func() {
		activeServer.send(api.Fence{Abort: reason, Client: client})
		C.musterDone(done, object)
	}()
	return C.PMIX_SUCCESS
}

// requestLocalData asks the library for the data of a local process, and calls then once it is
// available.
func (s *server) requestLocalData(rank uint32, then resultFunc) {
	proc := s.proc(rank)
	h := cgo.NewHandle(then)
	if status := C.musterRequestModex(&proc, C.uintptr_t(h)); status != C.PMIX_SUCCESS {
		h.Delete()
		then(nil, false)
	}
}

//export musterModexReady
func musterModexReady(status C.pmix_status_t, data *C.char, size C.size_t, object C.uintptr_t) {
	h := cgo.Handle(object)
	then := h.Value().(resultFunc)
	h.Delete()
	if status != C.PMIX_SUCCESS {
		then(nil, false)
		return
	}
	then([]string{C.GoStringN(data, C.int(size))}, true)
}
