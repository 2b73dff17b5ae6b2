package accounts

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/state"
	"muster/test/framework/handlertest"
)

const teamFile = `QOS - 'short':MaxWall=60
Resource - 'cad':Count=10:Allowed=100
Cluster - 'test'
Account - 'phys':GrpTRES=cpu=8:Fairshare=50
Parent - 'phys'
User - 'alice':MaxJobs=2:QOS='normal,short':Coordinator='phys'
User - 'bob':AdminLevel='Operator'
`

func newTeamCore(t *testing.T) *handlertest.Core {
	t.Helper()
	c := newAccountingCore(t)
	if _, err := load(t, c, 0, teamFile, api.LoadCleanAll); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestLoad_CleanResetsWhatTheFileOmits(t *testing.T) {
	const bare = "Cluster - 'test'\nAccount - 'phys'\nParent - 'phys'\nUser - 'alice'\nUser - 'bob'\n"
	associations := []string{
		"~ account phys: Fairshare: 50 -> 1", "~ account phys: GrpTRES: cpu=8 -> (none)",
		"~ user alice in account phys: MaxJobs: 2 -> (none)", "~ user alice in account phys: QOS: normal,short -> (none)",
	}
	others := []string{"- QOS short", "~ account phys: Coordinators: alice -> (none)", "~ user bob: AdminLevel: Operator -> (none)"}
	for option, want := range map[string][]string{
		"cluster=test":           nil,
		"clean":                  associations,
		"clean=account,qos,user": slices.Concat(associations, others),
		api.LoadCleanAll:         slices.Concat(associations, others, []string{"- resource cad@slurmdb"}),
	} {
		c := newTeamCore(t)
		reply, err := load(t, c, 0, bare, option)
		if err != nil || !slices.Equal(slices.Sorted(slices.Values(reply.Changes)), slices.Sorted(slices.Values(want))) {
			t.Errorf("%s: got %q (%v), want %q", option, reply.Changes, err, want)
		}
		if isAudited := strings.Contains(c.AuditLog(), "Fairshare=50>1"); isAudited != (want != nil) {
			t.Errorf("%s: audit log:\n%s", option, c.AuditLog())
		}
	}
}

func TestLoad_CleanRefusesHarm(t *testing.T) {
	without := func(text string) string { return strings.Replace(teamFile, text, "", 1) }
	for name, tt := range map[string]struct {
		uid        uint32
		file, want string
		hasJob     bool
		forceHelps bool
	}{
		"empty":            {file: "# nothing\n", want: "cluster name first"},
		"truncated":        {file: "Cluster - 'test'\n", want: "deletes all accounts", forceHelps: true},
		"mostly different": {file: "Cluster - 'test'\nAccount - 'a'\n", want: "deletes 3 of 5 associations", forceHelps: true},
		"another cluster":  {file: strings.Replace(teamFile, "test", "other", 1), want: "correct its Cluster line"},
		"undefined QOS":    {file: without("QOS - 'short':MaxWall=60"), want: "bad qos 'short'"},
		"bad QOS option":   {file: "QOS - 'x':Zork=1\n" + teamFile, want: "Unknown option: zork=1"},
		"a job's user":     {file: strings.Replace(teamFile, "alice", "ann", 1), hasJob: true, want: "JobID = 1 "},
		"a job's QOS":      {file: without(",short"), hasJob: true, want: "job 1 loses access to QOS short", forceHelps: true},
		"a job's license":  {file: without(":Allowed=100"), hasJob: true, want: "job 1 needs more licenses", forceHelps: true},
		"a coordinator":    {uid: 1000, file: teamFile, want: "permission denied"},
		"self-promotion":   {uid: 1001, file: strings.Replace(teamFile, "Operator", "Admin", 1), want: "only administrators"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newTeamCore(t)
			if tt.hasJob {
				_, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
					j.Request.QOS = "short"
					j.Request.Licenses = "cad@slurmdb:2"
				})
				if err != nil {
					t.Fatal(err)
				}
			}
			before := c.Snapshot().Registry()
			if _, err := load(t, c, tt.uid, tt.file, api.LoadCleanAll); err == nil || !strings.Contains(err.Error(), tt.want) || c.Snapshot().Registry() != before {
				t.Errorf("got %v, want %q and no change", err, tt.want)
			}
			if _, err := load(t, c, tt.uid, tt.file, api.LoadCleanAll, api.LoadForce); (err == nil) != tt.forceHelps {
				t.Errorf("with force: %v, want success: %t", err, tt.forceHelps)
			}
		})
	}
}

func TestLoad_RespectsPrivateData(t *testing.T) {
	c := newTeamCore(t)
	if _, err := load(t, c, 1000, teamFile); err != nil {
		t.Fatal(err)
	}
	cluster := *c.Snapshot().Cluster()
	cluster.Policy.Permissions.PrivateData = []string{"users"}
	c.MustApply(t, &state.Configure{Cluster: cluster})
	_, err := load(t, c, 1000, teamFile)
	if e, ok := errors.AsType[*api.Error](err); !ok || e.Kind != api.ErrDenied {
		t.Errorf("a coordinator compared a file with private records: %v", err)
	}
}

func TestLoad_CleanKeepsLicenseConsumption(t *testing.T) {
	c := newTeamCore(t)
	mustChange(t, c, "modify resource cad set lastconsumed=4 count=20")
	_, err := load(t, c, 0, teamFile, api.LoadCleanAll)
	if r := c.Snapshot().Registry().Resource("cad@slurmdb"); err != nil || r.Count != 10 || r.LastConsumed != 4 {
		t.Errorf("got %+v, %v", r, err)
	}
}

// An import leaves capitals and empty fields, and may lack the QOS normal.
func TestLoad_DumpOfImportChangesNothing(t *testing.T) {
	c := newCore(t)
	const imported = `QOS - 'Gold':UsageFactor=1
Cluster - 'test':QOS='Gold'
Account - 'My Lab'
Parent - 'My Lab'
User - 'Ann':WCKey='Key':Coordinator='My Lab':DefaultQOS='Gold'
User - 'op':Association='none':AdminLevel='Operator'
`
	if _, err := load(t, c, 0, imported, api.LoadReplace, api.LoadCleanAll); err != nil || c.Snapshot().Registry().LookupQOS(accounting.DefaultQOS) != nil {
		t.Fatalf("%v\n%s", err, dump(c))
	}
	if reply, err := load(t, c, 0, dump(c), api.LoadCleanAll); err != nil || !reply.UpToDate {
		t.Errorf("got %q, %v", reply.Changes, err)
	}
}
