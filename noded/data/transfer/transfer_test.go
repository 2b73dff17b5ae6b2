package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"muster/internal/retry"
	"muster/job"
)

// writeTree creates files below dir. A value that begins with "-> " makes a symbolic link.
func writeTree(t *testing.T, dir string, files map[string]string) string {
	t.Helper()
	for name, data := range files {
		name = filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(name), 0o755)
		if target, isLink := strings.CutPrefix(data, "-> "); isLink {
			err = errors.Join(err, os.Symlink(target, name))
		} else {
			err = errors.Join(err, os.WriteFile(name, []byte(data), 0o755))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func wantTree(t *testing.T, dir string, want map[string]string) {
	t.Helper()
	got := map[string]string{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if target, err := os.Readlink(filepath.Join(dir, name)); err == nil {
			got[name] = "-> " + target
		} else if d.Type().IsRegular() {
			data, _ := os.ReadFile(filepath.Join(dir, name))
			got[name] = string(data)
		}
		return err
	})
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("files in %s (%v):\n%s", dir, err, diff)
	}
}

func newStager(req *Request) *stager {
	return &stager{req: req, reporter: newReporter(req, &bytes.Buffer{}), retries: retry.Policy{Patience: time.Minute}}
}

func TestStageIn_CopiesTreeBehindLink(t *testing.T) {
	data := writeTree(t, t.TempDir(), map[string]string{"v1/sub/a": "a", "v1/latest": "-> sub/a", "v1/b": "-> ../blob", "blob": "b", "current": "-> v1"})
	modified := time.Unix(1_000_000, 0)
	if err := os.Chtimes(data+"/v1/sub/a", modified, modified); err != nil {
		t.Fatal(err)
	}
	req := &Request{Scratch: t.TempDir(), Staging: job.Staging{In: []string{data + "/current"}}}
	if err := newStager(req).stageIn(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantTree(t, req.Scratch, map[string]string{"current/sub/a": "a", "current/latest": "-> sub/a", "current/b": "b"})
	if info, err := os.Stat(req.Scratch + "/current/sub/a"); err != nil || !info.ModTime().Equal(modified) || info.Mode()&0o100 == 0 {
		t.Errorf("the copy has lost its time or its mode: %+v, %v", info, err)
	}
}

func TestStageOut_Destinations(t *testing.T) {
	for _, c := range []struct {
		from, to string
		want     map[string]string
	}{
		{"logs", "/new", map[string]string{"new/a": "new", "old/logs/a": "old"}},
		{"logs", "/old/", map[string]string{"old/logs/a": "new"}},
		{"logs", "/old/logs", map[string]string{"old/logs/a": "new"}},
		{"logs", "/x/y/", map[string]string{"x/y/logs/a": "new", "old/logs/a": "old"}},
		{"logs/a", "/renamed", map[string]string{"renamed": "new", "old/logs/a": "old"}},
		{"link", "/old/", map[string]string{"old/link/a": "new", "old/logs/a": "old"}},
	} {
		results := writeTree(t, t.TempDir(), map[string]string{"old/logs/a": "old"})
		scratch := writeTree(t, t.TempDir(), map[string]string{"logs/a": "new", "link": "-> logs"})
		req := &Request{Scratch: scratch, Staging: job.Staging{Out: []job.FileCopy{{From: c.from, To: results + c.to}}}}
		if err := newStager(req).stageOut(t.Context()); err != nil {
			t.Errorf("%s to %s: %v", c.from, c.to, err)
		}
		wantTree(t, results, c.want)
	}
}

func TestStageOut_BadDestinationSparesOthers(t *testing.T) {
	results := t.TempDir()
	if err := unix.Mkfifo(results+"/pipe", 0o600); err != nil {
		t.Fatal(err)
	}
	out := []job.FileCopy{{From: "r", To: results + "/pipe"}, {From: "r", To: results + "/missing/r"}, {From: "r", To: results}}
	req := &Request{Scratch: writeTree(t, t.TempDir(), map[string]string{"r": "r"}), Staging: job.Staging{Out: out}}
	err := newStager(req).stageOut(t.Context())
	if !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "pipe exists and is not a regular file") {
		t.Errorf("got %v, want both failures", err)
	}
	wantTree(t, results, map[string]string{"r": "r"})
}

