package job

import "testing"

func TestSubmission_EachCronRunIsNew(t *testing.T) {
	j := &Job{ID: 7, Request: &Request{Cron: Cron{Spec: "@daily"}}, Times: Times{Submit: 1000, Start: 2000}}
	first := j.Submission().Mark("")

	j.Attempt.Number, j.Times.Start = 1, 3000
	j.Past.Tallies = []CauseTally{{Cause: CauseRequeue, Total: 1}}
	second := j.Submission()
	if second.IsRestart || !second.Supersedes(first) {
		t.Errorf("the second run is %+v, and does not replace the files of the first", second)
	}

	j.Attempt.Number, j.Times.Start = 2, 4000
	j.Past.Tallies = append(j.Past.Tallies, CauseTally{Cause: CauseReboot, Total: 1})
	if again := j.Submission(); !again.IsRestart || again.Supersedes(second.Mark("")) {
		t.Errorf("the second run's next attempt is %+v, and replaces that run's files", again)
	}
}
