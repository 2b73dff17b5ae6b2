package cache

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/conf/settings"
	"muster/test/framework/poll"
)

// childVariable makes the test binary act as a user of the cache in the directory that it names.
const childVariable = "CACHE_TEST_CHILD"

func TestMain(m *testing.M) {
	if dir := os.Getenv(childVariable); dir != "" {
		runChild(dir)
		return
	}
	os.Exit(m.Run())
}

var childEntry = ID{Kind: Layer, Key: "child", Label: "child"}

// runChild gets childEntry and prints its progress. It pauses during a fill until it reads a line, and
// holds the entry until the end of its input.
func runChild(dir string) {
	input := bufio.NewReader(os.Stdin)
	store := &Store{dir: dir}
	entry, err := store.Get(context.Background(), childEntry, func(dir string) error {
		err := writeMB(1)(dir)
		fmt.Println("filling")
		input.ReadString('\n')
		return err
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("holding")
	io.Copy(io.Discard, input)
	entry.Release()
}

type child struct {
	cmd    *exec.Cmd
	input  io.Writer
	output *bufio.Scanner
}

func (c *child) await(t *testing.T, want string) {
	t.Helper()
	c.output.Scan()
	if got := c.output.Text(); got != want {
		t.Fatalf("child printed %q, want %q", got, want)
	}
}

func (c *child) kill() {
	c.cmd.Process.Kill()
	c.cmd.Wait()
}

type fixture struct {
	t        *testing.T
	settings settings.Cache
	manager  *Manager
	store    *Store
}

// memoryDir returns a directory in memory if possible, because syncing a busy disk is slow.
func memoryDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "muster-cache-test")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func newFixture(t *testing.T, dir string, sizeMB uint64) *fixture {
	f := &fixture{t: t, settings: settings.Cache{Dir: dir, SizeMB: sizeMB}}
	f.restart()
	f.store = f.storeOf(uint32(os.Getuid()))
	return f
}

func (f *fixture) restart() {
	f.manager = NewManager("n1", "", slog.New(slog.DiscardHandler))
	f.manager.Configure(f.settings)
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) storeOf(uid uint32) *Store {
	dir, maxBytes, err := f.manager.UserDir(f.settings, uid, uid)
	f.must(err)
	store, err := Open(dir, maxBytes)
	f.must(err)
	return store
}

func writeMB(n int) func(dir string) error {
	return func(dir string) error {
		return os.WriteFile(filepath.Join(dir, "file"), bytes.Repeat([]byte{1}, n<<20), 0o644)
	}
}

// add creates an entry of one megabyte.
func (f *fixture) add(store *Store, kind Kind, label string) *Entry {
	f.t.Helper()
	entry, err := store.Get(f.t.Context(), ID{Kind: kind, Key: label, Label: label}, writeMB(1))
	f.must(err)
	return entry
}

func (f *fixture) sweep() {
	f.t.Helper()
	_, err := f.manager.sweep(f.t.Context())
	f.must(err)
}

func matchAll(Info) bool { return true }

func (f *fixture) labels() string {
	f.t.Helper()
	entries, err := f.manager.List(f.t.Context(), matchAll)
	f.must(err)
	var labels []string
	for _, e := range entries {
		labels = append(labels, e.Label)
	}
	slices.Sort(labels)
	return strings.Join(labels, " ")
}

func (f *fixture) wantLabels(want string) {
	f.t.Helper()
	if got := f.labels(); got != want {
		f.t.Errorf("cache holds %q, want %q", got, want)
	}
}

func (f *fixture) wantEmpty() {
	f.t.Helper()
	for _, dir := range []string{f.store.dir, filepath.Join(f.store.dir, "..", trashName)} {
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			f.t.Errorf("%s still holds %v", dir, left)
		}
	}
}

func (f *fixture) startChild() *child {
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), childVariable+"="+f.store.dir)
	input, err := cmd.StdinPipe()
	f.must(err)
	output, err := cmd.StdoutPipe()
	f.must(err)
	f.must(cmd.Start())
	c := &child{cmd: cmd, input: input, output: bufio.NewScanner(output)}
	f.t.Cleanup(c.kill)
	return c
}

