package accounts

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/internal/nss"
	"muster/internal/version"
	"muster/state"
	"muster/test/framework/handlertest"
)

var (
	physicists = nss.Group{GID: 5000, Name: "Physicists"}
	biologists = nss.Group{GID: 5001, Name: "biologists"}
)

// newDirectoryCore returns a newAccountingCore whose directory has alice and Dave among the physicists, and bob among the biologists.
func newDirectoryCore(t *testing.T) *handlertest.Core {
	c := newAccountingCore(t)
	c.Directory.SetUser(1000, "alice", physicists)
	c.Directory.SetUser(1001, "bob", biologists)
	c.Directory.SetUser(1003, "Dave", physicists)
	return c
}

func wantMembers(t *testing.T, c *handlertest.Core, account string, want ...string) {
	t.Helper()
	if got := c.Snapshot().Registry().Members(account); !slices.Equal(got, want) {
		t.Errorf("account %s has %q, want %q", account, got, want)
	}
}

func TestGroups_ReplaceTheUsersAtOnce(t *testing.T) {
	c := newDirectoryCore(t)
	mustChange(t, c, "add user bob account=phys", "modify user bob set defaultaccount=phys", "modify user alice set maxjobs=2")
	reply, err := c.Sacctmgr(t, 0, "modify account phys set groups=Physicists")
	if err != nil || !strings.Contains(reply.Text, "U = Dave") || !strings.Contains(reply.Text, "in none of the groups") {
		t.Errorf("got %q, %v", reply.Text, err)
	}
	wantMembers(t, c, "phys", "Dave", "alice")
	if r := c.Snapshot().Registry(); r.User("bob").DefaultAccount != "bio" || r.Assoc("phys", "alice", "").Limits.MaxJobs == 0 {
		t.Errorf("bob's default account is %q, or alice has lost her limit", r.User("bob").DefaultAccount)
	}
	mustChange(t, c, "modify account phys set groups+=biologists", "modify account phys set groups=-1")
	wantMembers(t, c, "phys", "Dave", "alice", "bob")
}

func TestGroups_BadRequestChangesNothing(t *testing.T) {
	c := newDirectoryCore(t)
	mustChange(t, c, "modify account phys set groups=Physicists", "add coordinator bob account=bio", "add account lab parent=bio")
	before := c.Snapshot().Registry()
	check := func(uid uint32, line, want string) {
		t.Helper()
		if _, err := c.Sacctmgr(t, uid, line); err == nil || !strings.Contains(err.Error(), want) || c.Snapshot().Registry() != before {
			t.Errorf("%s: got %v, want %q and no change", line, err, want)
		}
	}
	check(0, "modify account bio set groups=biologist", "does not know the group biologist")
	check(0, "add account chem groups=physicists", "check the spelling and its case")
	check(0, "add user bob account=phys", "bob is not a member")
	check(0, "modify user alice set groups=Physicists", "only accounts have Groups")
	check(1001, "modify account lab set groups=biologists", "permission denied")
	c.Directory.Fail(nss.ErrUnavailable)
	check(0, "modify account bio set groups=biologists", "try again when the controller's name service answers")
}

func TestGroups_FileNeedsNoLinesForTheMembers(t *testing.T) {
	const file = "Cluster - 'test'\nAccount - 'phys':Groups='Physicists'\nAccount - 'bio':Groups='biologists'\nParent - 'phys'\nUser - 'Dave':MaxJobs=2\n"
	c := newDirectoryCore(t)
	apply := func(isUpToDate bool) *api.AccountingChangeReply {
		t.Helper()
		reply, err := load(t, c, 0, file, api.LoadCleanAll)
		if err != nil || reply.UpToDate != isUpToDate {
			t.Fatalf("got the changes %q (%v), want none: %t", reply.Changes, err, isUpToDate)
		}
		return reply
	}
	apply(false)
	wantMembers(t, c, "phys", "Dave", "alice")
	wantMembers(t, c, "bio", "bob")
	c.Directory.Fail(nss.ErrUnavailable)
	apply(true)

	c.Directory.Fail(nil)
	c.Directory.SetUser(1003, "Dave")
	mustChange(t, c, "delete user Dave")
	if reply := apply(true); !strings.Contains(reply.Warning, "not in their account's groups: Dave in phys") {
		t.Errorf("got the warning %q", reply.Warning)
	}
	wantMembers(t, c, "phys", "alice")
}

