package journal

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"muster/api/pb"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/noded/attempt/lifecycle"
)

func noState() *State { return new(State) }

const thisBoot = "this boot"

func recordOf(id uint32) Record {
	return Record{Launch: &pb.Launch{Attempt: &pb.Attempt{Job: id}, BootId: thisBoot}}
}

// openLaunches opens the records in dir, and also returns what that has logged.
func openLaunches(t *testing.T, dir string) (*Launches, []Record, string) {
	t.Helper()
	var log strings.Builder
	l, records, err := OpenLaunches(dir, thisBoot, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	return l, records, log.String()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestLaunches_KeepLatestState(t *testing.T) {
	dir := t.TempDir()
	l, _, _ := openLaunches(t, dir)
	want := Record{Instance: "i", Index: 5, TrackerID: "job_1", ClockOffsetMS: -9, Launch: recordOf(1).Launch}
	must(t, l.Add(want, noState))
	must(t, l.Add(recordOf(2), noState))
	want.State = State{
		Deadlines: lifecycle.Deadlines{EndMS: 1, GraceEndMS: 2, KillMS: 3, WarningSent: true, Suspended: true},
		Hooks:     []HookState{{Name: "a", Data: []byte("x")}},
	}
	must(t, l.Update(want.Launch.Attempt, func() *State { return &want.State }))
	must(t, l.Remove(&pb.Attempt{Job: 2}))
	must(t, l.Update(&pb.Attempt{Job: 2}, noState))
	for range 2 { // the second time, the file has been compacted
		_, got, _ := openLaunches(t, dir)
		if diff := cmp.Diff([]Record{want}, got, protocmp.Transform(), cmp.AllowUnexported(lifecycle.Deadlines{})); diff != "" {
			t.Errorf("records (-want +got):\n%s", diff)
		}
	}
}

// entryOf returns the payload of an entry that adds a job.
func entryOf(t *testing.T, id uint32, boot string, v version.Cluster) []byte {
	launch, err := proto.Marshal(&pb.Launch{Attempt: &pb.Attempt{Job: id}, BootId: boot})
	must(t, err)
	return wire.Encode(nil, &launchEntry{Key: attemptKey{Job: id}, Record: &Record{Index: 1}, Launch: launch, Version: v})
}

func TestOpenLaunches_DropsOnlyWhatNoJobNeeds(t *testing.T) {
	const newer = version.Newest + 1
	current := appendFrame(nil, entryOf(t, 1, thisBoot, version.Newest))
	earlier := appendFrame(nil, entryOf(t, 1, "earlier boot", version.Newest))
	removal := appendFrame(nil, wire.Encode(nil, &launchEntry{Key: attemptKey{Job: 2}, Version: newer}))
	for name, tt := range map[string]struct {
		file []byte
		log  string
	}{
		"torn header":                     {slices.Concat(current, current[:3]), "damaged"},
		"torn record":                     {slices.Concat(current, current[:12]), "damaged"},
		"hole after a crash":              {slices.Concat(earlier, make([]byte, 4096), earlier), "damaged"},
		"newer record of an ended job":    {slices.Concat(current, appendFrame(nil, entryOf(t, 2, thisBoot, newer)), removal), ""},
		"newer record of an earlier boot": {appendFrame(nil, entryOf(t, 1, "earlier boot", newer)), ""},
	} {
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, "launches"), tt.file, 0o600))
		if _, records, log := openLaunches(t, dir); len(records) != 1 || !strings.Contains(log, tt.log) {
			t.Errorf("%s: %d records and the log %q", name, len(records), log)
		}
	}
}

func TestOpenLaunches_RefusesUnreadableRecordOfThisBoot(t *testing.T) {
	const unknownField = 15 << 3
	const newer = version.Newest + 1
	intact := appendFrame(nil, entryOf(t, 1, thisBoot, version.Newest))
	flipped := func(at int) []byte {
		b := bytes.Clone(intact)
		b[at] ^= 1
		return b
	}
	for _, tt := range []struct {
		file []byte
		want string
	}{
		{appendFrame(nil, []byte{0xff}), "malformed"},
		{appendFrame(nil, wire.Encode(nil, &launchEntry{Record: &Record{Index: 1}})), "names no attempt"},
		{appendFrame(nil, append(entryOf(t, 1, thisBoot, version.Newest), unknownField, 1)), "field 15"},
		{appendFrame(nil, append(entryOf(t, 1, thisBoot, newer), unknownField, 1)), newer.Check().Error()},
		{appendFrame(nil, entryOf(t, 1, thisBoot, newer)), newer.Check().Error()},
		{slices.Concat(flipped(frameHeaderSize), intact), "at byte 0 is damaged"},
		{slices.Concat(flipped(0), intact), "at byte 0 is damaged"},
		{slices.Concat(intact, flipped(frameHeaderSize)), "is damaged"},
	} {
		name := filepath.Join(t.TempDir(), "launches")
		must(t, os.WriteFile(name, tt.file, 0o600))
		_, _, err := OpenLaunches(filepath.Dir(name), thisBoot, slog.New(slog.DiscardHandler))
		if err == nil || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("got %v, want an error that names the file and says %q", err, tt.want)
		}
		if kept, _ := os.ReadFile(name); !bytes.Equal(kept, tt.file) {
			t.Error("the file was changed")
		}
	}
}

// A failed write may leave part of a record, which must not hide later records.
func TestLaunches_RecoversFromFailedWrite(t *testing.T) {
	dir := t.TempDir()
	l, _, _ := openLaunches(t, dir)
	l.file.Write([]byte{0, 0, 1})
	l.file.Close()
	if l.Add(recordOf(1), noState) == nil {
		t.Fatal("Add succeeded on a closed file")
	}
	must(t, l.Add(recordOf(2), noState))
	if _, records, _ := openLaunches(t, dir); len(records) != 1 || records[0].Launch.Attempt.Job != 2 {
		t.Errorf("got %v, want job 2", records)
	}
}

func TestStripLaunch_ClearsOnlyLargeFields(t *testing.T) {
	want := &pb.Launch{
		Signal: &pb.WarningSignal{Number: 10}, CheckpointSignal: &pb.WarningSignal{Number: 12}, ClockLagMs: 5, Settings: []byte("settings"),
		Resources: &pb.NodeResources{Cores: []uint32{3}}, Info: &pb.JobInfo{Account: "a"}, NodeList: &pb.NodeList{Version: 2},
	}
	l := proto.CloneOf(want)
	l.Script = &pb.BatchScript{ScriptData: []byte("script")}
	l.Nodes = []*pb.AllocatedNode{{Name: "n1"}}
	l.Info.Request = []byte("request")
	l.Info.Het = []*pb.HetComponent{{Job: 1}}
	l.Info.SpareNodes = "n2"
	l.NodeList.Hostlist = "n1"
	before := proto.CloneOf(l)
	if diff := cmp.Diff(want, StripLaunch(l), protocmp.Transform()); diff != "" {
		t.Errorf("stripped launch (-want +got):\n%s", diff)
	}
	if !proto.Equal(l, before) {
		t.Errorf("the original became %v", l)
	}
}
