package accounts

import (
	"errors"
	"strings"
	"testing"

	"muster/api"
)

// changeCase is one sacctmgr command and its expected outcome.
type changeCase struct {
	uid   uint32
	line  string
	text  string // substring of the output
	none  bool   // the reply says that nothing changed
	fails string // substring of the error
}

func changeCases() []changeCase {
	return []changeCase{
		{uid: 1000, line: "add account mine", fails: "Only admins/operators/coordinators can add accounts"},
		{uid: 1000, line: "modify user alice set maxjobs=9", text: " Modified user associations...\n  Nothing modified\n", none: true},
		{uid: 1000, line: "modify user bob set maxjobs=9", fails: " Modified user associations...\nsacctmgr: error: Your user doesn't have privilege"},
		{uid: 1000, line: "modify user alice set maxjobs=9 defaultqos=normal", fails: "Access/permission denied"},
		{uid: 1000, line: "modify user alice set defaultqos=normal", text: "A = phys                 U = alice"},
		{uid: 1000, line: "modify user alice set defaultqos=-1", text: "alice"},
		{line: "add account phys", text: " Already existing account phys on cluster test\n", none: true},
		{line: "add account", fails: "Need name of account to add."},
		{line: "add user alice account=phys", text: "Request didn't affect anything\nNothing added.\n", none: true},
		{line: "add user alice account=nosuch", fails: "No account nosuch on cluster test, skipping.\nNothing added."},
		{line: "add account sub parent=nosuch", fails: "nosuch"},
		{line: "add user alice account=bio", text: "  C = test       A = bio                  U = alice    \n"},
		{line: "modify user alice where account=bio set maxjobs=2", fails: ""},
		{line: "modify user nosuch set fairshare=1", text: " Modified user associations...\n  Nothing modified\n", none: true},
		{line: "modify user alice set bogus=1", fails: " Unknown option: bogus=1\n Use keyword 'where' to modify condition"},
		{line: "modify user alice set maxtresperuser=cpu=1", fails: "Unknown option"},
		{line: "modify user alice set grpwall=1 grptresmins=cpu=100 maxtresmins=cpu=5", text: "alice"},
		{line: "modify user alice set qos+=nosuch", fails: "You gave a bad qos 'nosuch'. Valid QOS's are high,normal,short"},
		{line: "modify user alice set maxjobs=x", fails: "Bad value"},
		{line: "add qos fine grpwall=2 flags=denyonlimit maxtresminsperjob=cpu=3", text: "  Flags                    = DenyOnLimit\n  GrpWall                  = 00:02:00\n  MaxTRESMins              = cpu=3\n"},
		{line: "delete qos fine", text: "fine"},
		{line: "add qos shut maxwall=0 grpwall=-1", text: "  MaxWall                  = 00:00:00\n"},
		{line: "delete qos shut", text: "shut"},
		{line: "modify qos nosuch set priority=1", text: "  Nothing modified\n", none: true},
		{line: "modify qos high set flags=nosuch", fails: "Unknown QOS flag"},
		{line: "modify qos high set flags=noreserve,partitiontimelimit usagethreshold=0.000001 minprio=7 maxcpusperuser=3 mincpus=1 maxnodespu=2", text: "high"},
		{line: "modify qos high set usagethreshold=0.0000001", fails: "Bad value"},
		{line: "modify qos high set maxsubmitpu=1", fails: "Unknown option"}, // a column heading only, as in Slurm
		{line: "modify qos high set priority=-1", text: "high"},
		{line: "modify user alice set minprio=3 grpcpur=100", text: "alice"},
		{line: "modify user alice set maxjobsaccrue=4 grpjobsaccrue=9", text: "alice"},
		{line: "modify qos high set grpjobsaccrue=5 maxjobsaccruepu=2 maxjobsaccrueperaccount=3", text: "high"},
		{line: "modify qos high set flags=nodecay,denyonlimit usagefactor=0.5", text: "high"},
		{line: "modify qos high set usagefactor=0.5555", fails: "Bad value"},
		{line: "add coordinator account=nosuch names=alice", fails: "non-existent account 'nosuch'"},
		{line: "add coordinator account=bio names=nosuch", fails: "non-existent user 'nosuch'"},
		{line: "add coordinator account=bio names=alice", text: " Adding Coordinator User(s)\n  alice\n To Account(s) and all sub-accounts\n  bio\n"},
		{uid: 1000, line: "add user dora account=bio", text: " Adding User(s)\n  dora\n"},
		{uid: 1000, line: "modify user dora account=bio set maxjobs=3", text: "U = dora"},
		{uid: 1000, line: "modify user dora account=bio set maxjobs=4", fails: "MaxJobs of user dora in account bio exceeds the current limit"},
		{uid: 1000, line: "modify user dora account=bio set maxjobs=2 fairshare=3", text: "U = dora"},
		{uid: 1000, line: "modify user dora account=bio set qos+=high", fails: "Access/permission denied"},
		{uid: 1000, line: "modify account bio set maxjobs=3", fails: "Access/permission denied"},
		{uid: 1000, line: "add user carol account=phys", fails: "Only admins/operators/coordinators"},
		{uid: 1000, line: "add user carol account=bio adminlevel=operator", fails: "Only admins/operators/coordinators"},
		{uid: 1000, line: "modify user dora set adminlevel=operator", fails: "Access/permission denied"},
		{line: "add user erin account=phys", text: "erin"},
		{line: "add user erin account=bio", text: "A = bio"},
		{uid: 1000, line: "modify user erin set defaultaccount=bio", fails: "Access/permission denied"},
		{line: "delete user erin", text: "erin"},
		{uid: 1000, line: "add account lab parent=bio", text: "  Parent        = bio\n"},
		{uid: 1000, line: "add coordinator account=lab names=dora", text: "  lab\n"},
		{uid: 1000, line: "add qos mine", fails: "  Description    = mine\n Problem adding QOS: Access/permission denied"},
		{uid: 1000, line: "delete user dora account=bio", text: " Deleting user associations...\n"},
		{uid: 1000, line: "add coordinator account=bio names=alice", fails: "Only admins/operators/coordinators"},
		{line: "delete coordinator account=lab", text: " Nothing removed\n", none: true}, // its only coordinator was deleted
		{line: "delete coordinator account=lab names=alice", text: " Nothing removed\n", none: true},
		{line: "modify account bio set maxjobs=7", text: "A = lab"},
		{line: "delete account lab", text: " Deleting accounts...\n  lab\n"},
		{line: "modify user alice set newname=bob", fails: "user bob already exists"},
		{line: "modify user alice,bob set newname=ann", fails: "Can only change one at a time"},
		{uid: 1001, line: "modify user bob set newname=ann", fails: "Access/permission denied"},
		{uid: 1000, line: "modify user bob set newname=ann", fails: "Access/permission denied"},
		{line: "modify user alice set newname=ann", text: " Modified users...\n  alice\n"},
		{line: "modify user alice set newname=amy", text: " Modified users...\n  Nothing modified\n", none: true},
		{line: "modify user ann set newname=alice", text: "ann"},
		{line: "delete coordinator names=alice", text: "  U = alice     A = bio       \n"},
		{line: "modify cluster test set maxjobs=5 grptres=cpu=9", text: " Setting\n  Default Limits:\n  GrpTRES       = cpu=9\n  MaxJobs       = 5\n Modified cluster defaults for associations...\n  C = test       A = root"},
		{line: "add cluster test", text: " Adding Cluster(s)\n  Name           = test\n"},
		{line: "add cluster cluster=Test maxjobs=6", text: "  MaxJobs       = 6\n"},
		{line: "add cluster test,other", fails: "Cannot add cluster other"},
		{uid: 1000, line: "add cluster test", fails: "Access/permission denied"},
		{line: "modify cluster other set maxjobs=5", text: "  Nothing modified\n", none: true},
		{line: "modify cluster test set features=x", fails: "no federations"},
		{line: "modify cluster test set bogus=x", fails: "Unknown option: bogus=x"},
		{uid: 1000, line: "modify cluster test set maxjobs=5", fails: "Access/permission denied"},
		{line: "modify cluster test set maxjobs=-1 grptres=cpu=-1", text: "Modified cluster"},
		{line: "modify account phys set parent=bio", text: "phys"},
		{line: "modify account bio set parent=phys", fails: "is one of its sub-accounts or is not in the account tree"},
		{line: "delete account root", fails: "cannot be deleted"},
		{line: "delete user alice account=phys", fails: "You can not remove the default account of a user\n  C = test            A = phys       U = alice    \n"},
		{line: "delete user alice account=bio", text: " Deleting user associations...\n  C = test       A = bio        U = alice    \n"},
		{line: "delete user alice", text: " Deleting users...\n  alice\n"},
		{line: "delete user alice", text: " Nothing deleted\n", none: true},
		{line: "modify account bio set qos+=high defaultqos=high", text: "bio"},
		{line: "delete qos high", fails: " Associations listed below have these as their Default QOS.\n  DefQOS = high       C = test       A = bio                 \n Please either"},
		{line: "modify account bio set defaultqos=-1", text: "bio"},
		{line: "delete qos high", text: " Deleting QOS(s)...\n  high\n"},
		{line: "delete account phys", text: " Deleting accounts...\n  phys\n"},
	}
}