// fakeRclone returns the environment of a job whose rclone has the remote "store", and otherwise runs script.
func fakeRclone(t *testing.T, script string) []string {
	bin := writeTree(t, t.TempDir(), map[string]string{"rclone": "#!/bin/sh\n[ $2 = listremotes ] && echo store: && exit\n" + script})
	return []string{"PATH=" + bin + ":/usr/bin:/bin"}
}

func TestEngineFor(t *testing.T) {
	req := &Request{User: User{Env: fakeRclone(t, "")}}
	if _, err := newStager(req).engineFor(t.Context(), "host:data"); !errors.Is(err, errNoRemote) {
		t.Errorf("an unknown remote without a copy program: %v", err)
	}
	req.Program = []string{"/usr/bin/rsync"}
	for path, wantRclone := range map[string]bool{"s3://b/p": true, "store:data": true, "host:data": false, "/a:b": false} {
		e, err := newStager(req).engineFor(t.Context(), path)
		if _, isRclone := e.(*rclone); err != nil || isRclone != wantRclone {
			t.Errorf("%s is copied by %T (%v)", path, e, err)
		}
	}
}

func TestRclone_ErrorHasNoCredentials(t *testing.T) {
	env := fakeRclone(t, `echo '{"level":"error","object":"shard","msg":"Get https://me:pw@host/b?sig=abc: bad key '$AWS_SECRET_ACCESS_KEY$RCLONE_DRY_RUN'"}' >&2; exit 1`)
	env = append(env, "AWS_SECRET_ACCESS_KEY=very-secret", "RCLONE_DRY_RUN=true")
	req := &Request{Scratch: t.TempDir(), User: User{Env: env}, Staging: job.Staging{In: []string{"s3://b/set"}}}
	const want = "s3://b/set: rclone: shard: Get https://host/b bad key [redacted]"
	if err := newStager(req).stageIn(t.Context()); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestSummarizeListing(t *testing.T) {
	const a, b = `{"Path":"a","Size":1,"Hashes":{"md5":"1"}}`, `{"Path":"b","Size":2}`
	digest := func(objects ...string) string {
		summary, err := summarizeListing(strings.NewReader("[" + strings.Join(objects, ",") + "]"))
		if err != nil || summary.Bytes != 3 {
			t.Fatalf("%s: %+v, %v", objects, summary, err)
		}
		return summary.Digest
	}
	if digest(a, b) != digest(b, a) || digest(a, b) == digest(strings.Replace(a, `"1"`, `"2"`, 1), b) {
		t.Error("the digest must depend on the hashes, and not on the order")
	}
	if _, err := summarizeListing(strings.NewReader("[]")); !errors.Is(err, errNoObject) {
		t.Errorf("an empty listing: %v", err)
	}
}

func TestLineWriter_BoundsLines(t *testing.T) {
	var lengths []int
	w := &LineWriter{Handle: func(line []byte) { lengths = append(lengths, len(line)) }}
	for _, part := range []string{"ab", "c\n\n", strings.Repeat("x", 3*maxLineBytes), "\nrest"} {
		w.Write([]byte(part))
	}
	if diff := cmp.Diff([]int{3, 0, maxLineBytes}, lengths); diff != "" {
		t.Error(diff)
	}
}

func TestCopy_KeepsHoles(t *testing.T) {
	const size = 64 << 20
	source := filepath.Join(writeTree(t, t.TempDir(), map[string]string{"sparse": "head"}), "sparse")
	f, err := os.OpenFile(source, os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteAt([]byte("middle"), size/2)
		err = errors.Join(err, f.Truncate(size), f.Close())
	}
	var m meter
	dir := t.TempDir()
	if err := errors.Join(err, new(localCopy).fetch(t.Context(), source, dir, &m)); err != nil {
		t.Fatal(err)
	}
	want, _ := os.ReadFile(source)
	got, err := os.ReadFile(dir + "/sparse")
	var original, copied unix.Stat_t
	err = errors.Join(err, unix.Stat(source, &original), unix.Stat(dir+"/sparse", &copied))
	if err != nil || !bytes.Equal(got, want) || copied.Blocks > 2*original.Blocks || m.done.Load() != size {
		t.Errorf("the copy has %d bytes in %d blocks, and %d were counted (%v)", len(got), copied.Blocks, m.done.Load(), err)
	}
}

func TestRestoreLinks_WritesThroughNone(t *testing.T) {
	dir := writeTree(t, t.TempDir(), map[string]string{"sub/latest.rclonelink": "a", "sub/a": "a", "out.rclonelink": "../b"})
	if err := restoreLinks(dir); err != nil {
		t.Fatal(err)
	}
	wantTree(t, dir, map[string]string{"sub/latest": "-> a", "sub/a": "a", "out.rclonelink": "../b"})

	victim := t.TempDir()
	hostile := writeTree(t, t.TempDir(), map[string]string{"a.rclonelink": victim, "a/x.rclonelink": "x"})
	if err := restoreLinks(hostile); err != nil {
		t.Fatal(err)
	}
	wantTree(t, hostile, map[string]string{"a.rclonelink": victim, "a/x": "-> x"})
	wantTree(t, victim, map[string]string{})
}

func TestStaging_KeepsHardLinks(t *testing.T) {
	data := writeTree(t, t.TempDir(), map[string]string{"set/a": "a", "set/sub/other": "o"})
	if err := errors.Join(os.Link(data+"/set/a", data+"/set/sub/b"), os.Link(data+"/set/sub/other", data+"/outside")); err != nil {
		t.Fatal(err)
	}
	results := t.TempDir()
	req := &Request{Scratch: t.TempDir(), Staging: job.Staging{In: []string{data + "/set"}, Out: []job.FileCopy{{From: "set", To: results + "/"}}}}
	for range 2 { // the second time replaces the files
		if err := errors.Join(newStager(req).stageIn(t.Context()), newStager(req).stageOut(t.Context())); err != nil {
			t.Fatal(err)
		}
		for _, dir := range []string{req.Scratch, results} {
			wantTree(t, dir, map[string]string{"set/a": "a", "set/sub/b": "a", "set/sub/other": "o"})
			var stat unix.Stat_t
			if err := unix.Stat(dir+"/set/a", &stat); err != nil || stat.Nlink != 2 {
				t.Errorf("%s/set/a has %d links (%v), want 2", dir, stat.Nlink, err)
			}
		}
	}
}

func TestSharedCopy_LinksNoReplacedFile(t *testing.T) {
	dir := writeTree(t, t.TempDir(), map[string]string{"written": "a", "planted": "b"})
	info, err := os.Stat(dir + "/written")
	if err != nil {
		t.Fatal(err)
	}
	if (&sharedCopy{path: dir + "/planted", info: info}).link(dir + "/new") {
		t.Error("linked another file than the one that was written")
	}
	wantTree(t, dir, map[string]string{"written": "a", "planted": "b"})
}

func TestStaging_KeepsRetryingOnlyTemporaryFailures(t *testing.T) {
	const failures = 2 * retry.MinTries
	for _, test := range []struct {
		stage               func(*stager, context.Context) error
		exitCode, wantTries int
	}{
		{(*stager).stageIn, exitTempFail, failures + 1},
		{(*stager).stageOut, exitTempFail, failures + 1},
		{(*stager).stageIn, 1, 1},
		{(*stager).stageOut, 1, retry.MinTries},
	} {
		dir := t.TempDir()
		script := fmt.Sprintf(`echo >>"$0"; [ $(wc -l <"$0") -gt %d ] || exit %d`, failures, test.exitCode)
		err := test.stage(newStager(&Request{
			Scratch: dir, Program: []string{"sh", "-c", script, dir + "/tries"},
			Staging: job.Staging{In: []string{dir}, Out: []job.FileCopy{{From: "result", To: dir}}},
		}), t.Context())
		if tries, _ := os.ReadFile(dir + "/tries"); len(tries) != test.wantTries || (err == nil) != (test.wantTries > failures) {
			t.Errorf("exit code %d: %d tries (%v), want %d", test.exitCode, len(tries), err, test.wantTries)
		}
	}
}
