package hang

import (
	"errors"
	"strings"
	"testing"
	"time"

	"muster/api/pb"
	"muster/job"
)

func TestJudge(t *testing.T) {
	quiet := func(idle int64) nodeProgress {
		return nodeProgress{status: &pb.ProgressStatus{IdleMs: idle * 1000, RunningMs: 1e6}}
	}
	active := func(idle int64) nodeProgress {
		return nodeProgress{status: &pb.ProgressStatus{IdleMs: idle * 1000, FirstAgeMs: 1e6, RunningMs: 1e6}}
	}
	extended := nodeProgress{status: &pb.ProgressStatus{IdleMs: 1e6, FirstAgeMs: 1e6, ExtensionMs: 7000, RunningMs: 1e6}}
	restarting := nodeProgress{silence: time.Hour}
	lost := nodeProgress{silence: time.Hour, unresponsive: true}
	for _, tt := range []struct {
		name          string
		hasProgressed bool
		views         []nodeProgress
		want          time.Duration // until the next check; 0 means hung
	}{
		{"startup", false, []nodeProgress{quiet(40), quiet(41)}, 60 * time.Second},
		{"startup timeout", false, []nodeProgress{quiet(100), quiet(101)}, 0},
		{"first progress ends the startup", false, []nodeProgress{active(30), quiet(40)}, 0},
		{"an explicit startup timeout outlasts a banner", true, []nodeProgress{{status: &pb.ProgressStatus{IdleMs: 40_000, FirstAgeMs: 40_000, RunningMs: 41_000}}}, 59 * time.Second},
		{"progress on one node", true, []nodeProgress{quiet(900), active(10)}, 20 * time.Second},
		{"startup does not return when the daemons restart", true, []nodeProgress{quiet(30), quiet(30)}, 0},
		{"extension", true, []nodeProgress{active(900), extended}, 7 * time.Second},
		{"a node does not answer", true, []nodeProgress{active(900), restarting}, retryDelay},
		{"a node has only just failed", true, []nodeProgress{active(900), {silence: time.Second, unresponsive: true}}, retryDelay},
		{"a node has failed", true, []nodeProgress{active(900), lost}, 0},
		{"the only node with progress is unreachable", true, []nodeProgress{quiet(900), lost}, retryDelay},
		{"all nodes are unreachable", true, []nodeProgress{lost, lost}, retryDelay},
		{"implausible value", true, []nodeProgress{{status: &pb.ProgressStatus{IdleMs: -1 << 62, RunningMs: 1e6}}}, 30 * time.Second},
	} {
		options := &job.RecoveryOptions{HangTimeout: 30, StartupTimeout: 100}
		if got := evaluateProgress(options, tt.hasProgressed, tt.views).remaining; got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func newReply(text string, suspects ...*pb.SuspectProcess) reply {
	return reply{Result: &pb.Inspection{Text: []byte(text), Suspects: suspects}}
}

func TestDescribeSuspects(t *testing.T) {
	stopped := &pb.SuspectProcess{Pid: 9, Stopped: true, HasRank: true, Rank: 2}
	replies := []reply{newReply("", &pb.SuspectProcess{Pid: 5}, &pb.SuspectProcess{Pid: 6}, &pb.SuspectProcess{Pid: 7}), {}, newReply("", stopped, stopped)}
	got := describeSuspects([]string{"n1", "n2", "n3"}, replies)
	const want = "; rank 2 on n3 is stopped (T); process 5 on n1 is in uninterruptible sleep (D); process 6 on n1 is in uninterruptible sleep (D) (and 1 more)"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestFormatReport_KeepsSuspectsWithinLimit(t *testing.T) {
	replies := []reply{{Err: errors.New("timed out")}}
	large := strings.Repeat("x", 2*maxSectionBytes)
	for range 40 {
		replies = append(replies, newReply(large))
	}
	replies = append(replies, newReply("the culprit", &pb.SuspectProcess{}))
	got := string(formatReport("summary", make([]string, len(replies)), replies))
	for _, want := range []string{"the culprit", "timed out", "omitted"} {
		if !strings.Contains(got, want) {
			t.Errorf("the report lacks %q", want)
		}
	}
	if len(got) > maxReportBytes+4096 {
		t.Errorf("the report has %d bytes", len(got))
	}
}
