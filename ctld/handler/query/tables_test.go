package query

import (
	"strings"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/state"
)

// newSharesCore returns a controller with alice (3 shares) and bob (1 share) in account phys, and
// an empty account bio.
func newSharesCore(t *testing.T) *fakeCore {
	c := newCore(t)
	own := func(name string, shares uint32) []accounting.Change {
		return []accounting.Change{{Account: &accounting.Account{Name: name}}, {Assoc: &accounting.Association{Account: name, Parent: "root", Shares: shares}}}
	}
	list := append(own("phys", 2), own("bio", 1)...)
	for name, shares := range map[string]uint32{"alice": 3, "bob": 1} {
		list = append(list, accounting.Change{User: &accounting.User{Name: name, DefaultAccount: "phys"}},
			accounting.Change{Assoc: &accounting.Association{Account: "phys", User: name, Shares: shares, Limits: accounting.Limits{
				GrpTRES: accounting.TRESList{}.With("mem", 2048).With("gres/gpu", 2).With("cpu", 4), MaxWall: accounting.AtMost(1440)}}})
	}
	c.mustApply(t, &state.UpdateRegistry{BaseSerial: c.m.Snapshot().Registry().Serial, Changes: list})
	return c
}

// table returns the given columns of a table as user sees it. Rows are separated by spaces and
// columns by |.
func (c *fakeCore) table(t *testing.T, user, entity string, fields ...string) string {
	t.Helper()
	var out api.Table
	r := &service.Request{Call: api.Call{Body: wire.Encode(nil, &api.TableQuery{Entity: entity})}, Caller: api.Caller{UID: 1001, User: user}}
	r.Send = func(b []byte) error { return wire.Decode(b, &out) }
	if err := serve(t.Context(), c, api.MethodAccountingList, r); err != nil {
		t.Fatal(err)
	}
	var words []string
	for _, row := range out.Rows {
		var one []string
		for i, f := range out.Fields {
			for _, want := range fields {
				if f == want {
					one = append(one, row.Values[i])
				}
			}
		}
		words = append(words, strings.Join(one, "|"))
	}
	return strings.Join(words, " ")
}

func TestShares(t *testing.T) {
	c := newSharesCore(t)
	want := "root|||0.000000 root|root|1|0.250000 bio||1|0.250000 phys||2|0.500000 phys|alice|3|0.750000 phys|bob|1|0.250000"
	if got := c.table(t, "alice", "share", "account", "user", "rawshares", "normshares"); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestAssocTable_FormatsLimits(t *testing.T) {
	c := newSharesCore(t)
	want := "root||| root|root|| bio||| phys||| phys|alice|cpu=4,gres/gpu=2,mem=2G|1-00:00:00 phys|bob|cpu=4,gres/gpu=2,mem=2G|1-00:00:00"
	if got := c.table(t, "alice", "assoc", "account", "user", "grptres", "maxwall"); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestPrivateAccounts(t *testing.T) {
	c := newSharesCore(t)
	cluster := *c.m.Snapshot().Cluster()
	cluster.Policy.PrivateData = []string{"accounts", "users", "usage"}
	c.mustApply(t, &state.Configure{Cluster: cluster})
	for entity, want := range map[string]string{
		"account": "phys", "user": "alice", "assoc": "phys| phys|alice", "share": "phys| phys|alice", "qos": "",
	} {
		if got := c.table(t, "alice", entity, "account", "user"); got != want {
			t.Errorf("%s: alice sees %q, want %q", entity, got, want)
		}
	}
	if got := c.table(t, "root", "user", "user"); got != "alice bob root" {
		t.Errorf("an administrator sees %q", got)
	}
	c.mustApply(t, &state.UpdateRegistry{BaseSerial: c.m.Snapshot().Registry().Serial, Changes: []accounting.Change{{Account: &accounting.Account{Name: "phys", Coordinators: []string{"bob"}}}}})
	for entity, want := range map[string]string{"user": "bob", "assoc": "phys| phys|alice phys|bob", "share": "phys| phys|alice phys|bob"} {
		if got := c.table(t, "bob", entity, "account", "user"); got != want {
			t.Errorf("%s: the coordinator sees %q, want %q", entity, got, want)
		}
	}
}

// An account without users of its own is reported as a problem, even if it has sub-accounts. The
// root account has user root.
func TestProblems(t *testing.T) {
	c := newSharesCore(t)
	if got, want := c.table(t, "root", "problem", "account", "user", "problem"), "bio||Account has no users"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
