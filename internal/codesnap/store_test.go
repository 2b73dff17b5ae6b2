package codesnap

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

func (p *project) take() (string, *Manifest) {
	p.Helper()
	id, m, err := p.store.Take(p.Context(), p.selectIn(""))
	p.must(err)
	return id, m
}

// checkContent reads a file as a node does.
func (p *project) checkContent(id, path, want string) {
	p.Helper()
	m, err := p.store.Load(id)
	p.must(err)
	p.must(p.store.Check(m))
	if m.Find(path) == nil {
		p.Fatalf("the snapshot lacks %s", path)
	}
	data, err := p.store.ReadFile(m.Find(path))
	if err != nil || string(data) != want {
		p.Errorf("%s is %q (%v), want %q", path, data, err, want)
	}
}

// stored returns the files below a directory of the store.
func (p *project) stored(dir string) (paths []string) {
	p.must(filepath.WalkDir(filepath.Join(p.store.Dir, dir), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			paths = append(paths, path)
		}
		return unlessAbsent(err)
	}))
	return paths
}

// rememberHashes does what Take does for files that were written some time ago.
func (p *project) rememberHashes(m *Manifest) {
	p.store.updateHashes(m, nil, time.Now().Add(time.Minute))
	if len(p.store.readHashes(p.root)) == 0 {
		p.Fatal("no hashes were stored")
	}
}

// age makes everything in the store older.
func (p *project) age(by time.Duration) {
	p.must(filepath.Walk(p.store.Dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		return os.Chtimes(path, time.Time{}, info.ModTime().Add(-by))
	}))
}

func (p *project) clean(inUse ...string) {
	p.Helper()
	p.must(p.store.Clean(time.Now(), func() ([]string, error) { return inUse, nil }))
}

// cleanFully also empties the trash.
func (p *project) cleanFully(inUse ...string) {
	p.Helper()
	for range 3 {
		p.clean(inUse...)
		p.age(cleaningInterval)
	}
}

const expired = Retention + time.Hour

func TestTake_FreezesFilesAndStoresEachContentOnce(t *testing.T) {
	const odd = "a b\n\xff.py"
	p := newProject(t, "train.py", odd)
	p.write("copy.py", "train.py\n")
	p.must(os.Symlink("train.py", filepath.Join(p.root, "link.py")))
	first, m := p.take()
	if again, _ := p.take(); again != first {
		t.Errorf("an unchanged project has IDs %s and %s", first, again)
	}
	loaded, err := p.store.Load(first)
	p.must(err)
	for i := range m.Files {
		m.Files[i].changed = 0
	}
	if !reflect.DeepEqual(loaded, m) {
		t.Errorf("loaded %+v, want %+v", loaded, m)
	}
	p.write("train.py", "edited")
	second, _ := p.take()
	p.checkContent(first, "train.py", "train.py\n")
	p.checkContent(first, "link.py", "train.py")
	p.checkContent(second, "train.py", "edited")
	p.checkContent(second, odd, odd+"\n")
	if got := p.stored(objectsDir); len(got) != 4 {
		t.Errorf("the store holds %q", got)
	}
}

func TestTake_FreezesHeadAndTheIndex(t *testing.T) {
	p := newProject(t, "train.py")
	commit := p.shell("commit; git pack-refs --all; git rev-parse HEAD")
	index, err := os.ReadFile(filepath.Join(p.root, ".git/index"))
	p.must(err)
	onBranch, m := p.take()
	p.shell("git checkout -q --detach")
	detached, _ := p.take()
	p.checkContent(onBranch, ".git/HEAD", "ref: refs/heads/main\n")
	p.checkContent(onBranch, ".git/refs/heads/main", commit+"\n")
	p.checkContent(onBranch, ".git/index", string(index))
	p.checkContent(detached, ".git/HEAD", commit+"\n")
	if m.CodeFiles() != 1 || m.Commit != commit {
		t.Errorf("got %d files of commit %s", m.CodeFiles(), m.Commit)
	}
}

func TestTake_SeesAnEditThatKeepsSizeAndTime(t *testing.T) {
	p := newProject(t)
	p.write("a.py", "1")
	_, m := p.take()
	if got := p.store.readHashes(p.root); got != nil {
		t.Errorf("a file that may change again within its time's resolution is remembered: %v", got)
	}
	p.rememberHashes(m)
	old := m.Files[0]
	for now := old; now.changed == old.changed; now = p.selectIn("").Files[0] {
		p.write("a.py", "2")
		p.must(os.Chtimes(filepath.Join(p.root, "a.py"), time.Time{}, time.Unix(0, old.ModTime)))
	}
	id, _ := p.take()
	p.checkContent(id, "a.py", "2")
}

