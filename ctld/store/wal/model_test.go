package wal

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"
)

// model is the expected contents of a log.
type model map[uint64]raft.Log

// change is the effect of one call on the model.
type change func(model) model

func stored(logs []*raft.Log) change {
	return func(m model) model {
		n := maps.Clone(m)
		for _, l := range logs {
			n[l.Index] = *l
		}
		return n
	}
}

func deleted(from, to uint64) change {
	return func(m model) model {
		n := maps.Clone(m)
		maps.DeleteFunc(n, func(i uint64, _ raft.Log) bool { return from <= i && i <= to })
		return n
	}
}

func (m model) bounds() (first, last uint64) {
	if len(m) == 0 {
		return 0, 0
	}
	list := slices.Sorted(maps.Keys(m))
	return list[0], list[len(list)-1]
}

// diffLog describes how a log differs from the model, or returns "".
func diffLog(l raft.LogStore, want model) string {
	first, err1 := l.FirstIndex()
	last, err2 := l.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		return err.Error()
	}
	wantFirst, wantLast := want.bounds()
	if first != wantFirst || last != wantLast {
		return fmt.Sprintf("index range is %d to %d, want %d to %d", first, last, wantFirst, wantLast)
	}
	low := wantFirst - min(wantFirst, 2)
	for i := low; i <= wantLast+2; i++ {
		var got raft.Log
		err := l.GetLog(i, &got)
		w, ok := want[i]
		switch {
		case !ok && !errors.Is(err, raft.ErrLogNotFound):
			return fmt.Sprintf("entry %d: %v, %v, want none", i, got, err)
		case ok && (err != nil || !reflect.DeepEqual(got, w)):
			return fmt.Sprintf("entry %d: %+v, %v, want %+v", i, got, err, w)
		}
	}
	return ""
}

// sim drives a log and a model in lockstep.
type sim struct {
	t    *rapid.T
	m    *machine
	log  *Log
	want model
	// alternatives are other states that the log may be in after the next crash, because failed
	// writes may have reached the disk anyway.
	alternatives []model
	term         uint64
}

// entries generates entries that follow the last one, leave a gap, or overwrite existing ones.
func (s *sim) entries(maxSize int) []*raft.Log {
	t := s.t
	_, last := s.want.bounds()
	next := last + 1
	switch rapid.IntRange(0, 9).Draw(t, "where") {
	case 0: // as after installing a snapshot
		next += rapid.Uint64Range(1, 5).Draw(t, "gap")
	case 1:
		next -= min(next-1, rapid.Uint64Range(1, 3).Draw(t, "back"))
	}
	s.term++
	var logs []*raft.Log
	for i := range rapid.IntRange(1, 3).Draw(t, "entries") {
		l := &raft.Log{Index: next + uint64(i), Term: s.term, Type: raft.LogType(rapid.IntRange(0, 5).Draw(t, "type")),
			Data: rapid.SliceOfN(rapid.Byte(), 0, maxSize).Draw(t, "data")}
		if len(l.Data) == 0 {
			l.Data = nil
		}
		if rapid.Bool().Draw(t, "more") {
			l.Extensions = []byte("more")
			l.AppendedAt = time.Unix(1_700_000_000, int64(s.term)).UTC()
		}
		logs = append(logs, l)
	}
	return logs
}

// observe updates the model with the outcome of a change.
func (s *sim) observe(err error, c change) {
	allowed := append([]model{s.want}, s.alternatives...)
	for _, m := range allowed {
		allowed = append(allowed, c(m))
	}
	switch {
	case err == nil:
		s.want = c(s.want)
		s.alternatives = nil
	case errors.Is(err, errWrite):
		s.alternatives = allowed[1:]
	case errors.Is(err, errPower):
		s.reboot(allowed)
		return
	default:
		s.t.Fatal(err)
	}
	if d := diffLog(s.log, s.want); d != "" {
		s.t.Fatal(d)
	}
}

