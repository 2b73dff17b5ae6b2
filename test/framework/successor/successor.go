//go:build full

// Package successor builds an imaginary next release from the working tree, so that tests can upgrade to it. It has the
// next cluster version, and one addition of each kind that a real release makes:
//
//   - sbatch --project=NAME sets a new field of the job, which scontrol show job prints as Project.
//   - sbatch --on-straggler=mark stores a new value in an old field.
//   - [timers] project_ttl is a new setting, which nodes receive too.
//   - muster mark calls a new RPC, which proposes a new state command.
//   - muster mark NODE sends a new node command instead.
//   - Every launch record has a new field.
package successor

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/internal/version"
)

// Newest is the newest cluster version of the successor.
const Newest = version.Newest + 1

// Number is the release number of the successor.
var Number = fmt.Sprintf("0.%d.0", Newest)

// cacheLifetime is how long a build stays in the cache after its last use.
const cacheLifetime = 24 * time.Hour

// tree holds the contents of source files, by their path in the module.
type tree map[string]string

// Build returns the successor's source directory, whose subdirectory bin holds its programs. The caller must not change
// it, because it is cached by content. The first build takes minutes.
func Build(t testing.TB) string {
	t.Helper()
	dir, err := build()
	if err != nil {
		t.Fatalf("build the successor: %v", err)
	}
	return dir
}

func build() (string, error) {
	files, err := newTree(true)
	if err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	cache = filepath.Join(cache, "muster", "successor")
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", err
	}
	lock, err := os.Open(cache)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", fmt.Errorf("lock %s: %w", cache, err)
	}
	dir := filepath.Join(cache, files.digest())
	if os.Chtimes(dir, time.Time{}, time.Now()) == nil {
		return dir, nil
	}
	work := filepath.Join(cache, "building") // Go's build cache is keyed by the directory
	if err := errors.Join(os.RemoveAll(work), prune(cache)); err != nil {
		return "", err
	}
	defer os.RemoveAll(work)
	if err := files.generate(work); err != nil {
		return "", err
	}
	if err := run(work, "make", "build", "BIN=bin"); err != nil {
		return "", err
	}
	return dir, os.Rename(work, dir)
}

func prune(cache string) error {
	entries, err := os.ReadDir(cache)
	for _, e := range entries {
		if info, statErr := e.Info(); statErr == nil && time.Since(info.ModTime()) > cacheLifetime {
			err = errors.Join(err, os.RemoveAll(filepath.Join(cache, e.Name())))
		}
	}
	return err
}

// newTree returns the successor's sources, with or without the version marks of its additions.
func newTree(isMarked bool) (tree, error) {
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return nil, fmt.Errorf("go env GOMOD: %w", err)
	}
	files, err := readTree(os.DirFS(filepath.Dir(string(module))))
	if err != nil {
		return nil, err
	}
	return files, files.addFeatures(isMarked)
}

// readTree reads what is needed to build the programs and packages. It leaves out the generated codecs, with which
// wiregen would compile the whole module only to load it.
func readTree(module fs.FS) (tree, error) {
	files := tree{}
	read := func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && (d.Name()[0] == '.' || slices.Contains([]string{"node_modules", "testdata"}, d.Name()) ||
			slices.Contains([]string{"bin", "bin-faults", "cover", "dist", "test"}, path)):
			return fs.SkipDir
		case !d.Type().IsRegular() || d.Name()[0] == '.' || d.Name() == "wire_gen.go" || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(module, path)
		files[path] = string(text)
		return err
	}
	return files, errors.Join(fs.WalkDir(module, ".", read), fs.WalkDir(module, "test/testdata/released/formats.txt", read))
}

func (files tree) digest() string {
	hash := sha256.New()
	fmt.Fprintln(hash, runtime.Version())
	for _, path := range slices.Sorted(maps.Keys(files)) {
		fmt.Fprintf(hash, "%s %d\n%s", path, len(files[path]), files[path])
	}
	return fmt.Sprintf("%.8x", hash.Sum(nil))
}

// generate writes the files to dir, and runs wiregen there.
func (files tree) generate(dir string) error {
	for path, text := range files {
		path = filepath.Join(dir, path)
		mode := fs.FileMode(0o644)
		if strings.HasPrefix(text, "#!") {
			mode = 0o755
		}
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), mode)); err != nil {
			return err
		}
	}
	return run(dir, "go", "run", "./internal/wire/wiregen")
}

func run(dir, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "MAKEFLAGS=") // the variables of an enclosing make are not meant for this tree
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return nil
}
