package accounts

import (
	"strings"
	"testing"

	"muster/api"
	"muster/test/framework/handlertest"
)

// mustChange runs sacctmgr commands as root.
func mustChange(t *testing.T, c *handlertest.Core, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if _, err := c.Sacctmgr(t, 0, line); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
}

func allowedQOS(c *handlertest.Core, account, user string) string {
	r := c.Snapshot().Registry()
	return strings.Join(r.AllowedQOS(r.Assoc(account, user, "")), ",")
}

// A sign before a QOS adds or removes it and keeps the others. The results are those of Slurm 26.05.
func TestQOSList_Signs(t *testing.T) {
	c := newAccountingCore(t)
	mustChange(t, c, "add qos qa,qb,qc")
	for _, x := range []struct{ line, want string }{
		{"modify user alice set qos=+qa", "normal,qa"},
		{"modify user alice set qos=+qb", "normal,qa,qb"},
		{"modify user alice set qos=-qa", "normal,qb"},
		{"modify user alice set qos=-qc", "normal,qb"},
		{"modify account phys set qos=+qc", "normal,qb"}, // the removal outlasts the grant
		{"modify user alice set qos=normal,qa,qb", "normal,qa,qb"},
		{"modify user alice set qos=-qa", "normal,qb"},
		{"modify user alice set qos=+qc,-qb", "normal,qc"},
		{"modify user alice set qos+=qa,-qc", "normal,qa"},
		{"modify user alice set qos=qa qos=qb", "qa,qb"},
		{"modify user alice set qos=-qa,-qb,+qc", "qc"},
		{"modify user alice set qos=", "normal,qc"},
		{"modify account phys set qos=+qa", "normal,qa,qc"},
		{"modify cluster test set qos=+qb", "normal,qa,qb,qc"},
		{"modify cluster test set qos=-normal", "qa,qb,qc"},
	} {
		mustChange(t, c, x.line)
		if got := allowedQOS(c, "phys", "alice"); got != x.want {
			t.Errorf("after %s: got %s, want %s", x.line, got, x.want)
		}
	}
	mustChange(t, c, "add user carol account=phys qos-=qa", "add account lab parent=phys qos=-qb,+high")
	if got := allowedQOS(c, "phys", "carol") + " " + allowedQOS(c, "lab", ""); got != "qb,qc high,qa,qc" {
		t.Errorf("new associations: got %s, want qb,qc high,qa,qc", got)
	}
}

// Forms that could only be read as replacing the old value are rejected.
func TestLists_RejectAmbiguousEdits(t *testing.T) {
	c := newAccountingCore(t)
	for line, want := range map[string]string{
		"modify user alice set qos=high,-normal":     "add or subtract",
		"modify user alice set qos=+high,short":      "add or subtract",
		"modify qos high set preempt=normal,+short":  "add or subtract",
		"modify user alice set fairshare+=3":         "Invalid operator '+='",
		"modify user alice set grpcpus-=3":           "Invalid operator '-='",
		"modify qos high set preemptmode+=within":    "Invalid operator '+='",
		"modify account phys set description+=fancy": "Invalid operator '+='",
		"delete user alice account-=phys":            "Invalid operator '-='",
	} {
		if _, err := c.Sacctmgr(t, 0, line); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", line, err, want)
		}
	}
}

func TestQOS_FlagAndPreemptLists(t *testing.T) {
	c := newAccountingCore(t)
	for _, x := range []struct{ line, want string }{
		{"modify qos high set flags=nodecay preempt=normal", "NoDecay normal"},
		{"modify qos high set flags=+deny preempt=+short", "DenyOnLimit,NoDecay normal,short"},
		{"modify qos high set flags=-nodecay preempt=-normal", "DenyOnLimit short"},
		{"modify qos high set flags=nodecay flags=nores preempt+=normal", "NoReserve,NoDecay short,normal"},
		{"delete qos short", "NoReserve,NoDecay normal"},
		{"modify qos high set flags=-1 preempt=-1", " "},
	} {
		mustChange(t, c, x.line)
		q := c.Snapshot().Registry().LookupQOS("high")
		if got := q.Flags.String() + " " + strings.Join(q.Preempt, ","); got != x.want {
			t.Errorf("after %s: got %q, want %q", x.line, got, x.want)
		}
	}
}

// A dump written by Slurm 26.05 may have a classification, comments and signed QOS.
func TestLoad_SlurmDump(t *testing.T) {
	c := newAccountingCore(t)
	mustChange(t, c, "modify user alice set qos=normal,high")
	req := &api.AccountingChange{Verb: "load", Entity: "tree", Commit: true, Text: `Cluster - 'test':Classification='Capacity':Fairshare=1:QOS='normal'
Parent - 'phys'
User - 'alice':DefaultAccount='phys':Comment='on leave':Fairshare=1:QOS='+short'
`}
	var reply api.AccountingChangeReply
	if err := c.Call(t, 0, api.MethodAccountingChange, req, &reply); err != nil {
		t.Fatal(err)
	}
	comment := c.Snapshot().Registry().Assoc("phys", "alice", "").Comment
	if qos := allowedQOS(c, "phys", "alice"); qos != "high,normal,short" || comment != "on leave" || !strings.Contains(reply.Warning, "Classification") {
		t.Errorf("got QOS %s, comment %q and warning %q", qos, comment, reply.Warning)
	}
	req.Names = []string{"clean"}
	req.Text = strings.Replace(req.Text, "Parent", "Account - 'phys'\nParent", 1)
	if err := c.Call(t, 0, api.MethodAccountingChange, req, &reply); err != nil {
		t.Fatal(err)
	}
	if qos := allowedQOS(c, "phys", "alice"); qos != "normal,short" {
		t.Errorf("after a clean load: got QOS %s, want normal,short", qos)
	}
}

// Conditions select exactly the associations that they name.
func TestConditions_SelectAssociations(t *testing.T) {
	c := newAccountingCore(t)
	mustChange(t, c, "add user users=carol acct=phys", "add user user=carol account=bio", "add user carol account=bio partition=debug",
		"add account account=lab parent=bio", "modify user bob set q=+high")
	for _, x := range []struct{ condition, want string }{
		{"account phys user=alice", "phys/alice/"},
		{"account user=carol", "bio/carol/ bio/carol/debug phys/carol/"},
		{"account bio partition=debug", "bio/carol/debug"},
		{"account phys user=", "phys//"},
		{"account parent=bio", "lab//"},
		{"user carol acct=bio partition=", "bio/carol/"},
		{"user qos=high", "bio/bob/"},
	} {
		mustChange(t, c, "modify "+x.condition+" set comment="+strings.ReplaceAll(x.condition, " ", "_"))
		var got []string
		for _, a := range c.Snapshot().Registry().Assocs {
			if a.Comment == strings.ReplaceAll(x.condition, " ", "_") {
				got = append(got, a.Account+"/"+a.User+"/"+a.Partition)
			}
		}
		if strings.Join(got, " ") != x.want {
			t.Errorf("%s: changed %v, want %s", x.condition, got, x.want)
		}
	}
	mustChange(t, c, "delete account bio partition=debug", "delete account bio user=carol")
	if r := c.Snapshot().Registry(); r.Assoc("bio", "bob", "") == nil || len(r.UserAssocs("carol")) != 1 {
		t.Errorf("got associations %v, want those of carol in bio deleted and no others", r.Assocs)
	}
}