// The cases run in order against one registry.
func TestChange_Commands(t *testing.T) {
	c := newAccountingCore(t)
	for _, x := range changeCases() {
		line := strings.Replace(x.line, " where ", " ", 1)
		reply, err := c.Sacctmgr(t, x.uid, line)
		switch {
		case err != nil:
			if refused := err.(*api.Error); x.fails == "" || !strings.Contains(refused.Output+refused.Text, x.fails) {
				t.Errorf("%s: %v", x.line, err)
			}
		case x.fails != "":
			t.Errorf("%s: succeeded with %q, want an error", x.line, reply.Text)
		case !strings.Contains(reply.Text, x.text) || reply.NothingChanged != x.none:
			t.Errorf("%s: got %q, nothing %v", x.line, reply.Text, reply.NothingChanged)
		}
	}
}

// Deleting a QOS removes it from associations, and QOS changes on an account are inherited below
// it.
func TestQOSList_Inherited(t *testing.T) {
	c := newAccountingCore(t)
	allowed := func(want string) {
		t.Helper()
		b := c.Snapshot().Registry()
		if got := strings.Join(b.AllowedQOS(b.Assoc("phys", "alice", "")), ","); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for _, x := range []struct{ line, want string }{
		{"modify user alice set qos+=high", "high,normal"},
		{"modify account phys set qos+=short", "high,normal,short"},
		{"modify user alice set qos-=normal", "high,short"},
		{"delete qos high", "short"},
		{"modify user alice set qos=normal", "normal"},
		{"modify user alice set qos=", "normal,short"},
	} {
		if _, err := c.Sacctmgr(t, 0, x.line); err != nil {
			t.Fatalf("%s: %v", x.line, err)
		}
		allowed(x.want)
	}
}

// With UsersAreCoords, the users of an account may manage its subtree.
func TestUsersAreCoords(t *testing.T) {
	c := newAccountingCore(t)
	change := func(uid uint32, line string, allowed bool) {
		t.Helper()
		if _, err := c.Sacctmgr(t, uid, line); (err == nil) != allowed {
			t.Errorf("%d: %s: %v", uid, line, err)
		}
	}
	change(1000, "add account sub parent=phys", false)
	change(0, "modify account phys set flags=UsersAreCoords", true)
	change(1000, "add account sub parent=phys", true)
	change(1000, "delete account sub", false)
	change(1000, "add account other", false)
	change(0, "modify account phys set flags=NoUsersAreCoords", true)
	change(1000, "add account sub2 parent=phys", false)
	change(0, "modify account phys set flags=Coords", false)
}

// Only administrators may set RawUsage on an account, user or QOS, and only to 0.
func TestResetRawUsage(t *testing.T) {
	c := newAccountingCore(t)
	if _, err := c.Sacctmgr(t, 0, "modify user alice set adminlevel=operator"); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"modify account phys set rawusage=", "modify user alice set maxjobs=5 rawusage=", "modify qos high set rawusage="} {
		if reply, err := c.Sacctmgr(t, 0, line+"0"); err != nil || !strings.Contains(reply.Text, "Modified") {
			t.Errorf("%s0: %q, %v", line, reply.Text, err)
		}
		if _, err := c.Sacctmgr(t, 0, line+"5"); err == nil || !strings.Contains(err.Error(), "only be set to 0") {
			t.Errorf("%s5: %v", line, err)
		}
		if _, err := c.Sacctmgr(t, 1000, line+"0"); err == nil || !strings.Contains(err.Error(), "administrators") {
			t.Errorf("%s0 as an operator: %v", line, err)
		}
	}
}

