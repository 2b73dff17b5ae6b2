package nodecmd

import (
	"errors"
	"strings"
	"testing"

	"muster/api/pb"
)

type reply = Reply[*pb.Inspection]

func newReply(text string, suspects ...*pb.SuspectProcess) reply {
	return reply{Result: &pb.Inspection{Text: []byte(text), Suspects: suspects}}
}

func TestDescribeSuspects(t *testing.T) {
	stopped := &pb.SuspectProcess{Pid: 9, Stopped: true, HasRank: true, Rank: 2}
	replies := []reply{newReply("", &pb.SuspectProcess{Pid: 5}, &pb.SuspectProcess{Pid: 6}, &pb.SuspectProcess{Pid: 7}), {}, newReply("", stopped, stopped)}
	got := DescribeSuspects([]string{"n1", "n2", "n3"}, replies)
	const want = "; rank 2 on n3 is stopped (T); process 5 on n1 is in uninterruptible sleep (D); process 6 on n1 is in uninterruptible sleep (D) (and 1 more)"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestFormatInspections_KeepsSuspectsWithinLimit(t *testing.T) {
	replies := []reply{{Err: errors.New("timed out")}}
	large := strings.Repeat("x", 2*maxSectionBytes)
	for range 40 {
		replies = append(replies, newReply(large))
	}
	replies = append(replies, newReply("the culprit", &pb.SuspectProcess{}))
	got := string(FormatInspections("summary", make([]string, len(replies)), replies))
	for _, want := range []string{"the culprit", "timed out", "omitted"} {
		if !strings.Contains(got, want) {
			t.Errorf("the report lacks %q", want)
		}
	}
	if len(got) > MaxReportBytes+4096 {
		t.Errorf("the report has %d bytes", len(got))
	}
}
