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

// infoList builds a PMIx info list of keys and typed values, collecting errors.
type infoList struct {
	list unsafe.Pointer
	errs []error
}

func newInfoList() *infoList { return &infoList{list: C.PMIx_Info_list_start()} }

func (l *infoList) add(key string, value unsafe.Pointer, kind C.pmix_data_type_t) {
	name := C.CString(key)
	defer C.free(unsafe.Pointer(name))
	l.errs = append(l.errs, statusError("value of "+key, C.PMIx_Info_list_add(l.list, name, value, kind)))
}

func (l *infoList) addString(key, value string) {
	text := C.CString(value)
	defer C.free(unsafe.Pointer(text))
	l.add(key, unsafe.Pointer(text), C.PMIX_STRING)
}

func (l *infoList) addUint32(key string, value int) {
	v := C.uint32_t(value)
	l.add(key, unsafe.Pointer(&v), C.PMIX_UINT32)
}

func (l *infoList) addUint16(key string, value int) {
	v := C.uint16_t(value)
	l.add(key, unsafe.Pointer(&v), C.PMIX_UINT16)
}

func (l *infoList) addRank(key string, value uint32) {
	v := C.pmix_rank_t(value)
	l.add(key, unsafe.Pointer(&v), C.PMIX_PROC_RANK)
}

func (l *infoList) addBool(key string, value bool) {
	v := C.bool(value)
	l.add(key, unsafe.Pointer(&v), C.PMIX_BOOL)
}

// addRegex adds a node list or a rank map, compressed by the library function pack.
func (l *infoList) addRegex(key, input string, pack func(*C.char, **C.char) C.pmix_status_t) {
	text := C.CString(input)
	defer C.free(unsafe.Pointer(text))
	var packed *C.char
	if err := statusError("pack "+key, pack(text, &packed)); err != nil {
		l.errs = append(l.errs, err)
		return
	}
	defer C.free(unsafe.Pointer(packed))
	l.add(key, unsafe.Pointer(packed), C.PMIX_REGEX)
}

// toArray releases the list and returns it as an array. The caller must call free.
func (l *infoList) toArray() (a *C.pmix_data_array_t, free func(), err error) {
	defer C.PMIx_Info_list_release(l.list)
	a = (*C.pmix_data_array_t)(C.calloc(1, C.sizeof_pmix_data_array_t))
	l.errs = append(l.errs, statusError("list of values", C.PMIx_Info_list_convert(l.list, a)))
	free = func() {
		C.PMIx_Data_array_destruct(a)
		C.free(unsafe.Pointer(a))
	}
	return a, free, errors.Join(l.errs...)
}

// registerNamespace registers the program's size and process placement with the library.
func (s *server) registerNamespace() error {
	l := newInfoList()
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
	l.addRegex(C.PMIX_NODE_MAP, strings.Join(names, ","), func(in *C.char, out **C.char) C.pmix_status_t { return C.PMIx_generate_regex(in, out) })
	l.addRegex(C.PMIX_PROC_MAP, strings.Join(ranks, ";"), func(in *C.char, out **C.char) C.pmix_status_t { return C.PMIx_generate_ppn(in, out) })
	for i, n := range s.World.Nodes {
		for local, rank := range n.Ranks {
			if err := l.addProcess(i, local, rank, n.Name, int(n.Component)); err != nil {
				return err
			}
		}
	}
	all, free, err := l.toArray()
	if err != nil {
		return err
	}
	defer free()
	name := s.proc(0).nspace
	return statusError("register namespace", C.PMIx_server_register_nspace(&name[0], C.int(len(here)), (*C.pmix_info_t)(all.array), all.size, nil, nil))
}

// addProcess adds the attributes of one process.
func (l *infoList) addProcess(node, local int, rank uint32, host string, component int) error {
	one := newInfoList()
	one.addRank(C.PMIX_RANK, rank)
	one.addRank(C.PMIX_GLOBAL_RANK, rank)
	one.addUint32(C.PMIX_APPNUM, component)
	one.addUint16(C.PMIX_LOCAL_RANK, local)
	one.addUint16(C.PMIX_NODE_RANK, local)
	one.addUint32(C.PMIX_NODEID, node)
	one.addString(C.PMIX_HOSTNAME, host)
	a, free, err := one.toArray()
	if err != nil {
		return err
	}
	defer free()
	l.add(C.PMIX_PROC_INFO_ARRAY, unsafe.Pointer(a), C.PMIX_DATA_ARRAY)
	return nil
}

// joinRanks formats ranks as a comma-separated list.
func joinRanks(ranks []uint32) string {
	words := make([]string, len(ranks))
	for i, r := range ranks {
		words[i] = strconv.FormatUint(uint64(r), 10)
	}
	return strings.Join(words, ",")
}
