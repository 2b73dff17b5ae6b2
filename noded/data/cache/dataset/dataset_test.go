package dataset

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"muster/internal/dirtree"
	"muster/noded/data/cache"
)

type fixture struct {
	t         *testing.T
	store     *cache.Store
	cacheDir  string
	source    string // a directory named data
	file      string // in source
	copies    int
	afterCopy func()
}

func newFixture(t *testing.T) *fixture {
	cacheDir, err := os.MkdirTemp("/dev/shm", "muster-dataset-test") // syncing a busy disk is slow
	if err != nil {
		cacheDir = t.TempDir()
	}
	t.Cleanup(func() { dirtree.Remove(cacheDir) })
	f := &fixture{t: t, cacheDir: cacheDir, source: filepath.Join(t.TempDir(), "data"), afterCopy: func() {}}
	f.file = filepath.Join(f.source, "file")
	f.store, err = cache.Open(cacheDir, 1<<20)
	f.must(err)
	f.must(os.Mkdir(f.source, 0o755))
	f.write("first")
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) write(text string) { f.must(os.WriteFile(f.file, []byte(text), 0o644)) }

// stage stages a source for a new job, and returns the job's scratch directory.
func (f *fixture) stage(source, version string) (string, error) {
	scratch := f.t.TempDir()
	return scratch, Stage(f.t.Context(), f.store, Request{
		Source: source, Version: version, Scratch: scratch, Pin: "1.0",
		Copy: func(source, dir string) error {
			f.copies++
			defer f.afterCopy()
			return exec.Command("cp", "-RP", strings.TrimPrefix(source, "host:"), dir).Run()
		},
	})
}

// want stages a source and checks its contents and the number of copies so far. It returns the staged file.
func (f *fixture) want(source, version, text string, copies int) string {
	f.t.Helper()
	scratch, err := f.stage(source, version)
	f.must(err)
	staged := filepath.Join(scratch, filepath.Base(source), "file")
	got, err := os.ReadFile(staged)
	f.must(err)
	if string(got) != text || f.copies != copies {
		f.t.Errorf("got %q after %d copies, want %q after %d", got, f.copies, text, copies)
	}
	return staged
}

func TestStage_Versions(t *testing.T) {
	f := newFixture(t)
	f.want(f.source, "", "first", 1)
	f.want(f.source, "", "first", 1)
	f.want(f.source, "v1", "first", 2)
	f.want("host:"+f.source, "v1", "first", 3)
	f.write("changed")
	f.want(f.source, "v1", "first", 3)
	f.want("host:"+f.source, "v1", "first", 3)
	f.want(f.source, "", "changed", 4)
	f.want(f.source, "v2", "changed", 5)

	link := filepath.Join(filepath.Dir(f.source), "current")
	f.must(os.Symlink("data", link))
	f.want(link, "", "changed", 5)
}

func TestStage_ReplacesModifiedCopy(t *testing.T) {
	f := newFixture(t)
	staged := f.want(f.source, "", "first", 1)
	for _, path := range []string{staged, filepath.Dir(staged)} {
		info, err := os.Stat(path)
		f.must(err)
		if info.Mode()&0o222 != 0 {
			t.Errorf("%s has mode %v, want read-only", path, info.Mode())
		}
	}
	f.must(os.Chmod(staged, 0o644))
	f.must(os.WriteFile(staged, []byte("damaged"), 0o644))
	f.want(f.source, "", "first", 2)
	f.want(f.source, "", "first", 2)
}

func TestStage_Failures(t *testing.T) {
	for _, test := range []struct {
		name    string
		version string
		prepare func(*fixture)
		want    string
	}{
		{"changing source", "", func(f *fixture) { f.afterCopy = func() { f.write("changed") } }, "changed while"},
		{"changing versioned source", "v1", func(f *fixture) { f.afterCopy = func() { f.write("changed") } }, "changed while"},
		{"too large", "", func(f *fixture) { f.must(os.Truncate(f.file, 2<<20)) }, "has 2 MB"},
		{"missing", "v1", func(f *fixture) { f.source += ".missing" }, "no such file"},
		{"remote without version", "", func(f *fixture) { f.source = "host:" + f.source }, "needs a version"},
		{"failed copy", "v1", func(f *fixture) { f.source = "host:/missing" }, "exit status"},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newFixture(t)
			test.prepare(f)
			if _, err := f.stage(f.source, test.version); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want an error with %q", err, test.want)
			}
			if left, _ := os.ReadDir(f.cacheDir); len(left) > 0 {
				t.Errorf("the cache holds %v", left)
			}
		})
	}
}

func TestStage_RevokedPermission(t *testing.T) {
	if os.Getuid() == 0 {
		t.Skip("root may read everything; test/e2e covers this with another user")
	}
	f := newFixture(t)
	f.want(f.source, "", "first", 1)
	f.want(f.source, "v1", "first", 2)
	for _, test := range []struct{ revoked, version string }{{f.file, ""}, {f.source, "v1"}} {
		f.must(os.Chmod(test.revoked, 0))
		if _, err := f.stage(f.source, test.version); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("without access to %s: got %v, want a permission error", test.revoked, err)
		}
		f.must(os.Chmod(test.revoked, 0o755))
	}
}
