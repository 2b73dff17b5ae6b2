package hang

import (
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
