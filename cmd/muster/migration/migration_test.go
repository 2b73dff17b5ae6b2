package migration

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"muster/api"
	"muster/job"
)

func TestSplitRows_KeepsAnyText(t *testing.T) {
	columns := []column{{name: "ID", width: 4}, {name: "Name", text: true, width: 12}}
	var out strings.Builder
	var want []Row
	for _, name := range []string{"a|b", " x \n y  ", "\xff\n"} {
		padding := strings.Repeat(" ", 12-len(name))
		fmt.Fprintf(&out, "7    %s%s %[2]s%[1]s \n", name, padding)
		want = append(want, Row{"id": "7", "name": name})
	}
	rows, narrow, err := splitRows(out.String(), columns)
	if diff := cmp.Diff(want, rows); diff != "" || err != nil || len(narrow) > 0 {
		t.Errorf("%v, %v\n%s", narrow, err, diff)
	}
	if _, narrow, _ := splitRows("123+ \n", columns[:1]); !narrow[0] {
		t.Error("a truncated value was accepted")
	}
	if _, _, err := splitRows("12345 \n", columns[:1]); err == nil {
		t.Error("a row of another width was accepted")
	}
}

func TestRedact(t *testing.T) {
	text := "StoragePass=secret\n#storagepass = \"secret too\"\nProfileInfluxDBPass=secret Other=1\nJobCompLoc=https://me:secret@host/x\n" +
		"optional x.so --api-key=secret db.password='a secret'\nPriorityWeightTRES=license/abaqus_token=2,license/compass=3\n"
	if got := string(redact([]byte(text))); strings.Contains(got, "secret") || !strings.Contains(got, "Other=1") || !strings.Contains(got, "token=2,license/compass=3") {
		t.Error(got)
	}
}

func TestFindSlurm_SkipsMustersCommands(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	muster, slurm := t.TempDir(), t.TempDir()
	for _, name := range []string{"sacct", "sacctmgr", "scontrol", "sshare"} {
		for dir, target := range map[string]string{muster: self, slurm: "/bin/sh"} {
			if err := os.Symlink(target, filepath.Join(dir, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	if s, err := findSlurm([]string{muster, slurm}); err != nil || s.dir != slurm {
		t.Errorf("got %+v, %v", s, err)
	}
	if _, err := findSlurm([]string{muster}); err == nil {
		t.Error("Go programs were taken for Slurm's")
	}
}

func TestOpenArchive_RefusesDamage(t *testing.T) {
	var whole bytes.Buffer
	w := NewWriter(&whole)
	if err := w.Add(configPrefix+"slurm.conf", strings.NewReader("some settings")); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(Manifest{}); err != nil {
		t.Fatal(err)
	}
	for name, data := range map[string][]byte{
		"whole": whole.Bytes(), "cut": whole.Bytes()[:whole.Len()-1], "empty": nil, "changed": bytes.Replace(whole.Bytes(), []byte("some"), []byte("same"), 1),
	} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		a, err := openArchive(path, io.Discard)
		if (err == nil) != (name == "whole") {
			t.Errorf("%s: %v", name, err)
		}
		if err == nil {
			a.Close()
		}
	}
}

func TestOpenArchive_RefusesEditsThatLoseRecords(t *testing.T) {
	tree := func(rows ...Row) func(*Writer) error {
		return func(w *Writer) error { return w.AddTable("associations", append(rows, Row{"account": "root"})) }
	}
	for want, edit := range map[string]func(*Writer) error{
		"tables/qos is missing":      func(w *Writer) error { w.names = append(w.names, "tables/qos"); return nil },
		"history/1: missing columns": func(w *Writer) error { return w.Add(HistoryPrefix+"1", strings.NewReader("JobID|User\n")) },
		"account a is not below":     tree(Row{"account": "a", "parentname": "gone"}),
		"account b is not below":     tree(Row{"account": "b", "parentname": "b"}),
		"account c is not below":     tree(Row{"account": "c", "user": "alice"}),
		`account "d" appears twice`:  tree(Row{"account": "d", "parentname": "root"}, Row{"account": "d", "parentname": "d"}),
	} {
		f, err := os.Create(filepath.Join(t.TempDir(), "slurm.zip"))
		if err != nil {
			t.Fatal(err)
		}
		w := NewWriter(f)
		if err := errors.Join(edit(w), w.Close(Manifest{}), f.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := openArchive(f.Name(), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestDump_ListsMaxTRESRunMins(t *testing.T) {
	a := &archive{tables: map[string][]Row{"associations": {{"account": "root", "maxtresrunmins": "cpu=10"}}}}
	if _, omitted := a.dump("associations"); len(omitted) != 1 || !strings.Contains(omitted[0], "MaxTRESRunMins=cpu=10") {
		t.Errorf("omitted %q", omitted)
	}
}

func TestReservationDifferences(t *testing.T) {
	now := time.Unix(1000, 0)
	have := &api.ReservationRecord{
		Start: job.NewTime(time.Unix(2000, 0)), End: job.NewTime(time.Unix(3000, 0)),
		Flags: []string{"SPEC_NODES", "MAGNETIC", "PURGE_COMP"}, PurgeSeconds: 600, MaxStartDelay: 300, Partition: "main",
	}
	for _, c := range []struct{ column, value, want string }{
		{"flags", "PURGE_COMP=00:10:00,MAGNETIC", ""},
		{"flags", "PURGE_COMP=00:10:00", "Flags"},
		{"flags", "MAGNETIC,PURGE_COMP=00:20:00", "Flags"},
		{"maxstartdelay", "", "MaxStartDelay"},
		{"features", "ib", "Features"},
		{"partitionname", "debug", "PartitionName"},
	} {
		r := Row{"starttime": "2000", "endtime": "3000", "flags": "MAGNETIC,SPEC_NODES,PURGE_COMP=00:10:00", "maxstartdelay": "00:05:00"}
		r[c.column] = c.value
		p, err := planReservation(r, now, now)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(p.differences(have, now), ","); got != c.want {
			t.Errorf("%s=%s: differs in %q, want %q", c.column, c.value, got, c.want)
		}
	}
}

func TestIsRankAmong(t *testing.T) {
	for _, tt := range []struct {
		factor float64
		users  int
		want   bool
	}{{0.166667, 6, true}, {0.166667, 4, false}, {1, 4, true}, {0.000033, 30_001, true}} {
		if got := isRankAmong(tt.factor, tt.users); got != tt.want {
			t.Errorf("isRankAmong(%v, %d) = %v, want %v", tt.factor, tt.users, got, tt.want)
		}
	}
}
