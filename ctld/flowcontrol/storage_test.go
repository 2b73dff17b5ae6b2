package flowcontrol

import (
	"errors"
	"strings"
	"testing"
	"time"

	"muster/internal/diskspace"
)

func TestStorage_LimitsRateOfEachUser(t *testing.T) {
	s := NewStorage(func() (diskspace.Space, error) { return diskspace.Space{}, nil })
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
		if err := s.Admit(holdings{}, c.uid, c.excess, 0, start.Add(c.after)); (err == nil) != c.want {
			t.Errorf("change %d: got %v, want admitted=%t", i, err, c.want)
		}
	}
}

func TestStorage_KeepsMinimumFree(t *testing.T) {
	for _, c := range []struct {
		freeMB, totalMB int64
		want            bool
	}{
		{1024, 100_000, true},
		{1023, 100_000, false},
		{100, 400, true},
		{99, 400, false},
	} {
		s := NewStorage(func() (diskspace.Space, error) {
			return diskspace.Space{Free: c.freeMB << 20, Total: c.totalMB << 20}, nil
		})
		err := s.Admit(holdings{}, 1, 0, 0, time.Now())
		if (err == nil) != c.want || err != nil && !strings.Contains(err.Error(), "low on disk space") {
			t.Errorf("%+v: got %v", c, err)
		}
	}
	s := NewStorage(func() (diskspace.Space, error) { return diskspace.Space{}, errors.ErrUnsupported })
	if err := s.Admit(holdings{}, 1, 0, 0, time.Now()); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v, want the error of the lookup", err)
	}
}

// holdings are bytes by UID.
type holdings map[uint32]int64

func (h holdings) StoresMoreThan(uid uint32, bytes int64) bool { return h[uid] > bytes }

func TestStorage_RefusesLargestUserFirst(t *testing.T) {
	s := NewStorage(func() (diskspace.Space, error) { return diskspace.Space{Free: 300 << 20, Total: 400 << 20}, nil })
	for _, c := range []struct {
		uid              uint32
		excessMB, blobMB int
		want             bool
	}{
		{1, 0, 2, true},
		{1, 0, 3, false},
		{1, 1, 2, false},
		{2, 46, 4, true},
		{2, 51, 0, false},
	} {
		err := s.Admit(holdings{1: 48 << 20}, c.uid, c.excessMB<<20, c.blobMB<<20, time.Now())
		if (err == nil) != c.want {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestStorage_DividesReserveOfFullDisk(t *testing.T) {
	space := diskspace.Space{Total: 1 << 40}
	s := NewStorage(func() (diskspace.Space, error) { return space, nil })
	for i, c := range []struct {
		freeMB         int64
		uid            uint32
		sizeMB         int
		isCancel, want bool
	}{
		{0, 1, 3, false, true},
		{0, 1, 3, false, false},
		{0, 2, 3, false, true},
		{0, 1, 3, true, true},
		{0, 1, 12, true, false},
		{200, 1, 12, false, true},
		{0, 1, 3, false, true},
	} {
		space.Free = c.freeMB << 20
		if err := s.AdmitCommand(c.uid, c.sizeMB<<20, c.isCancel); (err == nil) != c.want {
			t.Errorf("command %d: got %v, want admitted=%t", i, err, c.want)
		}
	}
}
