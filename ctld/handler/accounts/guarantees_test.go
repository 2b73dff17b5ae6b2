package accounts

import (
	"fmt"
	"strings"
	"testing"

	"muster/accounting"
	"muster/slurm"
	"muster/slurm/dumpfile"
	"muster/test/framework/handlertest"
)

// newGuaranteeCore returns a controller with this tree, in which alice (UID 1000) coordinates
// research and open:
//
//	research   gres/gpu=16
//	  vision   gres/gpu=8
//	  lab
//	    robots gres/gpu=4
//	open
//	  guests   gres/gpu=6
func newGuaranteeCore(t *testing.T) *handlertest.Core {
	t.Helper()
	c := newAccountingCore(t)
	for _, line := range []string{
		"add account research guaranteedtres=gres/gpu=16",
		"add account vision parent=research guaranteedtres=gres/gpu=8",
		"add account lab parent=research",
		"add account robots parent=lab guaranteedtres=gres/gpu=4",
		"add account open",
		"add account guests parent=open guaranteedtres=gres/gpu=6",
		"add coordinator account=research,open names=alice",
	} {
		if _, err := c.Sacctmgr(t, 0, line); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	return c
}

func TestGuarantees_Change(t *testing.T) {
	const coordinator = 1000
	exceeds := func(account string, below, own int) string {
		return fmt.Sprintf("account %s: its sub-accounts would be guaranteed gres/gpu=%d in total, more than its own guarantee of gres/gpu=%d", account, below, own)
	}
	for _, tc := range []struct {
		name    string
		uid     uint32
		line    string
		fails   string // substring of the error
		warning string // substring of the warning
	}{
		{name: "raise a child to the parent's", line: "modify account vision set guaranteedtres=gres/gpu=12"},
		{name: "raise a child", line: "modify account vision set guaranteedtres=gres/gpu=13", fails: exceeds("research", 17, 16)},
		{name: "raise a grandchild", line: "modify account robots set guaranteedtres=gres/gpu+=5", fails: exceeds("research", 17, 16)},
		{name: "add children", line: "add account x,y parent=research guaranteedtres=gres/gpu=3", fails: exceeds("research", 18, 16)},
		{name: "lower a parent", line: "modify account research set guaranteedtres=gres/gpu=11", fails: exceeds("research", 12, 11)},
		{name: "set a parent", line: "modify account lab set guaranteedtres=gres/gpu=3", fails: exceeds("lab", 4, 3)},
		{name: "set the root", line: "modify account root set guaranteedtres=gres/gpu=20", fails: exceeds("root", 22, 20)},
		{name: "move a subtree", line: "modify account open set parent=lab", fails: exceeds("research", 18, 16)},
		{name: "clear a parent", line: "modify account research set guaranteedtres=-1", warning: "add up to gres/gpu=18,"},
		{name: "types count toward the parent's", line: "modify account lab set guaranteedtres=gres/gpu:h100=5,gres/gpu:a100=4", fails: exceeds("research", 17, 16)},
		{name: "types count toward the account's", line: "modify account vision set guaranteedtres=gres/gpu:h100=9", fails: "add up to gres/gpu=9, more than its guarantee of gres/gpu=8"},
		{name: "sum that would wrap around", line: "add account v,w,x,y,z parent=guests guaranteedtres=gres/gpu=3689348814741910324", fails: "account guests: its sub-accounts"},
		{name: "user", line: "modify user alice set guaranteedtres=cpu=1", fails: "only accounts have GuaranteedTRES; set it on account phys"},
		{name: "new user", line: "add user dora account=vision guaranteedtres=cpu=1", fails: "only accounts have GuaranteedTRES"},
		{name: "ceiling below the guarantee", line: "modify account lab set grptres=gres/gpu=2", warning: "account lab is guaranteed gres/gpu=4, but its GrpTRES limits it to gres/gpu=2"},
		{name: "more than the cluster has", line: "modify account bio set guaranteedtres=gres/tpu=1", warning: "add up to gres/tpu=1, but the cluster has gres/tpu=0"},
		{name: "coordinator divides the team's", uid: coordinator, line: "modify account vision set guaranteedtres=gres/gpu=12"},
		{name: "coordinator raises the team's", uid: coordinator, line: "modify account research set guaranteedtres=gres/gpu=17", fails: "Access/permission denied"},
		{name: "coordinator raises an implied guarantee", uid: coordinator, line: "modify account guests set guaranteedtres=gres/gpu=7", fails: "account open from gres/gpu=6 to gres/gpu=7"},
		{name: "coordinator adds a TRES", uid: coordinator, line: "add account x parent=research guaranteedtres=cpu=1", fails: "account research from cpu=0 to cpu=1"},
		{name: "coordinator moves a guarantee", uid: coordinator, line: "modify account robots set parent=open", fails: "account open from gres/gpu=6 to gres/gpu=10"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			reply, err := newGuaranteeCore(t).Sacctmgr(t, tc.uid, tc.line)
			switch {
			case tc.fails != "":
				if err == nil || !strings.Contains(err.Error(), tc.fails) {
					t.Errorf("error = %v, want %q", err, tc.fails)
				}
			case err != nil:
				t.Fatal(err)
			case reply.NothingChanged:
				t.Errorf("nothing changed: %s", reply.Text)
			case !strings.Contains(reply.Warning, tc.warning) || tc.warning == "" && reply.Warning != "":
				t.Errorf("warning = %q, want %q", reply.Warning, tc.warning)
			}
		})
	}
}

func TestGuarantees_DumpAndLoad(t *testing.T) {
	c := newGuaranteeCore(t)
	if _, err := c.Sacctmgr(t, 0, "modify account vision set guaranteedtres=gres/gpu:h100=2,mem=4G"); err != nil {
		t.Fatal(err)
	}
	var dump string
	for _, line := range dumpfile.Lines(c.Snapshot().Registry(), "test") {
		dump += line.String() + "\n"
	}
	empty := accounting.NewRegistry()
	changes, err := LoadDump(empty, dump)
	if err != nil {
		t.Fatal(err)
	}
	loaded, err := empty.With(changes)
	if err != nil {
		t.Fatal(err)
	}
	const want = "gres/gpu:h100=2,gres/gpu=8,mem=4G"
	if got := slurm.FormatTRESLimits(loaded.Assoc("vision", "", "").GuaranteedTRES); got != want {
		t.Errorf("GuaranteedTRES of vision = %s, want %s", got, want)
	}
	_, err = LoadDump(empty, strings.Replace(dump, "gres/gpu=16", "gres/gpu=10", 1))
	if err == nil || !strings.Contains(err.Error(), "gres/gpu=12 in total, more than its own guarantee of gres/gpu=10") {
		t.Errorf("loading guarantees above the parent's: error = %v", err)
	}
}
