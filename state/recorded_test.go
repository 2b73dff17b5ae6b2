package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"muster/internal/released"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/test/framework/entrylog"
)

// recordings matches the recorded logs of all cluster versions.
const recordings = "../test/testdata/recorded/version-*.gob.zst"

// currentRecording is the file of the newest cluster version.
var currentRecording = fmt.Sprintf("../test/testdata/recorded/version-%d.gob.zst", version.Newest)

// maxLogsPerSource is about how many logs are kept of a test that has more.
const maxLogsPerSource = 1500

// recording holds the logs of one test, and the digest of their replay.
type recording struct {
	Test   string
	Logs   []entrylog.Log
	Digest [sha256.Size]byte
}

// recordLogs writes the logs that make record-logs has collected.
func recordLogs(dir string) error {
	if err := released.CheckOpen("..", version.Newest); err != nil {
		return err
	}
	logs, err := entrylog.Read(dir)
	if err != nil {
		return err
	}
	var list []recording
	for _, test := range slices.Sorted(maps.Keys(logs)) {
		random := rand.New(rand.NewChaCha8(sha256.Sum256([]byte(test))))
		originals := logs[test]
		rec := recording{Test: test}
		for range variationsPerSource + min(len(originals), maxLogsPerSource/4) {
			varied, err := vary(random, originals[random.IntN(len(originals))])
			if err != nil {
				return fmt.Errorf("%s: %w", test, err)
			}
			rec.Logs = append(rec.Logs, varied)
		}
		for _, entries := range originals {
			if random.IntN(len(originals)) < maxLogsPerSource {
				rec.Logs = append(rec.Logs, entries)
			}
		}
		if rec.Digest, _, err = replay(rec.Logs); err != nil {
			return fmt.Errorf("%s: %w", test, err)
		}
		list = append(list, rec)
	}
	var file bytes.Buffer
	w, err := zstd.NewWriter(&file, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		return err
	}
	if err := errors.Join(gob.NewEncoder(w).Encode(list), w.Close()); err != nil {
		return err
	}
	return os.WriteFile(currentRecording, file.Bytes(), 0o644)
}

func readRecordings(t *testing.T, path string) (list []recording) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow")
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	r, err := zstd.NewReader(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if err := gob.NewDecoder(r).Decode(&list); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return list
}

// replay applies each log to a new machine, and returns the final state of the last. The digest covers what replicas
// must agree on after every entry. That includes the results, which are stored if a request has an ID.
func replay(logs []entrylog.Log) (digest [sha256.Size]byte, last *Snapshot, err error) {
	sum := sha256.New()
	for _, entries := range logs {
		m := New()
		for i, data := range entries {
			e, err := DecodeEntry(data)
			if err != nil {
				return digest, nil, fmt.Errorf("entry %d: %w", i+1, err)
			}
			results, err := m.Apply(uint64(i+1), e)
			if err != nil {
				return digest, nil, err
			}
			for _, res := range results {
				sum.Write(wire.Encode(nil, &resultRow{result: res}))
			}
			fmt.Fprintf(sum, "%x %d\n", m.Snapshot().Hash(), m.Snapshot().LastCursor())
			writeInUse(sum, m.Snapshot())
		}
		last = m.Snapshot()
	}
	return [sha256.Size]byte(sum.Sum(nil)), last, nil
}

// writeInUse writes the counts that limits are checked against. They are derived, so the hash shows a change in them
// only if a log happens to reach a limit.
func writeInUse(w io.Writer, s *Snapshot) {
	btreeOf(s.inUse).Scan(func(row *inUseRow) bool {
		if u := &row.use; !u.IsEmpty() {
			fmt.Fprintln(w, u.Jobs, u.Submitted, u.Accruing, u.CPUs, u.MemoryMB, u.Nodes, u.Billing)
			for _, other := range u.Others {
				fmt.Fprintln(w, other.Name, other.Count)
			}
		}
		return true
	})
}