func TestGet_ProcessesShareOneFill(t *testing.T) {
	f := newFixture(t, memoryDir(t), 10)
	first := f.startChild()
	first.await(t, "filling")
	waiters := []*child{f.startChild(), f.startChild(), f.startChild()}

	if _, err := f.store.Lookup(childEntry); err != ErrNotFound {
		t.Errorf("Lookup during the fill: %v, want ErrNotFound", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err := f.store.Get(ctx, childEntry, writeMB(1)); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Get during the fill: %v, want a timeout", err)
	}
	f.sweep() // must leave the fill alone

	fmt.Fprintln(first.input)
	for _, c := range append(waiters, first) {
		c.await(t, "holding")
	}
	for _, c := range append(waiters, first) {
		_, err := f.manager.Prune(t.Context(), matchAll)
		f.must(err)
		f.wantLabels("child")
		c.kill()
	}
	_, err := f.manager.Prune(t.Context(), matchAll)
	f.must(err)
	f.wantLabels("")
}

func TestKilledFill(t *testing.T) {
	f := newFixture(t, memoryDir(t), 10)
	killFill := func() {
		c := f.startChild()
		c.await(t, "filling")
		c.kill()
	}
	killFill()
	f.sweep()
	f.wantEmpty()

	killFill()
	entry, err := f.store.Get(t.Context(), childEntry, func(string) error { return nil })
	f.must(err)
	defer entry.Release()
	if left, err := os.ReadDir(entry.Dir); err != nil || len(left) > 0 {
		t.Errorf("entry holds %v (%v) from the killed fill", left, err)
	}
}

func TestGet_FullDisk(t *testing.T) {
	f := newFixture(t, memoryDir(t), 10)
	_, err := f.store.Get(t.Context(), childEntry, func(dir string) error {
		return errors.Join(writeMB(1)(dir), unix.ENOSPC)
	})
	if text := fmt.Sprint(err); !strings.Contains(text, f.store.dir) || !strings.Contains(text, "muster cache prune") {
		t.Errorf("error %q does not name the directory and the remedy", text)
	}
	f.wantEmpty()
}

func TestSweep_EvictionOrder(t *testing.T) {
	f := newFixture(t, memoryDir(t), 10)
	other := f.storeOf(uint32(os.Getuid()) + 1)
	held := f.add(f.store, Layer, "held")
	defer held.Release()
	f.add(f.store, Container, "named").Release()
	f.add(f.store, Layer, "reused").Release()
	f.add(other, Dataset, "old").Release()
	f.add(f.store, Image, "new").Release()
	f.add(f.store, Layer, "reused").Release()

	// On any file system, N entries must then be slightly larger than N megabytes.
	f.must(os.WriteFile(filepath.Join(held.Dir, "extra"), make([]byte, 4096), 0o644))
	for _, step := range []struct {
		sizeMB uint64
		want   string
	}{
		{5, "held named new old reused"}, // the container does not count, because it is never evicted for the size
		{4, "held named new reused"},
		{3, "held named reused"},
		{2, "held named"},
		{1, "held named"},
	} {
		f.manager.Configure(settings.Cache{Dir: f.settings.Dir, SizeMB: step.sizeMB})
		f.sweep()
		f.wantLabels(step.want)
	}
	if got := f.manager.Stats(); got.Evictions != 3 || got.MaxBytes != 1<<20 || got.Bytes>>20 != 2 {
		t.Errorf("Stats() = %+v, want 3 evictions and two megabytes", got)
	}
}

func TestSweep_KeepsContainerBeyondSize(t *testing.T) {
	f := newFixture(t, memoryDir(t), 4)
	f.add(f.store, Layer, "layer").Release()
	named := f.add(f.store, Container, "named")
	f.sweep()
	f.must(writeMB(5)(named.Dir))
	named.Release()
	f.sweep()
	f.wantLabels("layer named")
	f.must(f.manager.Reclaim(t.Context(), 1<<30))
	f.wantLabels("named")

	entries, err := f.manager.List(t.Context(), matchAll)
	f.must(err)
	if evicted, err := f.manager.Evict(t.Context(), entries[0]); !evicted || err != nil || entries[0].Bytes < 5<<20 {
		t.Errorf("Evict(%+v) = %t, %v; want the eviction of at least five megabytes", entries[0], evicted, err)
	}
	f.wantLabels("")
}

func TestSweep_MeasuresEntryAfterUse(t *testing.T) {
	for _, kind := range []Kind{Image, Layer, Dataset} {
		f := newFixture(t, memoryDir(t), 4)
		entry := f.add(f.store, kind, "grown")
		f.sweep()
		f.must(writeMB(5)(entry.Dir))
		f.sweep()
		f.wantLabels("grown")
		entry.Release()
		poll.Until(t, "the eviction of the "+string(kind), func() bool {
			f.sweep()
			return f.labels() == ""
		})
	}
}

func TestRecord_IsMeasuredAgainWithoutUse(t *testing.T) {
	start := time.Now()
	for took, after := range map[time.Duration]time.Duration{time.Millisecond: minAuditInterval, time.Second: auditBackoff * time.Second} {
		r := record{Info: Info{Kind: Dataset}, measuredAt: start, took: took}
		if r.needsMeasuring(start.Add(after-time.Second)) || !r.needsMeasuring(start.Add(after)) {
			t.Errorf("a measurement of %s is not repeated after exactly %s", took, after)
		}
	}
}

func TestRun_MakesRoomDuringFill(t *testing.T) {
	f := newFixture(t, memoryDir(t), 3)
	f.add(f.store, Layer, "old").Release()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { f.manager.Run(ctx) })
	entry, err := f.store.Get(ctx, childEntry, func(dir string) error {
		err := writeMB(3)(dir)
		for f.manager.Stats().Evictions == 0 && ctx.Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
		return errors.Join(err, ctx.Err())
	})
	f.must(err)
	defer entry.Release()
	f.wantLabels("child")
}

