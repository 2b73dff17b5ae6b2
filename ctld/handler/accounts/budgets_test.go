package accounts

import (
	"strings"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/job"
	"muster/test/framework/handlertest"
)

func budgetOf(c *handlertest.Core, account, user string) string {
	l := &c.Snapshot().Registry().Assoc(account, user, "").Limits
	return accounting.FormatBudget(l.Budget) + " " + l.Period().String()
}

func TestBudget_IsSetInHours(t *testing.T) {
	c := newAccountingCore(t)
	for _, step := range []struct{ set, want string }{
		{"budgethours=gres/gpu=5000,cpu=0.25", "cpu=0.25,gres/gpu=5000 monthly"},
		{"budget=gres/gpu+=100.5 budgetperiod=Quarterly", "cpu=0.25,gres/gpu=5100.5 quarterly"},
		{"budgethours=cpu=-1,gres/gpu=0 budgetperiod=year", "gres/gpu=0 yearly"},
		{"budgethours=-1 budgetperiod=-1", " monthly"},
	} {
		mustChange(t, c, "modify account phys set "+step.set)
		if got := budgetOf(c, "phys", ""); got != step.want {
			t.Errorf("%s: got %q, want %q", step.set, got, step.want)
		}
		if reply, err := load(t, c, 0, dump(c), api.LoadCleanAll); err != nil || !reply.UpToDate {
			t.Errorf("%s: the dump differs by %q (%v)", step.set, reply.Changes, err)
		}
	}
}

func TestBudget_BadValueChangesNothing(t *testing.T) {
	c := newAccountingCore(t)
	before := c.Snapshot().Registry()
	for line, want := range map[string]string{
		"account phys set budgethours=gres/gpu=-5":                  "not negative",
		"account phys set budgethours=gres/gpu=":                    "number of hours",
		"account phys set budgethours=gres/gpu=1.005":               "two decimals",
		"account phys set budgethours=gres/gpu=5k":                  "number of hours",
		"account phys set budgethours=gres/gpu=5,000":               "want a list",
		"account phys set budgethours=gres/gpu=9999999999999999999": "number of hours",
		"account phys set budgethours=5000":                         "as in BudgetHours=gres/gpu=5000",
		"account phys set budgethours=mem=5":                        "use billing",
		"account phys set budgetperiod=weekly":                      "monthly, quarterly or yearly",
		"qos high set budgethours=cpu=5":                            "Unknown option",
	} {
		_, err := c.Sacctmgr(t, 0, "modify "+line)
		e, _ := err.(*api.Error)
		if e == nil || !strings.Contains(e.Output+e.Text, want) || c.Snapshot().Registry() != before {
			t.Errorf("%s: got %v, want %q and no change", line, err, want)
		}
	}
}

func TestBudget_CoordinatorDividesButDoesNotEnlargeIt(t *testing.T) {
	c := newAccountingCore(t)
	mustChange(t, c, "add coordinator alice account=phys", "add account lab parent=phys budgethours=cpu=10", "add user bob account=lab")
	try := func(set string, isAllowed bool) {
		t.Helper()
		if _, err := c.Sacctmgr(t, 1000, "modify account "+set); (err == nil) != isAllowed {
			t.Errorf("%s: got %v, want it allowed: %t", set, err, isAllowed)
		}
	}
	try("lab set budgethours=cpu=20", false)
	try("lab set budgethours=-1", false)
	try("lab set budgethours=cpu=5 budgetperiod=yearly", true)
	try("lab set budgetperiod=monthly", false)
	mustChange(t, c, "modify account phys set budgethours=cpu=100")
	try("lab set budgethours=cpu=20", true)
	try("phys set budgethours=cpu=200", false)
}

// The scheduler starts such a job and stops it at the limit, unless the limits are "safe".
func TestSubmit_WarnsOfAUsageLimitOnlyIfTheJobCannotStart(t *testing.T) {
	for _, tt := range []struct{ enforce, limit, want string }{
		{"limits", "budgethours=cpu=1", ""},
		{"limits", "grptresmins=cpu=60", ""},
		{"limits", "grpwall=60", ""},
		{"limits", "budgethours=cpu=0", "account phys is limited to 0 cpu hours in all"},
		{"safe", "budgethours=cpu=1", "account phys is limited to 1 cpu hours in all, and the job could use 10 cpu hours"},
		{"safe", "grptresmins=cpu=60", "account phys is limited to 60 cpu minutes in all, and the job could use 600 cpu minutes"},
	} {
		c := newAccountingCore(t)
		cluster := *c.Snapshot().Cluster()
		cluster.Policy.Enforce = []string{tt.enforce}
		c.Configure(t, cluster)
		mustChange(t, c, "modify account phys set "+tt.limit)
		request := handlertest.MinimalSubmit()
		request.Jobs[0].Request.Timing.Limit = job.Minutes(600)
		var reply api.SubmitReply
		err := c.Call(t, 1000, api.MethodSubmit, request, &reply)
		if got := strings.TrimPrefix(strings.Join(reply.Messages, "\n"), api.WarningCannotStart); err != nil || got != tt.want {
			t.Errorf("%s with %s: got %q (%v), want %q", tt.limit, tt.enforce, got, err, tt.want)
		}
	}
}
