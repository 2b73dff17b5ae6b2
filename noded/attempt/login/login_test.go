package login

import (
	"fmt"
	"strings"
	"testing"

	"muster/api/pb"
	"muster/noded/attempt"
	"muster/noded/attempt/lifecycle"
	"muster/noded/host/procs"
)

func TestChooseJob(t *testing.T) {
	attempts := make([]attempt.Info, 6)
	for i := range attempts {
		a := &attempts[i]
		a.Key.Job = uint32(i + 1)
		a.Launch = &pb.Launch{Uid: 1000, StartMs: int64(i)}
		a.Tracker = new(procs.Tracker)
		a.Status.Phase = lifecycle.Running
	}
	attempts[2].Status.Phase = lifecycle.Starting
	attempts[3].Status.Fenced = true
	attempts[4].Status.Deadlines.Ending = new(pb.Termination)
	attempts[5].Launch.Uid = 1001
	for id, want := range []string{"chose 2", "chose 1", "chose 2", "still starting", "is suspended", "does not run", "not yours"} {
		a, err := chooseJob(attempts, "n1", 1000, uint32(id))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint("chose ", a.Key.Job)
		}
		if !strings.Contains(got, want) {
			t.Errorf("request for job %d: %s, want %q", id, got, want)
		}
	}
}
