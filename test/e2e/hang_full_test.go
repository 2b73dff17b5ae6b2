//go:build full

package e2e

import (
	"testing"
	"time"
)

func TestHang_IgnoresSuspensionAndOutages(t *testing.T) {
	t.Parallel()
	s := newHangSession(t, "3")
	id := s.submitNotifyingJob()
	s.awaitBeats()

	s.MustRun(s.dir, "scontrol", "suspend", id)
	time.Sleep(3 * time.Second) // longer than the timeout
	s.MustRun(s.dir, "scontrol", "resume", id)
	s.awaitBeats()

	s.Kill("noded/n2")
	s.awaitBeats()
	s.awaitBeats()
	s.Start("noded/n2")
	s.awaitBeats()

	s.Kill("ctld/leader")
	s.awaitBeats()
	s.expectNotifyHang(id)
}
