package accounts

import (
	"strings"
	"testing"

	"muster/api"
	"muster/slurm/dumpfile"
	"muster/test/framework/handlertest"
)

func load(t *testing.T, c *handlertest.Core, uid uint32, text string, names ...string) (*api.AccountingChangeReply, error) {
	t.Helper()
	reply := &api.AccountingChangeReply{}
	return reply, c.Call(t, uid, api.MethodAccountingChange, &api.AccountingChange{Verb: "load", Entity: "tree", Text: text, Names: names, Commit: true}, reply)
}

func dump(c *handlertest.Core) string {
	var s strings.Builder
	for _, l := range dumpfile.Lines(c.Snapshot().Registry(), c.Snapshot().Cluster().Name) {
		s.WriteString(l.String() + "\n")
	}
	return s.String()
}

func TestLoad_Dump(t *testing.T) {
	c := newAccountingCore(t)
	file := `QOS - 'normal':Description='Normal QOS default'
QOS - 'gold':Description='gold':Flags='DenyOnLimit':MaxWallDurationPerJob=60:Preempt='normal':PreemptExemptTime=300:Priority=50
Cluster - 'elsewhere':Fairshare=1:QOS='normal'
Parent - 'root'
Account - 'bio':Description='biology2':Organization='sci':Fairshare=4
Account - 'newa':Description='new acct':Organization='sci':Fairshare=3:GrpTRES=cpu=4
Parent - 'newa'
User - 'carl':DefaultAccount='newa':AdminLevel='Operator':Fairshare=1:MaxJobs=2:QOS='+gold'
Account - 'sub':Description='sub':Organization='newa':Fairshare=1
Parent - 'sub'
User - 'carl':DefaultAccount='newa':AdminLevel='Operator':Fairshare=2
User - 'dora':DefaultAccount='sub':Coordinator='newa':Fairshare=2
`
	before := dump(c)
	for _, x := range []struct{ text, want string }{
		{file, "give cluster="},
		{strings.Replace(file, "MaxJobs=2", "Zork=2", 1), "Unknown option: zork=2"},
		{strings.Replace(file, "Parent - 'sub'", "Parent - 'nope'", 1), "parent (nope)"},
		{"Parent - 'root'\n", "cluster name first"},
		{file + "User - 'dora':Fairshare=3\n", "twice"},
	} {
		names := []string{"cluster=" + c.Snapshot().Cluster().Name}
		if x.want == "give cluster=" {
			names = nil
		}
		if _, err := load(t, c, 0, x.text, names...); err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("got %v, want an error with %q", err, x.want)
		}
		if dump(c) != before {
			t.Fatalf("a load that failed with %q changed the registry:\n%s", x.want, dump(c))
		}
	}
	own := "cluster=" + c.Snapshot().Cluster().Name
	if _, err := load(t, c, 1000, file, own); err == nil {
		t.Error("an unprivileged user loaded a dump")
	}
	if _, err := load(t, c, 0, file, own); err != nil {
		t.Fatal(err)
	}
	after := dump(c)
	for _, line := range strings.Split(strings.TrimSpace(file), "\n")[1:] {
		line = strings.Replace(line, "elsewhere", c.Snapshot().Cluster().Name, 1)
		if !strings.Contains(after, line+"\n") {
			t.Errorf("dump after the load lacks line %s:\n%s", line, after)
		}
	}
	if !c.Snapshot().Registry().IsCoordinator("dora", "sub") || c.Snapshot().Registry().IsCoordinator("dora", "bio") {
		t.Error("want dora to coordinate only newa and its sub-accounts")
	}
	// Loading a fresh dump changes nothing.
	reply, err := load(t, c, 0, after)
	if err != nil || !reply.UpToDate || !strings.Contains(reply.Text, "Nothing new added.") {
		t.Errorf("loaded again: %+v, %v", reply, err)
	}
	if _, err := load(t, c, 0, file, own, "clean"); err != nil {
		t.Fatal(err)
	}
	if b := c.Snapshot().Registry(); b.Account("phys") != nil || b.User("alice") != nil || b.User("root") == nil || b.Account("sub") == nil {
		t.Errorf("clean should keep only the file's records and root:\n%s", dump(c))
	}
}
