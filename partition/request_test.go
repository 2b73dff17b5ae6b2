package partition

import (
	"slices"
	"testing"

	"muster/job"
)

func TestConstraint_Matches(t *testing.T) {
	has := [][]string{{"a"}, {"b"}, {"a", "b"}, {"b", "c"}, {"a", "c"}, {}}
	cases := []struct {
		text string
		want []bool // one result per entry of has
	}{
		{"", []bool{true, true, true, true, true, true}},
		{"a", []bool{true, false, true, false, true, false}},
		{"a&b", []bool{false, false, true, false, false, false}},
		{"a,b", []bool{false, false, true, false, false, false}},
		{"a|b", []bool{true, true, true, true, true, false}},
		{"a|b&c", []bool{false, false, false, true, true, false}},
		{"a&c|b", []bool{false, true, true, true, true, false}},
		{"c&(a|b)", []bool{false, false, false, true, true, false}},
		{"a&", []bool{true, false, true, false, true, false}},
	}
	for _, c := range cases {
		f, err := ParseConstraint(c.text)
		if err != nil {
			t.Errorf("%q: %v", c.text, err)
			continue
		}
		for i, h := range has {
			if got := f.Any[0].Matches(h); got != c.want[i] {
				t.Errorf("%q on %v is %v", c.text, h, got)
			}
		}
	}
}

func TestParseConstraint(t *testing.T) {
	f, err := ParseConstraint("[(r1|r2)*1&r3*2]")
	if err != nil || len(f.Counts) != 2 || f.Counts[0].Count != 1 || f.Counts[1].Count != 2 || f.IsPerNode() {
		t.Errorf("counts: %+v, %v", f, err)
	}
	if f, err = ParseConstraint("[r1|r2|r3]"); err != nil || len(f.Any) != 3 {
		t.Errorf("alternatives: %+v, %v", f, err)
	}
	if f, err = ParseConstraint("b&[a*2&c*1]"); err != nil || len(f.Counts) != 2 || !slices.Equal(f.Names(), []string{"b", "a", "c"}) {
		t.Errorf("counts and a feature of all: %+v, %v", f, err)
	}
	if f, err = ParseConstraint("[a|b]&c"); err != nil || len(f.Any) != 2 || !f.Any[1].Matches([]string{"b", "c"}) || f.Any[1].Matches([]string{"b"}) {
		t.Errorf("alternatives and a feature of all: %+v, %v", f, err)
	}
	for _, bad := range []string{"&a", "a*2&b", "a*1&b*1", "[a*1&b]", "a|[b*1&c*1]", "[a|b]&[a|b]", "a||b", "(a", "a)", "[a", "a]", "[a&b]", "[a]b", "a*", "a*0", "a*x", "(a*2)", "a*2|b", "[[a]]", "a b"} {
		if f, err := ParseConstraint(bad); err == nil {
			t.Errorf("ParseConstraint(%q) = %+v, want an error", bad, f)
		}
	}
}

func FuzzParseConstraint(f *testing.F) {
	for _, s := range []string{"a&b|c", "[a|b]", "[(a|b)*1&c*2]", "((((((((((a", "a*9999999999"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if x, err := ParseConstraint(s); err == nil && len(x.Any) == 0 {
			t.Errorf("%q gives no alternative", s)
		}
	})
}