func TestRecordedLogsGiveTheirHash(t *testing.T) {
	if dir := os.Getenv(entrylog.DirEnv); dir != "" {
		if err := recordLogs(dir); err != nil {
			t.Fatal(err)
		}
	}
	paths, err := filepath.Glob(recordings)
	if err != nil || len(paths) == 0 {
		t.Fatalf("no recorded logs at %s: %v", recordings, err)
	}
	for _, path := range paths {
		for _, rec := range readRecordings(t, path) {
			digest, last, err := replay(rec.Logs)
			if err != nil {
				t.Fatalf("%s, the logs of %s: %v", path, rec.Test, err)
			}
			if digest != rec.Digest {
				t.Errorf("%s: the logs of %s now have another effect. Gate the change on a new cluster version or, if this one is unreleased, run make record-logs", path, rec.Test)
			}
			if again := mustRestore(t, encodeSnapshot(t, last)); again.Snapshot().Hash() != last.Hash() {
				t.Errorf("%s, the logs of %s: the hash changed after a restore", path, rec.Test)
			}
		}
	}
}

func TestRecordedLogs_HaveEveryCommand(t *testing.T) {
	recorded := map[Kind]bool{}
	for _, rec := range readRecordings(t, currentRecording) {
		for _, data := range slices.Concat(rec.Logs...) {
			e, err := DecodeEntry(data)
			if err != nil {
				t.Fatal(err)
			}
			for _, c := range e.Commands {
				recorded[c.Kind] = true
			}
		}
	}
	for kind := range Kind(len(commandConstructors)) {
		if c := newCommand(kind); c != nil && !recorded[kind] {
			t.Errorf("no recorded log has a %T: test it with a harness, and run make record-logs", c)
		}
	}
}

const replayVariable = "MUSTER_REPLAY"

// The recorded logs yield the same hashes and snapshot files regardless of GOMAXPROCS, time zone,
// time zone database, locale and garbage collector settings.
func TestDeterminism_Environment(t *testing.T) {
	list := readRecordings(t, currentRecording)
	if os.Getenv(replayVariable) != "" {
		for _, rec := range list {
			if rec.Test != "TestRandomCommands" && rec.Test != "TestRestore_RoundTrip" { // these mix most commands
				continue
			}
			digest, last, err := replay(rec.Logs)
			if err != nil {
				t.Fatal(err)
			}
			r := mustRestore(t, encodeSnapshot(t, last)).Snapshot()
			fmt.Printf("hash %x snapshot %x\n", digest, (&hasher{}).hashEncoded(0, 0, encodeSnapshot(t, r)))
		}
		return
	}
	var want string
	for _, env := range [][]string{
		{"GOMAXPROCS=1", "TZ=UTC", "LC_ALL=C"},
		{"GOMAXPROCS=8", "TZ=Asia/Kathmandu", "LC_ALL=tr_TR.UTF-8", "GOGC=1"},
		{"GOMAXPROCS=2", "TZ=America/New_York", "LANG=de_DE", "ZONEINFO=/dev/null", "GOGC=off"},
		{"GOMAXPROCS=3", "TZ=:/nowhere", "LC_ALL=zz", "GODEBUG=randautoseed=0"},
	} {
		got := replayInSubprocess(t, os.Args[0], env...)
		if want == "" {
			want = got
		}
		if got != want {
			t.Errorf("with %v:\n%s\nbefore:\n%s", env, got, want)
		}
	}
}

// replayInSubprocess runs a test binary of this package to replay the recorded logs, and returns
// the hashes that it prints.
func replayInSubprocess(t *testing.T, program string, env ...string) string {
	t.Helper()
	cmd := exec.Command(program, "-test.run=^TestDeterminism_Environment$")
	cmd.Env = append(append(os.Environ(), replayVariable+"=1"), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", env, err, out)
	}
	var got strings.Builder
	for line := range strings.Lines(string(out)) {
		if strings.HasPrefix(line, "hash ") {
			got.WriteString(line)
		}
	}
	if got.Len() == 0 {
		t.Fatalf("%v: no hash in\n%s", env, out)
	}
	return got.String()
}
