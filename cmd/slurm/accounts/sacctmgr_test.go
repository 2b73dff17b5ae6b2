package accounts

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/clitest"
)

func TestParseArgumentsAndEntity(t *testing.T) {
	names, where, set := parseArguments([]string{"bob", "where", "Account=a", "set", "MaxJobs=1", "qos+=x,y", "Description=\"two words\""})
	if !reflect.DeepEqual(names, []string{"bob"}) || !reflect.DeepEqual(where, []api.Pair{{Name: "account", Value: "a"}}) ||
		!reflect.DeepEqual(set, []api.Pair{{Name: "maxjobs", Value: "1"}, {Name: "qos", Op: "+", Value: "x,y"}, {Name: "description", Value: "two words"}}) {
		t.Errorf("got %v, %v, %v", names, where, set)
	}
	for word, want := range map[string]string{"assoc": "association", "acc": "account", "users": "user", "QOS": "qos", "clusters": "cluster", "tres": "tre", "nothing": "", "runaway": "runawayjob"} {
		if got := parseEntity(word); got != want {
			t.Errorf("%s: got %q, want %q", word, got, want)
		}
	}
}

func TestPrintTable(t *testing.T) {
	table := []row{userRow(&api.UserRecord{User: accounting.User{Name: "root", DefaultAccount: "root", Admin: accounting.Administrator}})}
	for _, c := range []struct {
		format string
		o      tableOptions
		want   string
	}{
		{"", tableOptions{}, "      User   Def Acct     Admin \n---------- ---------- --------- \n      root       root Administ+ \n"},
		{"", tableOptions{parsable2: true}, "User|Def Acct|Admin\nroot|root|Administrator\n"},
		{"", tableOptions{parsable: true, noHeader: true}, "root|root|Administrator|\n"},
		{"admin%14,name%-6", tableOptions{}, "         Admin User   \n-------------- ------ \n Administrator root   \n"},
	} {
		columns := defaultColumns("user")
		if c.format != "" {
			var err error
			if columns, err = parseFormat(columns, c.format); err != nil {
				t.Fatal(err)
			}
		}
		if got := clitest.CaptureOutput(func(in *cli.Invocation) { printTable(in, columns, table, &c.o) }); got != c.want {
			t.Errorf("%q: got\n%s\nwant\n%s", c.format, got, c.want)
		}
	}
	if _, err := parseFormat(defaultColumns("user"), "user,nosuch"); err == nil || err.Error() != "Unknown field 'nosuch'" {
		t.Errorf("got %v", err)
	}
}

// The expected values are Slurm's output for numbers that are too long for their columns.
func TestFormatScientific(t *testing.T) {
	for _, c := range []struct {
		value float64
		width int
		want  string
	}{{12345.6789, 10, "1.2346e+04"}, {1234567890.123456, 10, "1.2346e+09"}} {
		if got := formatScientific(c.value, c.width); got != c.want {
			t.Errorf("%f in %d: got %s, want %s", c.value, c.width, got, c.want)
		}
	}
}

// Keywords and conditions of "sacctmgr show" select the rows that sacctmgr(1) describes.
func TestShowQuery_Filter(t *testing.T) {
	newList := func() *api.AccountingList {
		l := &api.AccountingList{Users: []api.UserRecord{{User: accounting.User{Name: "ann", DefaultWCKey: "8"}}}}
		for i, a := range []accounting.Association{
			{Account: "root"}, {Account: "lab", Parent: "root"}, {Account: "a", Parent: "lab"}, {Account: "a", User: "ann"},
			{Account: "a", User: "ann", Partition: "gpu"}, {Account: "lab", User: "ann"}, {Account: "chem", Parent: "root"},
		} {
			l.Associations = append(l.Associations, api.AssociationRecord{Association: a, DefaultAccount: "a", DefaultWCKey: fmt.Sprint(i + 1)})
		}
		for i, kind := range []accounting.EventKind{accounting.NodeDown, accounting.NodeDrained, accounting.NodeDrained} {
			l.Events = append(l.Events, api.NodeEvent{Event: accounting.Event{Kind: kind, Name: fmt.Sprint("n", i+1), Reason: fmt.Sprint(i + 1)}, Open: i == 1})
		}
		return l
	}
	for _, c := range []struct{ line, want string }{
		{"assoc", "1 2 3 4 5 6 7"},
		{"assoc accounts=lab", "2 6"},
		{"assoc accounts=lab withsubaccounts", "2 3 4 5 6"},
		{"assoc partitions=gpu woplimits", "5"},
		{"assoc partitions='' users=ann", "4 6"},
		{"assoc onlydefaults", "4 5"},
		{"event", "1 2 3"},
		{"event condflags=open", "2"},
		{"event states=drain", "2"},
		{"event states=drain start=now-1days", "2 3"},
		{"event nodes=n3 event=node", "3"},
		{"user withassoc", "4 5 6"},
		{"user withdeleted accounts=lab", "8"},
		{"user accounts=chem", ""},
		{"account woplimits", "error"},
	} {
		words := strings.Fields(c.line)
		names, where, _ := parseArguments(words[1:])
		entity := parseEntity(words[0])
		q := &showQuery{entity: entity, columns: defaultColumns(entity)}
		if err := q.parse(names, where, &tableOptions{}); err != nil {
			if c.want != "error" {
				t.Errorf("%s: %v", c.line, err)
			}
			continue
		}
		var got []string
		for _, r := range q.filter(newList(), nil) {
			got = append(got, r("defwckey")+r("reason"))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, want %q", c.line, got, c.want)
		}
		if got := q.request().OwnLimits; got != strings.Contains(c.line, "woplimits") {
			t.Errorf("%s: OwnLimits is %v", c.line, got)
		}
	}
}
