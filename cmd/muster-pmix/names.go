//go:build pmix

package main

/*
#include <stdint.h>
#include <stdlib.h>
#include <pmix.h>
#include <pmix_server.h>
#include "names.h"

void musterDone(pmix_op_cbfunc_t done, void *object);
void musterReplyLookup(pmix_lookup_cbfunc_t done, const char *space, musterName *names, size_t count, void *object);
*/
import "C"

import (
	"fmt"
	"slices"
	"strings"
	"unsafe"

	"muster/api"
)

// nameService holds the names that the program has published (MPI_Publish_name). Every node has a
// full copy, because all nodes receive the updates in the same order.
type nameService struct {
	known   map[string]published
	lookups []lookup // waiting for a name that is not published yet
}

type published struct {
	value string // prefixed with textMark if it is a string
	rank  uint32
	once  bool // removed after the first lookup
}

// textMark prefixes values that are PMIx strings rather than byte objects.
const textMark = "\x00t"

type lookup struct {
	keys []string
	then func(found []string) // receives the names that were found
}

// broadcast sends a name service message to all nodes and calls then once this node has received
// it.
func (s *server) broadcast(kind string, pairs []string, then func()) {
	s.mu.Lock()
	s.requests++
	name := fmt.Sprintf("%s %d.%d", kind, s.NodeIndex, s.requests)
	s.waiting[name] = func([]string, bool) { then() }
	s.mu.Unlock()
	m := api.Fence{Name: name, Nodes: 1, Pairs: pairs}
	if len(pairs) == 0 { // only waits for earlier broadcasts
		m.Recipients = []uint32{s.NodeIndex}
	}
	go s.send(m)
}

// applyNameUpdate applies a publish or unpublish message and retries waiting lookups.
func (s *server) applyNameUpdate(m *api.Fence) {
	var rank uint32
	var once, gone bool
	if _, err := fmt.Sscanf(m.Name, "publish %d %t %t ", &rank, &once, &gone); err != nil {
		return // not a name service update
	}
	s.mu.Lock()
	for i := 0; i+1 < len(m.Pairs); i += 2 {
		if gone {
			delete(s.names.known, m.Pairs[i])
		} else {
			s.names.known[m.Pairs[i]] = published{m.Pairs[i+1], rank, once}
		}
	}
	waiting := s.names.lookups
	s.names.lookups = nil
	s.mu.Unlock()
	for _, l := range waiting {
		s.resolve(l, true)
	}
}

// resolve answers a lookup. If wait is set, it postpones the lookup until all its names are
// published.
func (s *server) resolve(l lookup, wait bool) {
	s.mu.Lock()
	found := slices.DeleteFunc(slices.Clone(l.keys), func(key string) bool {
		_, ok := s.names.known[key]
		return !ok
	})
	if wait && len(found) < len(l.keys) {
		s.names.lookups = append(s.names.lookups, l)
		s.mu.Unlock()
		return
	}
	s.mu.Unlock()
	l.then(found)
}

// goStrings converts a C array of strings.
func goStrings(list **C.char, count C.size_t) []string {
	var out []string
	for _, p := range unsafe.Slice(list, count) {
		out = append(out, C.GoString(p))
	}
	return out
}

//export musterPublish
func musterPublish(rank C.pmix_rank_t, list *C.musterName, count C.size_t, once C.int, done C.pmix_op_cbfunc_t, object unsafe.Pointer) {
	var pairs []string
	for _, n := range unsafe.Slice(list, count) {
		value := C.GoStringN(n.data, C.int(n.size))
		if n.text != 0 {
			value = textMark + value
		}
		pairs = append(pairs, C.GoString(n.key), value)
	}
	activeServer.broadcast(fmt.Sprintf("publish %d %t false", uint32(rank), once != 0), pairs, func() { C.musterDone(done, object) })
}

//export musterUnpublish
func musterUnpublish(rank C.pmix_rank_t, keys **C.char, count C.size_t, done C.pmix_op_cbfunc_t, object unsafe.Pointer) {
	activeServer.unpublish(uint32(rank), goStrings(keys, count), func() { C.musterDone(done, object) })
}

func (s *server) unpublish(rank uint32, keys []string, then func()) {
	var pairs []string
	for _, key := range keys {
		pairs = append(pairs, key, "")
	}
	s.broadcast(fmt.Sprintf("publish %d false true", rank), pairs, then)
}

//export musterLookup
func musterLookup(keys **C.char, count C.size_t, wait C.int, done C.pmix_lookup_cbfunc_t, object unsafe.Pointer) {
	s := activeServer
	l := lookup{keys: goStrings(keys, count)}
	l.then = func(found []string) { s.replyLookup(found, done, object) }
	// Once this broadcast comes back, all earlier publications have arrived too.
	s.broadcast("lookup", nil, func() { s.resolve(l, wait != 0) })
}

// replyLookup passes the found names and their values to the library.
func (s *server) replyLookup(found []string, done C.pmix_lookup_cbfunc_t, object unsafe.Pointer) {
	list := (*C.musterName)(C.calloc(C.size_t(len(found)+1), C.sizeof_musterName))
	names := unsafe.Slice(list, len(found))
	var once []string
	s.mu.Lock()
	for i, key := range found {
		p := s.names.known[key]
		value, text := strings.CutPrefix(p.value, textMark)
		names[i] = C.musterName{key: C.CString(key), data: C.CString(value), size: C.size_t(len(value)), rank: C.uint32_t(p.rank)}
		if text {
			names[i].text = 1
		}
		if p.once {
			once = append(once, key)
		}
	}
	s.mu.Unlock()
	space := C.CString(s.namespace())
	C.musterReplyLookup(done, space, list, C.size_t(len(found)), object)
	for _, n := range names {
		C.free(unsafe.Pointer(n.key))
		C.free(unsafe.Pointer(n.data))
	}
	C.free(unsafe.Pointer(space))
	C.free(unsafe.Pointer(list))
	if len(once) > 0 {
		s.unpublish(0, once, func() {})
	}
}

//export musterConnect
func musterConnect(procs *C.pmix_proc_t, count C.size_t, done C.pmix_op_cbfunc_t, object unsafe.Pointer) C.pmix_status_t {
	var ranks []uint32
	for _, p := range unsafe.Slice(procs, count) {
		if C.GoString(&p.nspace[0]) != activeServer.namespace() {
			return C.PMIX_ERR_NOT_SUPPORTED // belongs to another program
		}
		ranks = append(ranks, uint32(p.rank))
	}
	if slices.Contains(ranks, uint32(C.PMIX_RANK_WILDCARD)) {
		ranks = nil
	}
	activeServer.fence(ranks, "", func([]string, bool) { C.musterDone(done, object) })
	return C.PMIX_SUCCESS
}
