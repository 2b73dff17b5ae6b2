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

// infos is a list of the library's: keys with values.
type infos struct {
	list unsafe.Pointer
	errs []error
}

func newInfos() *infos { return &infos{list: C.PMIx_Info_list_start()} }

func (l *infos) add(key string, value unsafe.Pointer, kind C.pmix_data_type_t) {
	name := C.CString(key)
	defer C.free(unsafe.Pointer(name))
	l.errs = append(l.errs, failed("value of "+key, C.PMIx_Info_list_add(l.list, name, value, kind)))
}

func (l *infos) text(key, value string) {
	text := C.CString(value)
	defer C.free(unsafe.Pointer(text))
	l.add(key, unsafe.Pointer(text), C.PMIX_STRING)
}

func (l *infos) number(key string, value int) {
	v := C.uint32_t(value)
	l.add(key, unsafe.Pointer(&v), C.PMIX_UINT32)
}

func (l *infos) short(key string, value int) {
	v := C.uint16_t(value)
	l.add(key, unsafe.Pointer(&v), C.PMIX_UINT16)
}

func (l *infos) rank(key string, value uint32) {
	v := C.pmix_rank_t(value)
	l.add(key, unsafe.Pointer(&v), C.PMIX_PROC_RANK)
}

func (l *infos) yes(key string, value bool) {
	v := C.bool(value)
	l.add(key, unsafe.Pointer(&v), C.PMIX_BOOL)
}

// regex adds a list of nodes, or of ranks by node, in the form that the library packs it
// into.
func (l *infos) regex(key, input string, pack func(*C.char, **C.char) C.pmix_status_t) {
	text := C.CString(input)
	defer C.free(unsafe.Pointer(text))
	var packed *C.char
	if err := failed("pack "+key, pack(text, &packed)); err != nil {
		l.errs = append(l.errs, err)
		return
	}
	defer C.free(unsafe.Pointer(packed))
	l.add(key, unsafe.Pointer(packed), C.PMIX_REGEX)
}

// array ends the list. free gives the array back.
func (l *infos) array() (a *C.pmix_data_array_t, free func(), err error) {
	defer C.PMIx_Info_list_release(l.list)
	a = (*C.pmix_data_array_t)(C.calloc(1, C.sizeof_pmix_data_array_t))
	l.errs = append(l.errs, failed("list of values", C.PMIx_Info_list_convert(l.list, a)))
	free = func() {
		C.PMIx_Data_array_destruct(a)
		C.free(unsafe.Pointer(a))
	}
	return a, free, errors.Join(l.errs...)
}

// register tells the library of the program: how many processes it has and where.
func (s *server) register() error {
	l := newInfos()
	size := len(s.nodeOf)
	here := s.ranks()
	l.text(C.PMIX_JOBID, s.World.Name)
	l.text(C.PMIX_TMPDIR, s.Dir)
	l.text(C.PMIX_NSDIR, s.Dir)
	l.yes(C.PMIX_TDIR_RMCLEAN, true)
	l.yes(C.PMIX_SPAWNED, false)
	for _, key := range []string{C.PMIX_UNIV_SIZE, C.PMIX_JOB_SIZE, C.PMIX_MAX_PROCS} {
		l.number(key, size)
	}
	l.number(C.PMIX_NUM_NODES, len(s.World.Nodes))
	l.number(C.PMIX_JOB_NUM_APPS, int(s.World.Nodes[len(s.World.Nodes)-1].Component)+1)
	l.number(C.PMIX_LOCAL_SIZE, len(here))
	l.number(C.PMIX_NODE_SIZE, len(here))
	l.text(C.PMIX_LOCAL_PEERS, list(here))
	l.rank(C.PMIX_LOCALLDR, here[0])
	names := make([]string, len(s.World.Nodes))
	ranks := make([]string, len(s.World.Nodes))
	for i, n := range s.World.Nodes {
		names[i] = n.Name
		ranks[i] = list(n.Ranks)
	}
	l.regex(C.PMIX_NODE_MAP, strings.Join(names, ","), func(in *C.char, out **C.char) C.pmix_status_t { return C.PMIx_generate_regex(in, out) })
	l.regex(C.PMIX_PROC_MAP, strings.Join(ranks, ";"), func(in *C.char, out **C.char) C.pmix_status_t { return C.PMIx_generate_ppn(in, out) })
	for i, n := range s.World.Nodes {
		for local, rank := range n.Ranks {
			if err := l.process(i, local, rank, n.Name, int(n.Component)); err != nil {
				return err
			}
		}
	}
	all, free, err := l.array()
	if err != nil {
		return err
	}
	defer free()
	name := s.proc(0).nspace
	return failed("register the program", C.PMIx_server_register_nspace(&name[0], C.int(len(here)), (*C.pmix_info_t)(all.array), all.size, nil, nil))
}

// process adds what there is to say of one process.
func (l *infos) process(node, local int, rank uint32, host string, component int) error {
	one := newInfos()
	one.rank(C.PMIX_RANK, rank)
	one.rank(C.PMIX_GLOBAL_RANK, rank)
	one.number(C.PMIX_APPNUM, component)
	one.short(C.PMIX_LOCAL_RANK, local)
	one.short(C.PMIX_NODE_RANK, local)
	one.number(C.PMIX_NODEID, node)
	one.text(C.PMIX_HOSTNAME, host)
	a, free, err := one.array()
	if err != nil {
		return err
	}
	defer free()
	l.add(C.PMIX_PROC_INFO_ARRAY, unsafe.Pointer(a), C.PMIX_DATA_ARRAY)
	return nil
}

// list writes ranks with commas.
func list(ranks []uint32) string {
	words := make([]string, len(ranks))
	for i, r := range ranks {
		words[i] = strconv.FormatUint(uint64(r), 10)
	}
	return strings.Join(words, ",")
}
