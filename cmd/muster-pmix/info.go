//go:build pmix

package main

/*
#include <stdlib.h>
#include <pmix.h>
#include <pmix_server.h>
*/
import "C"

import (
	"errors"
	"strconv"
	"strings"
	"unsafe"
)

// infoList is an array of PMIx keys and typed values. It fills in the structures itself: their layout
// is the same in all versions of the library, but the functions that build them were renamed in 4.2.
type infoList struct {
	items []C.pmix_info_t
	owned []unsafe.Pointer // the C memory that the items refer to
}

// addValue appends an item. T must be the member of the union in pmix_value_t that kind selects.
func addValue[T any](l *infoList, key string, kind C.pmix_data_type_t, value T) {
	var item C.pmix_info_t
	copyString(item.key[:], key)
	item.value._type = kind
	// Go sees the union as bytes, and need not align it for T.
	copy(item.value.data[:], unsafe.Slice((*byte)(unsafe.Pointer(&value)), unsafe.Sizeof(value)))
	l.items = append(l.items, item)
}

// copyString copies as much of text to a zeroed C array as leaves it terminated.
func copyString(to []C.char, text string) {
	for i := range min(len(text), len(to)-1) {
		to[i] = C.char(text[i])
	}
}

func (l *infoList) addString(key, value string) { l.adoptString(key, C.CString(value)) }

// adoptString adds a string that the list will free.
func (l *infoList) adoptString(key string, value *C.char) {
	l.owned = append(l.owned, unsafe.Pointer(value))
	addValue(l, key, C.PMIX_STRING, value)
}

func (l *infoList) addUint32(key string, value int) {
	addValue(l, key, C.PMIX_UINT32, C.uint32_t(value))
}

func (l *infoList) addUint16(key string, value int) {
	addValue(l, key, C.PMIX_UINT16, C.uint16_t(value))
}

func (l *infoList) addRank(key string, value uint32) {
	addValue(l, key, C.PMIX_PROC_RANK, C.pmix_rank_t(value))
}

func (l *infoList) addBool(key string, value bool) { addValue(l, key, C.PMIX_BOOL, C.bool(value)) }

// addRegex adds a node list or a rank map, compressed by the library function pack.
func (l *infoList) addRegex(key, input string, pack func(*C.char, **C.char) C.pmix_status_t) error {
	text := C.CString(input)
	defer C.free(unsafe.Pointer(text))
	var packed *C.char
	if err := statusError("pack "+key, pack(text, &packed)); err != nil {
		return err
	}
	l.adoptString(key, packed) // it may contain zero bytes, so it cannot be copied as a string
	return nil
}

// addList adds a nested list and takes over its memory.
func (l *infoList) addList(key string, nested *infoList) {
	items, count := nested.toArray()
	array := (*C.pmix_data_array_t)(C.calloc(1, C.sizeof_pmix_data_array_t))
	*array = C.pmix_data_array_t{_type: C.PMIX_INFO, size: count, array: unsafe.Pointer(items)}
	l.owned = append(l.owned, nested.owned...)
	l.owned = append(l.owned, unsafe.Pointer(array))
	addValue(l, key, C.PMIX_DATA_ARRAY, array)
}

// toArray returns the items as a C array, which is valid until free is called.
func (l *infoList) toArray() (items *C.pmix_info_t, count C.size_t) {
	count = C.size_t(len(l.items))
	items = (*C.pmix_info_t)(C.calloc(count, C.sizeof_pmix_info_t))
	copy(unsafe.Slice(items, count), l.items)
	l.owned = append(l.owned, unsafe.Pointer(items))
	return items, count
}

func (l *infoList) free() {
	for _, p := range l.owned {
		C.free(p)
	}
}

// registerNamespace registers the program's size and process placement with the library.
func (s *server) registerNamespace() error {
	var l infoList
	defer l.free()
	size := len(s.nodeOf)
	here := s.ranks()
	l.addString(C.PMIX_JOBID, s.World.Name)
	l.addString(C.PMIX_TMPDIR, s.Dir)
	l.addString(C.PMIX_NSDIR, s.Dir)
	l.addBool(C.PMIX_TDIR_RMCLEAN, true)
	l.addBool(C.PMIX_SPAWNED, false)
	for _, key := range []string{C.PMIX_UNIV_SIZE, C.PMIX_JOB_SIZE, C.PMIX_MAX_PROCS} {
		l.addUint32(key, size)
	}
	l.addUint32(C.PMIX_NUM_NODES, len(s.World.Nodes))
	l.addUint32(C.PMIX_JOB_NUM_APPS, int(s.World.Nodes[len(s.World.Nodes)-1].Component)+1)
	l.addUint32(C.PMIX_LOCAL_SIZE, len(here))
	l.addUint32(C.PMIX_NODE_SIZE, len(here))
	l.addString(C.PMIX_LOCAL_PEERS, joinRanks(here))
	l.addRank(C.PMIX_LOCALLDR, here[0])
	names := make([]string, len(s.World.Nodes))
	ranks := make([]string, len(s.World.Nodes))
	for i, n := range s.World.Nodes {
		names[i] = n.Name
		ranks[i] = joinRanks(n.Ranks)
	}
	nodesErr := l.addRegex(C.PMIX_NODE_MAP, strings.Join(names, ","), func(in *C.char, out **C.char) C.pmix_status_t { return C.PMIx_generate_regex(in, out) })
	ranksErr := l.addRegex(C.PMIX_PROC_MAP, strings.Join(ranks, ";"), func(in *C.char, out **C.char) C.pmix_status_t { return C.PMIx_generate_ppn(in, out) })
	if err := errors.Join(nodesErr, ranksErr); err != nil {
		return err
	}
	for i, n := range s.World.Nodes {
		for local, rank := range n.Ranks {
			l.addProcess(i, local, rank, n.Name, int(n.Component))
		}
	}
	items, count := l.toArray()
	name := s.proc(0).nspace
	return statusError("register namespace", C.PMIx_server_register_nspace(&name[0], C.int(len(here)), items, count, nil, nil))
}

// addProcess adds the attributes of one process.
func (l *infoList) addProcess(node, local int, rank uint32, host string, component int) {
	var one infoList
	one.addRank(C.PMIX_RANK, rank)
	one.addRank(C.PMIX_GLOBAL_RANK, rank)
	one.addUint32(C.PMIX_APPNUM, component)
	one.addUint16(C.PMIX_LOCAL_RANK, local)
	one.addUint16(C.PMIX_NODE_RANK, local)
	one.addUint32(C.PMIX_NODEID, node)
	one.addString(C.PMIX_HOSTNAME, host)
	l.addList(C.PMIX_PROC_INFO_ARRAY, &one)
}

// joinRanks formats ranks as a comma-separated list.
func joinRanks(ranks []uint32) string {
	words := make([]string, len(ranks))
	for i, r := range ranks {
		words[i] = strconv.FormatUint(uint64(r), 10)
	}
	return strings.Join(words, ",")
}