func TestSweep_KeepsFileSystemFree(t *testing.T) {
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=8m"); err != nil {
		t.Skipf("needs root: mount a small file system: %v", err)
	}
	defer unix.Unmount(dir, unix.MNT_DETACH)
	f := newFixture(t, dir, 100)
	f.add(f.store, Layer, "old").Release()
	f.add(f.store, Layer, "new").Release()
	f.sweep()
	f.wantLabels("new old")
	f.must(writeMB(6)(dir))
	f.sweep()
	f.wantLabels("new")
}

func TestPin_SurvivesRestart(t *testing.T) {
	f := newFixture(t, memoryDir(t), 10)
	lifetime := t.TempDir()
	f.must(f.manager.AddPin(f.settings, "41.0", lifetime))
	entry := f.add(f.store, Dataset, "data")
	f.must(entry.Pin("41.0"))
	entry.Release()
	f.restart()
	for _, want := range []string{"data", ""} {
		_, err := f.manager.Prune(t.Context(), matchAll)
		f.must(err)
		f.wantLabels(want)
		f.must(os.RemoveAll(lifetime))
	}
}

func TestSweep_RemovesGarbageSafely(t *testing.T) {
	f := newFixture(t, memoryDir(t), 10)
	outside := memoryDir(t)
	f.must(writeMB(1)(outside))
	temp, err := f.store.Temp()
	f.must(err)
	f.must(os.MkdirAll(filepath.Join(temp.Dir, "work", "work"), 0o700))
	f.must(os.Chmod(filepath.Join(temp.Dir, "work"), 0))
	f.must(os.Symlink(outside, filepath.Join(temp.Dir, "link")))
	f.must(os.Symlink(outside, filepath.Join(f.store.dir, childEntry.name())))
	f.must(unix.Mkfifo(filepath.Join(f.store.dir, ID{Kind: Image}.name()), 0o600))

	f.sweep()
	if _, err := os.Stat(temp.Dir); err != nil {
		t.Errorf("a Temp directory in use was removed: %v", err)
	}
	if got := f.manager.Stats().Bytes; got >= 1<<20 {
		t.Errorf("measured %d bytes, which include the target of a link", got)
	}
	temp.Release()
	f.sweep()
	f.wantEmpty()
	if _, err := os.Stat(filepath.Join(outside, "file")); err != nil {
		t.Errorf("the target of a link was removed: %v", err)
	}
}

