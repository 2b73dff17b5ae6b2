package ctld

import (
	"testing"

	"muster/api"
	"muster/api/identity"
	"muster/internal/wire"
	"muster/job"
)

func TestReusedUID_InheritsNothingUntilARenameIsRecorded(t *testing.T) {
	t.Parallel()
	s := newCredentialSite(t)
	login := s.client(identity.Login, "l1", "c1")
	_, submit := newSubmit(1)
	entry := api.CrontabEntry{Cron: job.Cron{Spec: "0 0 1 1 *"}, Script: submit.Script, Job: submit.Jobs[0]}
	s.must(login, alice, api.Call{Method: api.MethodSubmit.Name}, submit, new(api.SubmitReply))
	s.must(login, alice, api.Call{Method: api.MethodSetCrontab.Name}, &api.CrontabRequest{Text: "0 0 1 1 * true\n", Entries: []api.CrontabEntry{entry}}, new(api.CrontabResult))

	dave := api.Caller{UID: alice.UID, GID: alice.GID, User: "dave", Group: "dave"}
	wantAccess := func(want bool) {
		t.Helper()
		for method, body := range map[string]wire.Message{
			api.MethodScript.Name:   &api.ScriptRequest{Job: api.JobRef{ID: 1}, Environment: true},
			api.MethodOriginal.Name: &api.OriginalRequest{Job: api.JobRef{ID: 1}, ForRerun: true},
		} {
			if _, end := call(t, login, dave, api.Call{Method: method}, body); (end.Err == nil) != want {
				t.Errorf("%s: got %+v, want success: %t", method, end.Err, want)
			}
		}
		var crontab api.CrontabReply
		s.must(login, dave, api.Call{Method: api.MethodCrontab.Name}, new(api.Empty), &crontab)
		var own api.JobList
		s.must(login, dave, api.Call{Method: api.MethodJobs.Name}, &api.JobQuery{Users: []string{"1001"}, AnyState: true}, &own)
		if (crontab.Text != "") != want || (len(own.Jobs) > 0) != want {
			t.Errorf("the crontab is %q, and %d jobs are listed as the user's own", crontab.Text, len(own.Jobs))
		}
	}
	wantAccess(false)
	rename := &api.RenameUserRequest{From: "alice", To: "dave"}
	if _, end := call(t, login, dave, api.Call{Method: api.MethodRenameUser.Name}, rename); end.Err == nil {
		t.Error("a user has claimed another's records")
	}
	s.must(s.admin, rootCaller, api.Call{Method: api.MethodRenameUser.Name}, rename, new(api.Empty))
	wantAccess(true)
	s.must(s.admin, rootCaller, api.Call{Method: api.MethodRenameUser.Name}, &api.RenameUserRequest{From: "alice", To: "alice"}, new(api.Empty))
	wantAccess(false)
}