// Operators may manage accounts but cannot make anyone, including themselves, an administrator.
func TestOperator_CannotGrantAdmin(t *testing.T) {
	c := newAccountingCore(t)
	if _, err := c.Sacctmgr(t, 0, "modify user alice set adminlevel=operator"); err != nil {
		t.Fatal(err)
	}
	for line, allowed := range map[string]bool{
		"modify user alice set adminlevel=administrator": false,
		"modify user alice set adminlevel=none":          false,
		"add user gail account=phys adminlevel=admin":    false,
		"add user fred account=phys adminlevel=operator": true,
		"modify user alice set maxjobs=5":                true,
	} {
		if _, err := c.Sacctmgr(t, 1000, line); (err == nil) != allowed {
			t.Errorf("%s: %v", line, err)
		}
	}
	if _, err := c.Sacctmgr(t, 0, "modify user alice set adminlevel=administrator"); err != nil {
		t.Error(err)
	}
	if _, err := c.Sacctmgr(t, 1000, "modify user fred set adminlevel=none"); err != nil {
		t.Error("an administrator:", err)
	}
}

// Users may change their own default account and nothing else.
func TestOwnDefaults(t *testing.T) {
	c := newAccountingCore(t)
	for line, allowed := range map[string]bool{
		"modify user alice set defaultaccount=phys":           true,
		"modify user alice set defaultaccount=phys maxjobs=5": false,
		"modify user alice set adminlevel=operator":           false,
		"modify user bob set defaultaccount=bio":              false,
		"modify user bob where account=phys set maxjobs=5":    false, // must not reveal that bob is not in phys
		"modify user account=nosuch set maxjobs=5":            false,
	} {
		if _, err := c.Sacctmgr(t, 1000, line); (err == nil) != allowed {
			t.Errorf("%s: %v", line, err)
		}
	}
}

// An association's default QOS must be one that it may use.
func TestDefaultQOSIsAllowed(t *testing.T) {
	c := newAccountingCore(t)
	for _, x := range []struct {
		line    string
		allowed bool
	}{
		{"add qos fast", true},
		{"modify user alice set defaultqos=fast", false},
		{"modify user alice set qos+=fast defaultqos=fast", true},
	} {
		_, err := c.Sacctmgr(t, 0, x.line)
		if (err == nil) != x.allowed {
			t.Errorf("%s: %v", x.line, err)
		}
		if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Output != "" {
			t.Errorf("%s is refused, but prints %q", x.line, refusal.Output)
		}
	}
}