// reboot reopens the log, which must then match one of the given states. Power may fail again
// during recovery.
func (s *sim) reboot(allowed []model) {
	for {
		l, err := s.m.bootWithFaults(s.t)
		if errors.Is(err, errPower) {
			continue
		}
		if err != nil {
			s.t.Fatalf("after a crash: %v", err)
		}
		s.log = l
		break
	}
	var diffs []string
	for _, m := range allowed {
		d := diffLog(s.log, m)
		if d == "" {
			s.want = m
			s.alternatives = nil
			return
		}
		diffs = append(diffs, d)
	}
	s.t.Fatalf("after a crash the log matches no allowed state: %q", diffs)
}

// bootWithFaults boots and occasionally cuts the power during recovery.
func (m *machine) bootWithFaults(t *rapid.T) (*Log, error) {
	*m.power = power{left: -1, refuse: -1}
	if rapid.IntRange(0, 3).Draw(t, "crash again") == 0 {
		m.schedulePowerCut(t, 3)
	}
	l := m.newLog()
	err := l.recover(m.id)
	if err == nil {
		m.power.left = -1
	}
	return l, err
}

// schedulePowerCut makes the power fail during one of the next writes.
func (m *machine) schedulePowerCut(t *rapid.T, within int) {
	m.power.left = rapid.IntRange(1, within).Draw(t, "writes left")
	m.drawTornWrite(t)
}

// drawTornWrite picks an arbitrary subset of sectors that a failing write persists.
func (m *machine) drawTornWrite(t *rapid.T) {
	bits := rapid.Uint64().Draw(t, "sectors")
	m.power.landed = func(i int) bool { return bits>>(i%64)&1 == 1 }
	done := rapid.Bool().Draw(t, "applied")
	m.power.applied = func() bool { return done }
}

// Under any sequence of appends, deletes and power failures, the log matches a plain map, and an
// interrupted change is applied entirely or not at all.
func TestLog_MatchesModelAcrossCrashes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newMachine(headerPageSize+2048, rapid.Uint64().Draw(t, "id"))
		l, err := m.boot()
		if err != nil {
			t.Fatal(err)
		}
		s := &sim{t: t, m: m, log: l, want: model{}}
		store := func(maxSize int) func(*rapid.T) {
			return func(t *rapid.T) {
				s.t = t
				logs := s.entries(maxSize)
				s.observe(s.log.StoreLogs(logs), stored(logs))
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"store":       store(300),
			"store much":  store(1500), // some exceed a segment
			"store again": store(20),
			"delete the end": func(t *rapid.T) {
				s.t = t
				_, last := s.want.bounds()
				from := last + 1 - min(last, rapid.Uint64Range(0, 4).Draw(t, "entries"))
				s.observe(s.log.DeleteRange(from, last), deleted(from, last))
			},
			"delete the start": func(t *rapid.T) {
				s.t = t
				first, _ := s.want.bounds()
				to := first + rapid.Uint64Range(0, 8).Draw(t, "entries")
				s.observe(s.log.DeleteRange(first, to), deleted(first, to))
			},
			"power fails soon": func(t *rapid.T) { m.schedulePowerCut(t, 6) },
			"a write is refused soon": func(t *rapid.T) {
				m.power.refuse = rapid.IntRange(0, 5).Draw(t, "writes until")
				m.drawTornWrite(t)
			},
			"power fails now": func(t *rapid.T) {
				s.t = t
				s.reboot(append([]model{s.want}, s.alternatives...))
			},
			"close": func(t *rapid.T) {
				s.t = t
				err := s.log.Close()
				if err == nil && len(s.m.store.logs) != len(s.want) {
					t.Fatalf("after Close the backing store has %d of %d entries", len(s.m.store.logs), len(s.want))
				}
				s.reboot(append([]model{s.want}, s.alternatives...))
			},
		})
	})
}
