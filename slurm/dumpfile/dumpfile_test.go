package dumpfile

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"muster/accounting"
	"muster/internal/textfile"
	"muster/internal/textfile/textfiletest"
)

// Parse accepts the output of Slurm 26.05, including quotes, colons in text and typed GRES.
func TestParse_SlurmDump(t *testing.T) {
	lines, err := Parse("# a comment\n\nQOS - 'high':Description='a: b':Flags='DenyOnLimit,NoReserve':GrpTRES=cpu=10,gres/gpu:a100=4:Priority=10\n" +
		"Cluster - 'conform':Fairshare=1:QOS='normal'\n\tuser - alice:Partition='debug':MaxTRESPerJob=gres/gpu=2:MaxJobs=3\n")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, l := range lines {
		s := l.Kind + " " + l.Name
		for _, o := range l.Options {
			s += ";" + o.Name + "=" + o.Value
		}
		got = append(got, s)
	}
	want := []string{"QOS high;Description=a: b;Flags=DenyOnLimit,NoReserve;GrpTRES=cpu=10,gres/gpu:a100=4;Priority=10",
		"Cluster conform;Fairshare=1;QOS=normal", "User alice;Partition=debug;MaxTRESPerJob=gres/gpu=2;MaxJobs=3"}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if lines[2].Number != 5 {
		t.Errorf("third record: got line number %d, want 5", lines[2].Number)
	}
}

func TestParse_Errors(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"\nFoo - 'x'", "line(2)"}, {"User - ''", "without a name"}, {"User - 'x':Zork", `"Zork": want OPTION=VALUE`},
		{"User - 'x':Description='open", "not closed"}, {"Account x", "want QOS"}, {"User - ‘x", "U+2018"}, {"User - x:Comment='a' # b", "a line of its own"}, {"User - '" + strings.Repeat("x", maxLine) + "'", "longer"},
	} {
		if _, err := Parse(c.text); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.40q: got %v, want an error with %q", c.text, err, c.want)
		}
	}
}

// The output matches that of sacctmgr 26.05.3 for the same registry, except that Slurm replaces an
// apostrophe with a backquote.
func TestLines_MatchSlurm(t *testing.T) {
	b, err := accounting.NewRegistry().With([]accounting.Change{
		{QOS: &accounting.QOS{Name: "high", Description: "high", Priority: 1000, Preempt: []string{"normal"}, GraceTime: 60, Limits: accounting.Limits{MaxWall: accounting.AtMost(1440)}}},
		{Account: &accounting.Account{Name: "lab", Description: "one's", Organization: "phys", Coordinators: []string{"alice"}}}, {Account: &accounting.Account{Name: "phys", Description: "physics", Organization: "sci"}},
		{Assoc: &accounting.Association{Account: "phys", Parent: "root", Shares: 1}},
		{Assoc: &accounting.Association{Account: "lab", Parent: "phys", Shares: 7, Limits: accounting.Limits{GrpJobs: accounting.AtMost(8), MaxTRES: accounting.TRESList{{Name: "cpu", Count: 2}, {Name: "mem", Count: 2048}}}}},
		{User: &accounting.User{Name: "alice", DefaultAccount: "phys"}}, {Assoc: &accounting.Association{Account: "phys", User: "alice", Shares: 1}},
		{Assoc: &accounting.Association{Account: "lab", User: "alice", Partition: "debug", Shares: accounting.SharesOfParent, QOS: []string{"+high"}, DefaultQOS: "high"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for _, l := range Lines(b, "conform") {
		got.WriteString(l.String() + "\n")
	}
	want := `QOS - 'high':Description='high':GraceTime=60:MaxWallDurationPerJob=1440:Preempt='normal':Priority=1000
QOS - 'normal':Description='Normal QOS default'
Cluster - 'conform':Fairshare=1:QOS='normal'
Parent - 'root'
User - 'root':DefaultAccount='root':AdminLevel='Administrator':Fairshare=1
Account - 'phys':Description='physics':Organization='sci':Fairshare=1
Parent - 'phys'
User - 'alice':DefaultAccount='phys':Coordinator='lab':Fairshare=1
Account - 'lab':Description='one''s':Organization='phys':Fairshare=7:GrpJobs=8:MaxTRESPerJob=cpu=2,mem=2G
Parent - 'lab'
User - 'alice':Partition='debug':DefaultAccount='phys':Coordinator='lab':DefaultQOS='high':Fairshare=2147483647:QOS='+high'
`
	if got.String() != want {
		t.Errorf("got\n%s\nwant\n%s", got.String(), want)
	}
}

func TestParse_AcceptsTypographicQuotes(t *testing.T) {
	for pasted, clean := range map[string]string{
		"User – ‘carol’:Fairshare=2":                      "User - 'carol':Fairshare=2",
		"Account - „lab“ : Description=‘it’s Ann's: – x’": "Account - lab:Description='it’s Ann''s: – x'",
		"User - carol:MaxJobs=–1:Comment=Ann’s":           "User - carol:MaxJobs=-1:Comment='Ann’s'",
	} {
		want, _ := Parse(clean)
		if got, err := Parse(pasted); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, %v", pasted, got, err)
		}
	}
}

func TestParse_DoesNotDependOnHowTheFileWasSaved(t *testing.T) {
	const clean = "Cluster - 'c'\n# teams\n\nAccount - lab : GrpTRES = gres/gpu:a100=4\nUser - 'ann' : Fairshare = 2\n"
	want, err := Parse(clean)
	if err != nil {
		t.Fatal(err)
	}
	textfiletest.Check(t, func(t *rapid.T) {
		text, err := textfile.Text([]byte(textfiletest.Saved(t, textfiletest.Pasted(t, clean))))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := Parse(string(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %v, %v", got, err)
		}
	})
}

func TestParse_KeepsWhatWasWritten(t *testing.T) {
	textfiletest.Check(t, func(t *rapid.T) {
		text := rapid.StringOf(rapid.RuneFrom([]rune("a :=-'\"‘’“”–\u00a0\u200b\r\n$"))).Draw(t, "text")
		got, err := Parse("Account - lab:Description=" + quote(text) + ":Fairshare=1")
		if err != nil || len(got[0].Options) != 2 || got[0].Options[0].Value != text {
			t.Fatalf("got %v, %v", got, err)
		}
	})
}

// FuzzParse checks that no input makes Parse panic.
func FuzzParse(f *testing.F) {
	f.Add("QOS - 'a':Flags='b':GrpTRES=gres/gpu:x=1\nUser - 'c'")
	f.Fuzz(func(t *testing.T, text string) { Parse(text) })
}