func TestTake_RepairsTheStore(t *testing.T) {
	p := newProject(t, "a.py", "b.py")
	id, m := p.take()
	p.rememberHashes(m)
	p.must(os.Remove(p.store.ObjectPath(m.Files[0].Hash)))
	p.must(os.Truncate(p.store.ObjectPath(m.Files[1].Hash), 0))
	if err := p.store.Check(m); err == nil {
		t.Error("Check passes a damaged snapshot")
	}
	p.must(os.Truncate(p.store.listPath(id), 40))
	if _, err := p.store.Load(id); !errors.Is(err, errDamaged) {
		t.Errorf("Load of a damaged list: %v", err)
	}
	p.take()
	p.checkContent(id, "a.py", "a.py\n")
	p.checkContent(id, "b.py", "b.py\n")
}

func TestTake_KeepsTheStorePrivate(t *testing.T) {
	p := newProject(t, "a.py")
	p.must(os.Mkdir(p.store.Dir, 0o755))
	p.take()
	p.must(filepath.Walk(p.store.Dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode()&0o077 != 0 {
			t.Errorf("%s has mode %v", path, info.Mode())
		}
		return err
	}))
}

func TestTake_RefusesAStoreInsideTheProject(t *testing.T) {
	p := newProject(t, "a.py")
	if _, _, err := (Store{Dir: filepath.Join(p.root, "store")}).Take(t.Context(), p.selectIn("")); err == nil {
		t.Error("the snapshot was taken")
	}
}

func TestNoteWrite_KeepsTheLatestNoteOfEachPath(t *testing.T) {
	p := newProject(t, "features.json", "a.py")
	_, m := p.take()
	for _, want := range []Write{
		{Path: "features.json", Job: "1000_25", Base: -1, Since: 2, Until: 1 << 62},
		{Path: "features.json", Job: "7", Since: 3, Until: 4, IsRemoved: true},
		{Path: "new file.json", Job: "8"},
	} {
		p.must(p.store.NoteWrite(m, &want))
		if got, err := p.store.Written(m, want.Path); err != nil || got == nil || *got != want {
			t.Errorf("got %+v and %v, want %+v", got, err, want)
		}
	}
	if got, err := p.store.WrittenFiles(m); err != nil || !slices.Equal(got, []string{"features.json"}) {
		t.Errorf("the written files are %q, with the error %v", got, err)
	}
}