func TestParseLicenses(t *testing.T) {
	cases := []struct {
		text string
		want []job.License
		any  bool
	}{
		{"", nil, false},
		{"foo", []job.License{{Name: "foo", Count: 1}}, false},
		{"foo:2,bar", []job.License{{Name: "foo", Count: 2}, {Name: "bar", Count: 1}}, false},
		{"foo:0,", []job.License{{Name: "foo"}}, false},
		{"foo:2,foo:3", []job.License{{Name: "foo", Count: 5}}, false},
		{"foo:2|bar:1", []job.License{{Name: "foo", Count: 2}, {Name: "bar", Count: 1}}, true},
	}
	for _, c := range cases {
		l, err := ParseLicenses(c.text)
		if err != nil || !slices.Equal(l.List, c.want) || l.Any != c.any {
			t.Errorf("%q: %+v, %v", c.text, l, err)
		}
	}
	for _, bad := range []string{"foo,bar|foo", ",", "foo:", "foo:x", "foo:-1", "foo:99999999999", "foo:4294967295,foo:1"} {
		if l, err := ParseLicenses(bad); err == nil {
			t.Errorf("ParseLicenses(%q) = %+v, want an error", bad, l)
		}
	}
	total := func(name string) uint32 { return map[string]uint32{"foo": 4, "bar": 2}[name] }
	for text, ok := range map[string]bool{"foo:4,bar:2": true, "foo:5": false, "nosuch": false, "foo,nosuch": false, "foo:4|bar": true, "foo:5|bar": false, "foo|nosuch": false} {
		l, _ := ParseLicenses(text)
		if err := l.Validate(text, total); (err == nil) != ok {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestCheckJob(t *testing.T) {
	nodes := []job.NodeID{1, 2, 3, 4}
	user := Requester{UID: 1000, Account: "phys", QOS: "normal", Groups: []string{"users"}}
	cases := []struct {
		name      string
		p         Partition
		r         job.Request
		requester Requester
		want      job.Reason
	}{
		{"open", Partition{Nodes: nodes}, job.Request{}, user, job.ReasonNone},
		{"root only", Partition{Nodes: nodes, RootOnly: true}, job.Request{}, user, job.ReasonPartitionConfig},
		{"root only, root", Partition{Nodes: nodes, RootOnly: true}, job.Request{}, Requester{}, job.ReasonNone},
		{"no root", Partition{Nodes: nodes, DisableRoot: true}, job.Request{}, Requester{}, job.ReasonPartitionConfig},
		{"account in the list", Partition{Nodes: nodes, AllowAccounts: []string{"phys"}}, job.Request{}, user, job.ReasonNone},
		{"account not in the list", Partition{Nodes: nodes, AllowAccounts: []string{"bio"}}, job.Request{}, user, job.ReasonAccountNotAllowed},
		{"all accounts", Partition{Nodes: nodes, AllowAccounts: []string{"ALL"}}, job.Request{}, user, job.ReasonNone},
		{"account denied", Partition{Nodes: nodes, DenyAccounts: []string{"phys"}}, job.Request{}, user, job.ReasonAccountNotAllowed},
		{"QOS not in the list", Partition{Nodes: nodes, AllowQOS: []string{"high"}}, job.Request{}, user, job.ReasonQOSNotAllowed},
		{"no groups known", Partition{Nodes: nodes, AllowGroups: []string{"staff"}}, job.Request{}, Requester{UID: 1000}, job.ReasonSystemFailure},
		{"group in the list", Partition{Nodes: nodes, AllowGroups: []string{"staff", "users"}}, job.Request{}, user, job.ReasonNone},
		{"groups, root", Partition{Nodes: nodes, AllowGroups: []string{"staff"}}, job.Request{}, Requester{}, job.ReasonNone},
		{"group not in the list", Partition{Nodes: nodes, AllowGroups: []string{"staff"}}, job.Request{}, user, job.ReasonPartitionConfig},
		{"reservation needed", Partition{Nodes: nodes, ReqResv: true}, job.Request{}, user, job.ReasonReservation},
		{"too many nodes", Partition{Nodes: nodes}, job.Request{Size: job.Size{MinNodes: 5}}, user, job.ReasonPartitionNodeLimit},
		{"too few nodes", Partition{Nodes: nodes, MinNodes: 3}, job.Request{Size: job.Size{MinNodes: 1, MaxNodes: 2}}, user, job.ReasonPartitionNodeLimit},
		{"too long", Partition{Nodes: nodes, MaxTime: 5}, job.Request{Timing: job.Timing{Limit: 10}}, user, job.ReasonPartitionTimeLimit},
		{"short enough with --time-min", Partition{Nodes: nodes, MaxTime: 5}, job.Request{Timing: job.Timing{Limit: 10, MinLimit: 5}}, user, job.ReasonNone},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			got, detail := c.p.CheckJob(&c.r, &c.requester)
			if got != c.want || (got == job.ReasonNone) != (detail == "") {
				t.Errorf("got %v (%s), want %v", got, detail, c.want)
			}
		})
	}
}

func TestReservation_Permits(t *testing.T) {
	cases := []struct {
		r    Reservation
		want bool // for user alice, group lab, account phys, QOS normal
	}{
		{Reservation{}, false},
		{Reservation{Users: []string{"alice"}}, true},
		{Reservation{Users: []string{"bob"}}, false},
		{Reservation{Users: []string{"-bob"}}, true},
		{Reservation{Users: []string{"-alice"}}, false},
		{Reservation{Accounts: []string{"phys"}}, true},
		{Reservation{Users: []string{"alice"}, Accounts: []string{"bio"}}, false},
		{Reservation{Groups: []string{"wheel", "lab"}}, true},
		{Reservation{Groups: []string{"wheel"}}, false},
		{Reservation{Groups: []string{"-lab"}}, false},
		{Reservation{QOS: []string{"normal"}}, true},
		{Reservation{Users: []string{"alice"}, QOS: []string{"high"}}, false},
	}
	requester := Requester{User: "alice", Account: "phys", QOS: "normal", Groups: []string{"alice", "lab"}}
	for _, c := range cases {
		if got := c.r.Permits(&requester); got != c.want {
			t.Errorf("users %v groups %v accounts %v QOS %v: %v", c.r.Users, c.r.Groups, c.r.Accounts, c.r.QOS, got)
		}
	}
}

func TestReservation_ExcludedGroupFailsClosed(t *testing.T) {
	r := Reservation{Groups: []string{"-students"}}
	if r.Permits(&Requester{UID: 1000, User: "alice"}) {
		t.Error("a user whose groups are unknown was admitted")
	}
}
