package flowcontrol

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestStorage_LimitsRateOfEachUser(t *testing.T) {
	s := NewStorage(func() (Space, error) { return Space{}, nil })
	start := time.Now()
	for i, c := range []struct {
		uid    uint32
		excess int
		after  time.Duration
		want   bool
	}{
		{1, 256 << 20, 0, true},
		{2, 256 << 20, 0, true},
		{1, 1 << 20, 0, false},
		{1, 0, 0, true},
		{1, 129 << 20, 30 * time.Minute, false},
		{1, 127 << 20, 30 * time.Minute, true},
		{3, 257 << 20, time.Hour, false},
	} {
		if err := s.Admit(c.uid, c.excess, start.Add(c.after)); (err == nil) != c.want {
			t.Errorf("change %d: got %v, want admitted=%t", i, err, c.want)
		}
	}
}

func TestStorage_KeepsReserve(t *testing.T) {
	for _, c := range []struct {
		freeMB, totalMB int64
		excess          int
		want            bool
	}{
		{1024, 100_000, 0, true},
		{1023, 100_000, 0, false},
		{100, 400, 0, true},
		{99, 400, 0, false},
		{390, 400, 110 << 20, false},
	} {
		s := NewStorage(func() (Space, error) { return Space{Free: c.freeMB << 20, Total: c.totalMB << 20}, nil })
		err := s.Admit(1, c.excess, time.Now())
		if (err == nil) != c.want || err != nil && !strings.Contains(err.Error(), "low on disk space") {
			t.Errorf("%+v: got %v", c, err)
		}
	}
	s := NewStorage(func() (Space, error) { return Space{}, errors.ErrUnsupported })
	if err := s.Admit(1, 0, time.Now()); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v, want the error of the lookup", err)
	}
}
