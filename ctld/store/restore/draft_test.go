package restore

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/encoding/protowire"

	"muster/api"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/state"
)

const (
	draftBackup    = "../../../test/testdata/released/draft/backup"
	releasedBackup = "../../../test/testdata/released/version-1/cluster/backup"
)

// readRecords returns the state and the history records in a backup.
func readRecords(t *testing.T, path string) (snapshot []byte, history [][]byte) {
	t.Helper()
	file, err := os.ReadFile(path)
	if err == nil {
		err = Read(t.Context(), bytes.NewReader(file), func(p *api.BackupPart) error {
			if p.Kind == api.BackupState {
				snapshot = append(snapshot, p.Data...)
			}
			for _, record := range p.List {
				history = append(history, record.Data)
			}
			return nil
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return snapshot, history
}

// convertState returns the converted state, and its snapshot file.
func convertState(t *testing.T, snapshot []byte) (*state.Snapshot, []byte) {
	t.Helper()
	m := state.New()
	var out bytes.Buffer
	if err := errors.Join(m.RestoreConverted(bytes.NewReader(snapshot), new(draftConverter)), m.Snapshot().WriteSnapshot(&out)); err != nil {
		t.Fatal(err)
	}
	return m.Snapshot(), out.Bytes()
}

func TestConversion_LeavesAReleaseAsItIs(t *testing.T) {
	snapshot, history := readRecords(t, releasedBackup)
	if _, converted := convertState(t, snapshot); !bytes.Equal(converted, snapshot) {
		t.Error("the state has changed")
	}
	for i, encoded := range history {
		if record, err := decodeHistory(1, encoded); err != nil || !bytes.Equal(wire.Encode(nil, &record), encoded) {
			t.Errorf("history record %d has changed (%v)", i+1, err)
		}
	}
}

func TestConversion_GivesTheStateOfARelease(t *testing.T) {
	snapshot, _ := readRecords(t, draftBackup)
	snap, converted := convertState(t, snapshot)
	if err := state.VerifySnapshot(bytes.NewReader(converted)); err != nil {
		t.Error(err)
	}
	if _, again := convertState(t, converted); !bytes.Equal(again, converted) {
		t.Error("a second conversion changes the state")
	}
	tables := snap.Cluster().NodeTables()
	for n := range snap.Nodes() {
		after, err := state.ReconfigureNode(n, tables[n.Name], snap.Cluster())
		if diff := cmp.Diff(wire.Encode(nil, n), wire.Encode(nil, &after)); err != nil || diff != "" {
			t.Errorf("the same configuration changes node %s (%v):\n%s", n.Name, err, diff)
		}
	}
	if trust := snap.Trust(); trust.Host("compute", "x1") == nil || len(trust.Sessions) != 1 {
		t.Errorf("the joined host or the sign-in link is lost: %+v", trust)
	}
	var refused []string
	for _, r := range snap.Trust().Revocations {
		if r.RefusesSecret {
			refused = append(refused, r.Name)
		}
	}
	if want := []string{"stolen", "x3"}; !slices.Equal(refused, want) {
		t.Errorf("secrets do not readmit %q, want %q", refused, want)
	}
}

func appendBytes(message []byte, number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(slices.Clip(message), number, protowire.BytesType), value)
}

func TestConversion_KeepsTheErrorsOfAFinding(t *testing.T) {
	finding := wire.Encode(nil, &job.Finding{Line: "main", Excerpt: []string{"progress", "error: main"}})
	converted, err := convertFinding(appendBytes(appendBytes(finding, findingBefore, []byte("first")), findingAfter, []byte("last")))
	var got job.Finding
	if err := errors.Join(err, wire.DecodeStrict(converted, &got)); err != nil {
		t.Fatal(err)
	}
	want := job.Finding{Line: "main", Errors: 3, Context: []string{"first"}, Excerpt: []string{"progress", "error: main", "last"}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestConversion_RefusesOtherUnknownFields(t *testing.T) {
	draftFinding := appendBytes(nil, findingAfter, []byte("last"))
	historyOf := func(finding []byte) []byte {
		for _, number := range []protowire.Number{8, 2, 15, 8, recordJob} {
			finding = appendBytes(nil, number, finding)
		}
		return finding
	}
	_, inFinding := decodeHistory(1, historyOf(appendBytes(draftFinding, 99, nil)))
	_, inLaterVersion := decodeHistory(2, historyOf(draftFinding))
	dynamic := appendBytes(appendBytes(nil, 4, []byte("Weight=2")), 99, nil)
	_, inNode := new(draftConverter).Node(appendBytes(nil, nodeDynamic, dynamic))
	for name, err := range map[string]error{"finding": inFinding, "later version": inLaterVersion, "node": inNode} {
		if _, ok := errors.AsType[*wire.UnknownFieldError](err); !ok {
			t.Errorf("%s: got %v, want an unknown field", name, err)
		}
	}
}

func TestConversion_PutsAnUnregisteredHostInItsPartitions(t *testing.T) {
	c := new(draftConverter)
	if _, err := c.Node(wire.Encode(nil, &partition.Node{ID: 7, Name: "x1", Dynamic: &partition.DynamicNode{TokenID: 1}})); err != nil {
		t.Fatal(err)
	}
	for list, want := range map[string][]job.NodeID{"ALL": {1, 7}, "n1": {1}} {
		record, err := c.Partition(wire.Encode(nil, &partition.Partition{NodeList: list, Nodes: []job.NodeID{1}}))
		var p partition.Partition
		if err := errors.Join(err, wire.DecodeStrict(record, &p)); err != nil || !slices.Equal(p.Nodes, want) {
			t.Errorf("nodes = %s: got %v (%v), want %v", list, p.Nodes, err, want)
		}
	}
}
