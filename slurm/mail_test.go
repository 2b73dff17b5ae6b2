package slurm

import (
	"testing"

	"muster/job"
)

// The expected subjects are those of Slurm 26.05.
func TestMailSubject(t *testing.T) {
	plain := job.MailEvent{Job: 7, Task: job.NoTask, Name: "sim"}
	with := func(f func(*job.MailEvent)) job.MailEvent {
		e := plain
		f(&e)
		return e
	}
	array := func(e *job.MailEvent) {
		e.Array = 7
		e.Summary = true
	}
	for want, e := range map[string]job.MailEvent{
		"Slurm Job_id=7 Name=sim Began, Queued time 00:01:05": with(func(e *job.MailEvent) {
			e.Event = job.MailBegin
			e.HasSeconds = true
			e.Seconds = 65
		}),
		"Slurm Job_id=7 Name=sim Ended, Run time 1-00:00:01, COMPLETED, ExitCode 0": with(func(e *job.MailEvent) {
			e.Event = job.MailEnd
			e.HasSeconds = true
			e.Seconds = 86401
			e.State = job.Completed
		}),
		"Slurm Job_id=7 Name=sim Failed, Run time 00:00:02, FAILED, ExitCode 3": with(func(e *job.MailEvent) {
			e.Event = job.MailFail
			e.HasSeconds = true
			e.Seconds = 2
			e.State = job.Failed
			e.MinStatus = 768
			e.MaxStatus = 768
		}),
		"Slurm Job_id=7 Name=sim Failed, Run time 00:00:02, OUT_OF_MEMORY": with(func(e *job.MailEvent) {
			e.Event = job.MailFail
			e.HasSeconds = true
			e.Seconds = 2
			e.State = job.OutOfMemory
			e.MinStatus = 125
			e.MaxStatus = 125
		}),
		"Slurm Job_id=7 Name=sim Ended, CANCELLED, ExitCode 0": with(func(e *job.MailEvent) {
			e.Event = job.MailEnd
			e.State = job.Cancelled
		}),
		"Slurm Job_id=7 Name=sim Requeued, Run time 00:00:00": with(func(e *job.MailEvent) {
			e.Event = job.MailRequeue
			e.HasSeconds = true
		}),
		"Slurm Job_id=7 Name=sim Invalid dependency": with(func(e *job.MailEvent) { e.Event = job.MailInvalidDepend }),
		"Slurm Job_id=7 Name=sim Reached time limit, Run time 00:10:00": with(func(e *job.MailEvent) {
			e.Event = job.MailTimeLimit
			e.HasSeconds = true
			e.Seconds = 600
		}),
		"Slurm Job_id=7 Name=sim Reached 80% of time limit, Run time 00:08:00": with(func(e *job.MailEvent) {
			e.Event = job.MailTimeLimit80
			e.HasSeconds = true
			e.Seconds = 480
		}),
		"Slurm Job_id=7 Name=a b c Invalid dependency": with(func(e *job.MailEvent) {
			e.Event = job.MailInvalidDepend
			e.Name = "a\nb\x7fc"
		}),
		"Slurm Array Summary Job_id=7_* (7) Name=sim Began": with(func(e *job.MailEvent) {
			array(e)
			e.Event = job.MailBegin
			e.HasSeconds = true
		}),
		"Slurm Array Summary Job_id=7_* (7) Name=sim Ended, COMPLETED, ExitCode [0-0]": with(func(e *job.MailEvent) {
			array(e)
			e.Event = job.MailEnd
			e.State = job.Completed
		}),
		"Slurm Array Summary Job_id=7_* (7) Name=sim Failed, Mixed, ExitCode [0-2], with requeued tasks": with(func(e *job.MailEvent) {
			array(e)
			e.Event = job.MailFail
			e.State = job.Completed
			e.MaxStatus = 512
			e.Requeued = true
		}),
		"Slurm Array Summary Job_id=7_* (7) Name=sim Failed, FAILED, ExitCode [1-2]": with(func(e *job.MailEvent) {
			array(e)
			e.Event = job.MailFail
			e.State = job.Failed
			e.MinStatus = 256
			e.MaxStatus = 512
		}),
		"Slurm Array Summary Job_id=7_* (7) Name=sim Ended, Mixed, MaxSignal [9]": with(func(e *job.MailEvent) {
			array(e)
			e.Event = job.MailEnd
			e.MaxStatus = 9
		}),
		"Slurm Array Summary Job_id=7_* (7) Name=sim Failed, Mixed, MaxExitCode [1]": with(func(e *job.MailEvent) {
			array(e)
			e.Event = job.MailFail
			e.MinStatus = 9
			e.MaxStatus = 256
		}),
		"Slurm Job_id=7 Name=sim Recovered, restarted after a hang": with(func(e *job.MailEvent) {
			e.Event = job.MailRequeue
			e.Recovery = "restarted after a hang"
		}),
		"Slurm Array Task Job_id=5_3 (7) Name=sim Ended, Run time 00:00:04, COMPLETED, ExitCode 0": with(func(e *job.MailEvent) {
			e.Array = 5
			e.Task = 3
			e.Event = job.MailEnd
			e.HasSeconds = true
			e.Seconds = 4
			e.State = job.Completed
		}),
		"Slurm Job_id=7 Name=sim Ended, CANCELLED, ExitCode 9": with(func(e *job.MailEvent) { // the unstarted remainder of an array with per-task mail
			e.Array = 7
			e.Event = job.MailEnd
			e.State = job.Cancelled
			e.MaxStatus = 9 * 256
		}),
	} {
		if got := MailSubject(&e); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestValidMailUser(t *testing.T) {
	for text, want := range map[string]bool{
		"": true, "anna": true, "anna@example.org": true, "anna,bert@example.org": true,
		"o'brien+muster@example.org": true, "jürgen@example.org": true,
		"|/tmp/x": false, "/tmp/x": false, "+x": false, "anna,|x": false, "anna,": false, "a/b": false, "`x`": false, "~x": false,
		"-S": false, "-f/etc/passwd": false, "anna bert": false, "anna\n": false, "a\x00b": false,
	} {
		if ValidMailUser(text) != want {
			t.Errorf("%q: want %v", text, want)
		}
	}
}
