//go:build pmix

package main

/*
#include <stdint.h>
#include <stdlib.h>
#include <pmix.h>
#include <pmix_server.h>
#include "names.h"

void musterDone(pmix_op_cbfunc_t done, void *object);
void musterTell(pmix_lookup_cbfunc_t done, const char *space, musterName *names, size_t count, void *object);
*/
import "C"

import (
	"fmt"
	"slices"
	"strings"
	"unsafe"

	"muster/api"
)

// names are those that processes of the program have published (MPI_Publish_name). Each node
// knows all: it hears of them in the order in which all nodes do.
type names struct {
	known   map[string]published
	lookups []lookup // that wait for one that nobody has published yet
}

type published struct {
	value string // of text behind textMark
	rank  uint32
	once  bool // it is gone when somebody has found it
}

// textMark begins a value that is text for the library, and not bytes.
const textMark = "\x00t"

type lookup struct {
	keys []string
	then func(found []string) // names
}

// announce tells all nodes something of names. Once this node has heard it, then is called.
func (s *server) announce(what string, pairs []string, then func()) {
	s.mu.Lock()
	s.asked++
	name := fmt.Sprintf("%s %d.%d", what, s.Here, s.asked)
	s.waiting[name] = func([]string, bool) { then() }
	s.mu.Unlock()
	go s.tell(api.Meeting{Name: name, Nodes: 1, Pairs: pairs})
}

// hearNames takes what is announced of names.
func (s *server) hearNames(m *api.Meeting) {
	var rank uint32
	var once, gone bool
	if _, err := fmt.Sscanf(m.Name, "publish %d %t %t ", &rank, &once, &gone); err != nil {
		return // it is something else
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
		s.find(l, true)
	}
}

// find answers a question for names, or keeps it until all are known.
func (s *server) find(l lookup, wait bool) {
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

// texts are the strings of an array of C's.
func texts(list **C.char, count C.size_t) []string {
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
	served.announce(fmt.Sprintf("publish %d %t false", uint32(rank), once != 0), pairs, func() { C.musterDone(done, object) })
}

//export musterUnpublish
func musterUnpublish(rank C.pmix_rank_t, keys **C.char, count C.size_t, done C.pmix_op_cbfunc_t, object unsafe.Pointer) {
	served.unpublish(uint32(rank), texts(keys, count), func() { C.musterDone(done, object) })
}

func (s *server) unpublish(rank uint32, keys []string, then func()) {
	var pairs []string
	for _, key := range keys {
		pairs = append(pairs, key, "")
	}
	s.announce(fmt.Sprintf("publish %d false true", rank), pairs, then)
}

//export musterLookup
func musterLookup(keys **C.char, count C.size_t, wait C.int, done C.pmix_lookup_cbfunc_t, object unsafe.Pointer) {
	s := served
	l := lookup{keys: texts(keys, count)}
	l.then = func(found []string) { s.answerNames(found, done, object) }
	// What was published before is known here once this has come round.
	s.announce("lookup", nil, func() { s.find(l, wait != 0) })
}

// answerNames hands what is known of names to the library.
func (s *server) answerNames(found []string, done C.pmix_lookup_cbfunc_t, object unsafe.Pointer) {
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
	space := C.CString(s.space())
	C.musterTell(done, space, list, C.size_t(len(found)), object)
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

//export musterJoin
func musterJoin(procs *C.pmix_proc_t, count C.size_t, done C.pmix_op_cbfunc_t, object unsafe.Pointer) C.pmix_status_t {
	var ranks []uint32
	for _, p := range unsafe.Slice(procs, count) {
		if C.GoString(&p.nspace[0]) != served.space() {
			return C.PMIX_ERR_NOT_SUPPORTED // of another program
		}
		ranks = append(ranks, uint32(p.rank))
	}
	if slices.Contains(ranks, uint32(C.PMIX_RANK_WILDCARD)) {
		ranks = nil
	}
	served.fence(ranks, "", func([]string, bool) { C.musterDone(done, object) })
	return C.PMIX_SUCCESS
}
