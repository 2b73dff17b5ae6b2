package e2e

import (
	"strings"
	"testing"
)

// Changes to the record of a finished job are visible in sacct at once, and remain so after the
// leader that accepted them is killed.
func TestSacctmgr_ModifyFinishedJob(t *testing.T) {
	t.Parallel()
	s := newLimitsSession(t, func(string) {}, "")
	id := s.submit("-Alab", "--comment=first", "--wrap", "exit 3")
	s.awaitRecord(id, "FAILED|3:0")
	checkRecord := func(want string) {
		t.Helper()
		if got := strings.TrimSpace(s.MustRun(s.dir, "sacct", "-nPXj", id, "-o", "comment,admincomment,systemcomment,extra,wckey,derivedexitcode,exitcode")); got != want {
			t.Errorf("sacct: got %s, want %s", got, want)
		}
	}
	checkRecord("first|||||0:0|3:0")
	if out := s.MustRun(s.dir, "sacctmgr", "-i", "modify", "job", "where", "jobid="+id, "set", "comment=out of memory", "derivedexitcode=49", "admincomment=node n1", "newwckey=Tests"); !strings.HasPrefix(out, " Modified jobs...\n  "+id+" submitted at ") {
		t.Errorf("unexpected sacctmgr output %q", out)
	}
	checkRecord("out of memory|node n1|||tests|49:0|3:0")
	s.MustRun(s.dir, "sacctmgr", "-i", "modify", "job", id, "set", "systemcomment=x", "extra=y", "admincomment=")
	checkRecord("out of memory||x|y|tests|49:0|3:0")
	leader := s.Leader()
	s.Kill("ctld/" + leader)
	checkRecord("out of memory||x|y|tests|49:0|3:0")
	s.Start("ctld/" + leader)
	if out := s.MustRun(s.dir, "sacctmgr", "-nP", "show", "transactions", "action=modifyjob"); strings.Count(out, "|Modify Job|") != 2 || !strings.Contains(out, id) {
		t.Errorf("want two Modify Job transactions for the job, got %q", out)
	}
}

// WithDeleted shows deleted entities as they were, for as long as the change history is kept.
// Re-creating an entity hides the deleted one.
func TestSacctmgr_WithDeleted(t *testing.T) {
	t.Parallel()
	s := newLimitsSession(t, func(string) {}, "")
	for _, line := range []string{
		"add account old description=chemistry organization=sci", "add user ann account=old maxjobs=3", "add qos fast priority=7",
		"delete user ann", "delete account old", "delete qos fast",
	} {
		s.MustRun(s.dir, "sacctmgr", append([]string{"-i"}, strings.Fields(line)...)...)
	}
	for line, want := range map[string]string{
		"show account old": "", "show account old withdeleted": "old|chemistry|sci\n",
		"show user ann": "", "show user ann withdeleted": "ann||None\n",
		"show assoc account=old withdeleted format=account,user,maxjobs,flags": "old|||Deleted\nold|ann|3|Deleted\n",
		"show qos fast withdeleted format=name,priority,flags":                 "fast|7|Deleted\n",
	} {
		if got := s.MustRun(s.dir, "sacctmgr", append([]string{"-nP"}, strings.Fields(line)...)...); got != want {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
	for _, line := range []string{"account old", "user ann", "assoc account=old", "qos fast"} {
		if got := s.MustRun(s.dir, "sacctmgr", strings.Fields("--json show "+line+" withdeleted")...); !strings.Contains(got, `"DELETED"`) {
			t.Errorf("--json show %s withdeleted does not mark the record:\n%s", line, got)
		}
	}
	s.MustRun(s.dir, "sacctmgr", "-i", "add", "account", "old", "description=new")
	if got := s.MustRun(s.dir, "sacctmgr", "-nP", "show", "account", "old", "withdeleted"); got != "old|new|old\n" {
		t.Errorf("re-created account: got %q, want only the new one", got)
	}
}
