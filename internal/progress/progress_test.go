package progress

import (
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestStatus_String(t *testing.T) {
	for status, want := range map[Status]string{
		{Done: 1 << 30, Total: 4 << 30, ElapsedMS: 10_000}: "1.0 GiB of 4.0 GiB (25%), 102.4 MiB/s, 30s left",
		{Done: 1500, ElapsedMS: 2000}:                      "1.5 KiB, 750 B/s",
		{Total: 100}:                                       "0 B of 100 B (0%), 0 B/s",
		{Done: 1, Total: math.MaxInt64, ElapsedMS: 1000}:   "1 B of 8.0 EiB (0%), 1 B/s, 1000h0m0s left",
	} {
		if got := status.String(); got != want {
			t.Errorf("%#v is %q, want %q", status, got, want)
		}
	}
}

func TestStatus_BarAndSummary(t *testing.T) {
	s := Status{Done: 512, Total: 1024, ElapsedMS: 2000}
	got := []string{s.Bar(), s.Summary()}
	want := []string{"[==========          ] 512 B of 1.0 KiB (50%), 256 B/s, 2s left", "512 B in 2s (256 B/s)"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestLog_LinesBecomeRarer(t *testing.T) {
	var log Log
	var due []int64
	for second := range int64(400) {
		if log.IsDue(Status{ElapsedMS: 1000 * second}) {
			due = append(due, second)
		}
	}
	if diff := cmp.Diff([]int64{5, 15, 35, 75, 155, 275, 395}, due); diff != "" {
		t.Error(diff)
	}
}