func TestList_SanitizesLabels(t *testing.T) {
	f := newFixture(t, memoryDir(t), 10)
	f.add(f.store, Image, "a\x1b[2J\n"+strings.Repeat("b", 5000)).Release()
	f.wantLabels("a [2J " + strings.Repeat("b", maxLabelBytes-6))
}

func TestUserDir_RejectsUnsafeRoot(t *testing.T) {
	for name, create := range map[string]func(root string) error{
		"link":     func(root string) error { return os.Symlink(t.TempDir(), root) },
		"writable": func(root string) error { return errors.Join(os.Mkdir(root, 0o700), os.Chmod(root, 0o777)) },
	} {
		base := t.TempDir()
		if err := create(filepath.Join(base, "n1")); err != nil {
			t.Fatal(err)
		}
		manager := NewManager("n1", "", slog.New(slog.DiscardHandler))
		if _, _, err := manager.UserDir(settings.Cache{Dir: base}, 1000, 1000); err == nil {
			t.Errorf("%s: UserDir accepted the directory", name)
		}
	}
}

// An entry is complete for as long as it is held, however often it is evicted and filled.
func TestGet_RacesWithEviction(t *testing.T) {
	f := newFixture(t, memoryDir(t), 10)
	use := func() error {
		entry, err := f.store.Get(t.Context(), childEntry, writeMB(0))
		if err != nil {
			return err
		}
		defer entry.Release()
		temp, err := f.store.Temp()
		if err != nil {
			return err
		}
		defer temp.Release()
		return os.Link(filepath.Join(entry.Dir, "file"), filepath.Join(temp.Dir, "file"))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	var users sync.WaitGroup
	defer users.Wait()
	for range 3 {
		users.Go(func() {
			for ctx.Err() == nil {
				if err := use(); err != nil {
					t.Error(err)
					return
				}
				time.Sleep(100 * time.Microsecond) // leave the entry unused at times
			}
		})
	}
	for ctx.Err() == nil {
		_, err := f.manager.Prune(t.Context(), matchAll)
		f.must(err)
		f.sweep()
	}
}

func BenchmarkLookup(b *testing.B) {
	store := &Store{dir: b.TempDir()}
	entry, err := store.Get(b.Context(), childEntry, writeMB(0))
	if err != nil {
		b.Fatal(err)
	}
	entry.Release()
	for b.Loop() {
		entry, err := store.Lookup(childEntry)
		if err != nil {
			b.Fatal(err)
		}
		entry.Release()
	}
}

func TestSweep_IgnoresFutureUse(t *testing.T) {
	f := newFixture(t, memoryDir(t), 3)
	forged := f.add(f.store, Layer, "forged")
	forged.Release()
	f.must(os.Chtimes(filepath.Dir(forged.Dir), time.Time{}, time.Now().Add(time.Hour)))
	f.sweep()
	for _, label := range []string{"a", "b", "c"} {
		f.add(f.store, Layer, label).Release()
	}
	f.sweep()
	if got := f.labels(); strings.Contains(got, "forged") {
		t.Errorf("cache holds %q, which includes the least recently used entry", got)
	}
}

func TestSweep_BoundsEntriesOfUser(t *testing.T) {
	f := newFixture(t, memoryDir(t), 100)
	f.must(f.manager.withSweeper(t.Context(), func(s *sweeper) error {
		s.maxUserEntries = 2
		return nil
	}))
	f.add(f.storeOf(uint32(os.Getuid())+1), Layer, "other").Release()
	for _, label := range []string{"a", "b", "c"} {
		f.add(f.store, Layer, label).Release()
	}
	f.sweep()
	f.wantLabels("b c other")

	for i := range 20 {
		f.must(os.Mkdir(filepath.Join(f.store.dir, ID{Kind: Container, Key: fmt.Sprint(i)}.name()), 0o700))
	}
	entries, err := f.manager.List(t.Context(), matchAll)
	f.must(err)
	if len(entries) != 5 {
		t.Errorf("a scan kept %d records, want 4 of the flooding user and 1 of the other", len(entries))
	}
}
