package noded

import (
	"strings"
	"testing"

	"muster/api/pb"
	"muster/job"
)

func TestReport_TruncatesDetail(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "true", stdout(strings.Repeat("%x", 30)), func(l *pb.Launch, _ *job.Request) { l.Info.Name = strings.Repeat("x", 1000) })
	if r := s.waitReleased(1); len(r.Detail) > 1<<10 || !strings.HasSuffix(r.Detail, "file name too long") {
		t.Errorf("a detail of %d bytes: %.100q", len(r.Detail), r.Detail)
	}
}

func TestLaunch_RejectsUnknownUserWithoutScript(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s := newTestNode(t)
	s.launch(1, "true", func(l *pb.Launch, _ *job.Request) {
		l.Uid = 3_999_999_111
		l.Batch = false
	})
	if r := s.waitReleased(1); !r.Failed || !strings.Contains(r.Detail, "3999999111") {
		t.Errorf("reported %v", r)
	}
}
