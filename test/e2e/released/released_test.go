package released

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"muster/accounting/ledger"
	"muster/ctld/store"
	"muster/ctld/store/restore"
	"muster/internal/released"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/attempt/journal"
	"muster/state"
)

// root is the checkout.
const root = "../../.."

// The files in the directory of a release.
const (
	controllerArchive = "controller.tar.gz"
	nodeArchive       = "node.tar.gz"
	backupFile        = "backup"
	contentsFile      = "contents.txt" // what the release itself read from the others
)

var quiet = slog.New(slog.DiscardHandler)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func tar(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command("tar", args...).CombinedOutput(); err != nil {
		t.Fatalf("tar %q: %v\n%s", args, err, out)
	}
}

func extract(t *testing.T, archive string) string {
	t.Helper()
	dir := t.TempDir()
	tar(t, "-xzf", archive, "--no-same-owner", "-C", dir)
	return dir
}

// loneStream is the Raft transport of a controller without peers.
type loneStream struct{ net.Listener }

func (loneStream) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	return nil, errors.New("there are no peers")
}

// openStore starts the only controller of a cluster, and returns once it has applied its log.
func openStore(t *testing.T, dir string) (*store.Store, error) {
	cluster, name, err := store.Owner(dir)
	must(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	leads := make(chan struct{}, 1)
	s, err := store.Open(store.Config{Cluster: cluster, Name: name, Dir: dir, Stream: loneStream{listener}, Log: quiet,
		Lead: func(ctx context.Context, _ uint64) {
			select {
			case leads <- struct{}{}:
			default:
			}
			<-ctx.Done()
		}})
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { s.Close() })
	for {
		select {
		case <-leads:
			return s, nil
		case <-s.Failed():
			return nil, s.Err()
		case <-time.After(10 * time.Millisecond):
			s.ConfirmTime() // the files are as old as their release
		}
	}
}

// digest identifies a record by all of its fields.
func digest(m wire.Message) string { return fmt.Sprintf("%.6x", sha256.Sum256(wire.Encode(nil, m))) }

// listJobs describes the jobs of a state and their scripts.
func listJobs(t *testing.T, s *store.Store, describe func(*job.Job) string) (lines []string) {
	for j := range s.Snapshot().Jobs() {
		line := fmt.Sprintf("job %d %s %s", j.ID, j.Request.Name, describe(j))
		if j.State == job.Pending {
			script, err := s.LocalBlob(j.Request.Batch.Script)
			must(t, err)
			line += fmt.Sprintf(", script of %d bytes", len(script))
		}
		lines = append(lines, line)
	}
	return lines
}

// listHistory describes the history records in a data directory.
func listHistory(t *testing.T, dir string) []string {
	l, err := ledger.Open(filepath.Join(dir, "ledger"))
	must(t, err)
	defer l.Close()
	sum := sha256.New()
	must(t, l.ReadEncoded(t.Context(), 1, l.Last(), func(_ uint64, records [][]byte) error {
		for _, encoded := range records {
			record, err := ledger.Decode(encoded)
			if err != nil {
				return err
			}
			sum.Write(wire.Encode(nil, &record))
		}
		return nil
	}))
	return []string{fmt.Sprintf("%d history records %.6x", l.Last(), sum.Sum(nil))}
}

func listController(t *testing.T, dir string) []string {
	s, err := openStore(t, dir)
	must(t, err)
	lines := listJobs(t, s, func(j *job.Job) string { return j.State.String() + " " + digest(j) + " " + digest(j.Request) })
	return append(append(lines, "configuration "+digest(s.Snapshot().Cluster())), listHistory(t, dir)...)
}

func listNode(t *testing.T, dir string) (lines []string) {
	launches, records, err := journal.OpenLaunches(dir, "another boot", quiet)
	must(t, err)
	defer launches.Close()
	for _, r := range records {
		lines = append(lines, fmt.Sprintf("launch of job %d %s", r.Launch.Attempt.Job, digest(&r)))
	}
	slices.Sort(lines)
	j, err := journal.Open(dir)
	must(t, err)
	defer j.Close()
	reports, err := j.Unacked()
	must(t, err)
	for _, r := range reports {
		lines = append(lines, fmt.Sprintf("report of job %d, ended %t, exit code %d", r.Attempt.Job, r.Ended, r.ExitCode))
	}
	return lines
}

func listBackup(t *testing.T, path string) []string {
	backup, err := os.ReadFile(path)
	must(t, err)
	must(t, restore.Verify(t.Context(), strings.NewReader(string(backup))))
	dir := t.TempDir()
	result, err := restore.Restore(t.Context(), strings.NewReader(string(backup)), restore.RestoreOptions{
		Name: "c1", Data: filepath.Join(dir, "data"), Config: filepath.Join(dir, "cluster.toml"), Certs: filepath.Join(dir, "certs"), Log: quiet})
	must(t, err)
	s, err := openStore(t, result.Data)
	must(t, err)
	lines := listJobs(t, s, func(j *job.Job) string { return j.State.String() })
	return append(lines, listHistory(t, result.Data)...)
}

// listContents describes what this build reads from the files of a release.
func listContents(t *testing.T, release string) string {
	return strings.Join(slices.Concat(
		[]string{"# " + controllerArchive}, listController(t, extract(t, filepath.Join(release, controllerArchive))),
		[]string{"# " + nodeArchive}, listNode(t, extract(t, filepath.Join(release, nodeArchive))),
		[]string{"# " + backupFile}, listBackup(t, filepath.Join(release, backupFile)),
	), "\n") + "\n"
}

func releaseDir(v version.Cluster) string { return released.Dir(root, v) }

func TestReleasedFiles_AreReadWithoutLoss(t *testing.T) {
	for v := version.Oldest; v <= version.Newest; v++ {
		want, err := os.ReadFile(filepath.Join(releaseDir(v), contentsFile))
		if errors.Is(err, os.ErrNotExist) && v > version.Oldest && v == version.Newest {
			break // not released yet
		}
		must(t, err)
		if diff := cmp.Diff(string(want), listContents(t, releaseDir(v))); diff != "" {
			t.Errorf("the files of cluster version %d (-released +now):\n%s", v, diff)
		}
	}
}

func TestDataDirectory_OfNewerVersionIsRefused(t *testing.T) {
	dir := extract(t, filepath.Join(releaseDir(version.Oldest), controllerArchive))
	s, err := openStore(t, dir)
	must(t, err)
	wantRefusal := func(err error) {
		t.Helper()
		if unsupported, ok := errors.AsType[*version.UnsupportedError](err); !ok || unsupported.Version != version.Newest+1 {
			t.Fatalf("got %v, want a refusal of version %d", err, version.Newest+1)
		}
	}
	// The log can have the upgrade before the controller has applied it.
	s.Propose(t.Context(), state.NewEnvelope(&state.RaiseVersion{To: version.Newest + 1}, state.Actor{}, state.RequestID{}))
	<-s.Failed()
	wantRefusal(s.Err())

	dir = extract(t, filepath.Join(releaseDir(version.Oldest), controllerArchive))
	must(t, os.WriteFile(filepath.Join(dir, "version"), fmt.Appendln(nil, version.Newest+1), 0o600))
	_, err = openStore(t, dir)
	wantRefusal(err)
}
