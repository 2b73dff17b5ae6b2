package admit

import (
	"fmt"
	"strings"
	"testing"

	"muster/api"
)

func TestNames_HaveOneRuleAtEveryEntrance(t *testing.T) {
	s := startNewSite(t, "")
	pending, _, err := s.sbatch(aliceUID, "")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{`a"x`, "a|b", "bad\xff", "‘lab’", "lab\u200b", "../lab"} {
		for key, set := range map[string]func(*api.SubmitJob){
			"account": func(j *api.SubmitJob) { j.Request.Account = name },
			"QOS":     func(j *api.SubmitJob) { j.Request.QOS = name },
			"wckey":   func(j *api.SubmitJob) { j.Request.WCKey = name },
		} {
			if _, err := s.Submit(t, aliceUID, set); err == nil {
				t.Errorf("a submission may have the %s %q", key, name)
			}
		}
		for _, key := range []string{"Account", "QOS"} {
			for _, value := range []string{"label", name} {
				update := &api.UpdateRequest{Pairs: []api.Pair{{Name: "JobId", Value: fmt.Sprint(pending.ID)}, {Name: key, Value: value}}}
				err := s.Call(t, 0, api.MethodUpdateJob, update, new(api.ChangeReply))
				if j := s.Snapshot().Job(pending.ID); map[string]string{"Account": j.Account, "QOS": j.QOS}[key] != "label" {
					t.Errorf("after %s=%q: %v, account %q and QOS %q", key, value, err, j.Account, j.QOS)
				}
			}
			if _, err := s.Sacctmgr(t, 0, "add "+strings.ToLower(key)+" "+name); err == nil {
				t.Errorf("sacctmgr accepts the %s %q", key, name)
			}
		}
	}
}

func TestNames_OfAccountsMatchListsInAnyCase(t *testing.T) {
	s := startNewSite(t, "deny_accounts = 'Vision, Lab'\n[policy]\nenforce_part_limits = 'ALL'\n", "add account lab,other", "add account team parent=lab", "add user alice account=team,other")
	for account, isDenied := range map[string]bool{"TEAM": true, "other": false} {
		if _, _, err := s.sbatch(aliceUID, "-A "+account); (err != nil) != isDenied {
			t.Errorf("%s: %v", account, err)
		}
	}
}
