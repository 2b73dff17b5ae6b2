package accounts

import (
	"reflect"
	"strings"
	"testing"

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
	table := &api.Table{Fields: []string{"user", "adminlevel", "defaccount"}, Rows: []api.TableRow{{Values: []string{"root", "Administrator", "root"}}}}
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
		value string
		width int
		want  string
	}{{"12345.678900", 10, "1.2346e+04"}, {"1234567890.123456", 10, "1.2346e+09"}} {
		if got := formatScientific(c.value, c.width); got != c.want {
			t.Errorf("%s in %d: got %s, want %s", c.value, c.width, got, c.want)
		}
	}
}

// Keywords and conditions of "sacctmgr show" select the rows that sacctmgr(1) describes.
func TestShowQuery_Filter(t *testing.T) {
	rows := func(fields string, list ...string) *api.Table {
		t := &api.Table{Fields: strings.Fields(fields)}
		for _, r := range list {
			t.Rows = append(t.Rows, api.TableRow{Values: strings.Split(r, "|")})
		}
		return t
	}
	tree := []string{"root|||||1", "lab|||root||2", "a|||lab||3", "a|ann||a|a|4", "a|ann|gpu|a|a|5", "lab|ann||lab|a|6", "chem|||root||7"}
	events := []string{"n1|5|DOWN|Node|1", "n2||DRAIN|Node|2", "n3|7|DRAIN|Node|3"}
	for _, c := range []struct{ line, table, want string }{
		{"assoc", "assoc", "1 2 3 4 5 6 7"},
		{"assoc accounts=lab", "assoc", "2 6"},
		{"assoc accounts=lab withsubaccounts", "assoc", "2 3 4 5 6"},
		{"assoc partitions=gpu woplimits", "ownassoc", "5"},
		{"assoc partitions='' users=ann", "assoc", "4 6"},
		{"assoc onlydefaults", "assoc", "4 5"},
		{"event", "event", "1 2 3"},
		{"event condflags=open", "event", "2"},
		{"event states=drain", "event", "2"},
		{"event states=drain start=now-1days", "event", "2 3"},
		{"event nodes=n3 event=node", "event", "3"},
		{"user withdeleted", "user", "4 5 6"},
		{"account woplimits", "", ""},
	} {
		words := strings.Fields(c.line)
		names, where, _ := parseArguments(words[1:])
		entity := parseEntity(words[0])
		q := &showQuery{entity: entity, columns: defaultColumns(entity)}
		if err := q.parse(names, where, &tableOptions{}); err != nil {
			if c.want != "" {
				t.Errorf("%s: %v", c.line, err)
			}
			continue
		}
		table := rows("nodename timeend state event n", events...)
		if entity != "event" {
			table = rows("account user partition parentname defaccount n", tree...)
		}
		q.filter(table)
		var got []string
		for _, r := range table.Rows {
			got = append(got, r.Values[len(r.Values)-1])
		}
		if q.tableName() != c.table || strings.Join(got, " ") != c.want {
			t.Errorf("%s: %q of %s, want %q of %s", c.line, got, q.tableName(), c.want, c.table)
		}
	}
}