func TestCompare_ListsEachKindOfChange(t *testing.T) {
	p := newProject(t, "edited.py", "gone.py", "run.sh", "touched.py")
	p.shell("commit")
	_, m := p.take()
	p.rememberHashes(m)
	p.shell("echo x >> edited.py; rm gone.py; chmod +x run.sh; touch touched.py new.py; commit; touch result.csv")
	changes, err := p.store.Compare(t.Context(), m)
	p.must(err)
	var got []string
	for _, c := range changes {
		got = append(got, fmt.Sprint(c.Path, " ", c.Kind))
	}
	if want := []string{"edited.py modified", "gone.py deleted", "new.py added", "run.sh mode_changed"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestClean_RemovesOnlyOldSnapshotsWithoutJobs(t *testing.T) {
	p := newProject(t, "shared.py")
	ids := map[string]string{}
	for _, version := range []string{"unused", "pending", "recent"} {
		p.write("a.py", version)
		var m *Manifest
		ids[version], m = p.take()
		for _, path := range []string{"a.py", "made.py", version + ".json"} {
			p.must(p.store.NoteWrite(m, &Write{Path: path, Job: "1"}))
		}
		if version == "pending" {
			p.age(expired)
		}
	}
	p.cleanFully(ids["pending"])
	p.cleanFully() // the job has ended, and may be rerun
	p.checkContent(ids["pending"], "a.py", "pending")
	p.checkContent(ids["recent"], "a.py", "recent")
	if _, err := p.store.Keep(ids["unused"]); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the unused snapshot: %v", err)
	}
	if objects, notes := p.stored(objectsDir), p.stored(writesDir); len(objects) != 3 || len(notes) != 3 {
		t.Errorf("the store holds %q and %q", objects, notes)
	}
	p.age(expired)
	p.cleanFully()
	if got := p.stored(""); len(got) > 0 {
		t.Errorf("in the end, the store holds %q", got)
	}
}

func TestClean_DeletesNoResult(t *testing.T) {
	p := newProject(t, "a.py", "outputs/model.pt")
	p.take()
	results := []string{filepath.Join(p.root, "a.py"), filepath.Join(p.root, "outputs/model.pt")}
	for _, dir := range []string{"", listsDir, "objects/0", tempDir, hashesDir, trashDir, "trash/x", writesDir, "writes/x"} {
		results = append(results, filepath.Join(p.store.Dir, dir, "model.pt"))
		p.must(p.store.put(results[len(results)-1], []byte("weights")))
	}
	p.age(expired)
	p.cleanFully()
	for _, path := range results {
		if !exists(path) {
			t.Errorf("%s is gone", path)
		}
	}
}

func TestClean_DoesNothingIfTheJobsAreUnknown(t *testing.T) {
	p := newProject(t, "a.py")
	p.take()
	p.age(expired)
	before := p.stored("")
	if err := p.store.Clean(time.Now(), func() ([]string, error) { return nil, fs.ErrClosed }); !errors.Is(err, fs.ErrClosed) {
		t.Errorf("got %v", err)
	}
	if after := p.stored(""); !slices.Equal(after, before) {
		t.Errorf("the store went from %q to %q", before, after)
	}
}

// A cleaning decides, and acts at any later time. These are the points at which an old snapshot may be used again meanwhile.
func TestClean_SparesASnapshotThatIsUsedAgainMeanwhile(t *testing.T) {
	uses := map[string]func(p *project, id string) string{
		"submitted again": func(p *project, _ string) string {
			id, _ := p.take()
			return id
		},
		"submitted with a new file": func(p *project, _ string) string {
			p.write("b.py", "")
			id, _ := p.take()
			return id
		},
		"rerun": func(p *project, id string) string {
			_, err := p.store.Keep(id)
			p.must(err)
			return id
		},
	}
	for name, use := range uses {
		for _, isInTrash := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", isInTrash), func(t *testing.T) {
				p := newProject(t, "a.py")
				id, m := p.take()
				p.rememberHashes(m)
				p.age(expired)
				if isInTrash {
					p.clean()
					p.age(cleaningInterval)
				}
				trash, err := p.store.listTrash()
				p.must(err)
				needed, err := p.store.findNeeded(time.Now(), nil, trash)
				p.must(err)

				id = use(p, id)
				p.must(p.store.emptyTrash(time.Now(), trash, needed))
				p.must(p.store.setAside(time.Now(), needed))
				p.checkContent(id, "a.py", "a.py\n")
				p.cleanFully()
				p.checkContent(id, "a.py", "a.py\n")
				if got := p.stored(trashDir); len(got) > 0 {
					t.Errorf("the trash still holds %q", got)
				}
			})
		}
	}
}

func TestClean_RunsBesideSubmissionsAndOtherCleanings(t *testing.T) {
	p := newProject(t)
	for i := range 20 {
		p.write(fmt.Sprint(i, ".py"), fmt.Sprint(i))
	}
	selection := p.selectIn("")
	for range 20 {
		_, m := p.take()
		p.rememberHashes(m)
		p.age(expired)
		var all sync.WaitGroup
		ids, failures := make([]string, 3), make([]error, 6)
		for i := range 3 {
			all.Go(func() { failures[i] = p.store.Clean(time.Now(), func() ([]string, error) { return nil, nil }) })
			all.Go(func() { ids[i], _, failures[3+i] = p.store.Take(t.Context(), new(*selection)) })
		}
		all.Wait()
		p.must(errors.Join(failures...))
		p.cleanFully()
		for _, id := range ids {
			p.checkContent(id, "7.py", "7")
		}
	}
}

func TestClaimCleaning_OnceADay(t *testing.T) {
	p := newProject(t)
	got := []bool{p.store.ClaimCleaning(time.Now()), p.store.ClaimCleaning(time.Now())}
	p.age(cleaningInterval)
	got = append(got, p.store.ClaimCleaning(time.Now()), p.store.ClaimCleaning(time.Now()))
	if !slices.Equal(got, []bool{false, false, true, false}) {
		t.Errorf("got %v", got)
	}
}

// BenchmarkTake measures a snapshot of a Git repository after an edit of one file.
func BenchmarkTake(b *testing.B) {
	for _, count := range []int{2000, 100_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			p := newProject(b)
			padding := strings.Repeat("#", 18_000_000/count)
			for i := range count {
				p.write(fmt.Sprintf("pkg%d/m%d.py", i/50, i), fmt.Sprint(i, padding))
			}
			p.shell("commit; sleep 2; git status")
			began := time.Now()
			p.take()
			first := time.Since(began)
			for i := 0; b.Loop(); i++ {
				p.write("pkg0/m0.py", fmt.Sprint(i))
				p.take()
			}
			b.ReportMetric(first.Seconds(), "s-first")
		})
	}
}