func TestGroups_UnlistedMemberJoinsAtTheFirstSubmission(t *testing.T) {
	c := newDirectoryCore(t)
	c.Directory.HidesMembers = true
	mustChange(t, c, "modify account phys set groups=Physicists")
	wantMembers(t, c, "phys", "alice")
	c.Directory.SetUser(1002, "carol", physicists)
	id, err := c.Submit(t, 1002, nil)
	if err != nil || c.Snapshot().Job(id).Account != "phys" {
		t.Fatalf("carol's job: %v", err)
	}
	if _, err := c.Submit(t, 1001, func(j *api.SubmitJob) { j.Request.Account = "phys" }); err == nil {
		t.Error("bob has submitted to an account whose group he is not in")
	}
	wantMembers(t, c, "phys", "alice", "carol")
}

func TestLoad_MovesAUserWhoHasJobs(t *testing.T) {
	c := newAccountingCore(t)
	c.MustApply(t, &state.RaiseVersion{To: version.Newest})
	queued, err := c.Submit(t, 1000, nil)
	if err != nil {
		t.Fatal(err)
	}
	const file = "Cluster - 'test'\nAccount - 'phys'\nAccount - 'bio'\nParent - 'bio'\nUser - 'alice'\nUser - 'bob'\nUser - 'carol'\n"
	if reply, err := load(t, c, 0, file, api.LoadCleanAll); err != nil || !strings.Contains(reply.Warning, "go on unless you cancel them: alice in phys") {
		t.Fatalf("got %q, %v", reply.Warning, err)
	}
	wantMembers(t, c, "bio", "alice", "bob", "carol")
	if _, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Request.Account = "phys" }); err == nil {
		t.Error("the removed association has accepted a job")
	}
	c.StartOn(t, queued, "n1")
	if account := c.Snapshot().Job(queued).Account; account != "phys" {
		t.Errorf("the queued job runs in account %s", account)
	}
}

func TestLoad_NeedsForceForAPartialListOfTeams(t *testing.T) {
	teams := func(count, users int) string {
		text := "Cluster - 'test'\n"
		for team := range count {
			text += fmt.Sprintf("Parent - 'root'\nAccount - 'team%d'\nParent - 'team%[1]d'\n", team)
			for user := range users {
				text += fmt.Sprintf("User - 'user%d-%d'\n", team, user)
			}
		}
		return text
	}
	for _, tt := range []struct {
		users, teamsLeft, usersLeft int
		want                        string
	}{
		{16, 9, 16, "deletes 51 of 206 associations"},
		{16, 12, 13, "deletes 36 of 206 associations"},
		{1, 9, 1, "deletes 3 accounts"},
		{16, 11, 16, ""},
		{16, 12, 15, ""},
	} {
		c := newCore(t)
		if _, err := load(t, c, 0, teams(12, tt.users), api.LoadCleanAll); err != nil {
			t.Fatal(err)
		}
		_, err := load(t, c, 0, teams(tt.teamsLeft, tt.usersLeft), api.LoadCleanAll)
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}

func TestUserNames_HaveTheSpellingOfTheNameService(t *testing.T) {
	c := newDirectoryCore(t)
	c.Directory.SetUser(1004, "erin")
	c.Directory.SetUser(1005, "Bob")
	mustChange(t, c, "add account team", "add user Dave ERIN Bob Future account=team", "add coordinator dave account=team", "modify user DAVE set maxjobs=1")
	wantMembers(t, c, "team", "Bob", "Dave", "Future", "erin")
	wantMembers(t, c, "bio", "bob")
	if r := c.Snapshot().Registry(); !r.IsCoordinator("Dave", "team") || r.Assoc("team", "Dave", "").Limits.MaxJobs == 0 {
		t.Error("another spelling has not meant Dave")
	}
	mustChange(t, c, "delete user Bob", "modify user Future set newname=future")
	wantMembers(t, c, "team", "Dave", "erin", "future")
	wantMembers(t, c, "bio", "bob")

	if _, err := load(t, c, 0, "Cluster - 'test'\nParent - 'bio'\nUser - 'Bob'\nUser - 'ALICE'\n"); err != nil {
		t.Fatal(err)
	}
	wantMembers(t, c, "bio", "Bob", "alice", "bob")
}
