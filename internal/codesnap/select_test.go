package codesnap

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// project is a folder in a home directory of its own, with a store.
type project struct {
	testing.TB
	root  string
	store Store
}

func newProject(t testing.TB, files ...string) *project {
	home, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", home)
	t.Setenv("GIT_CONFIG_NOSYSTEM", "1")
	p := &project{TB: t, root: filepath.Join(home, "project"), store: Store{Dir: filepath.Join(home, "store")}}
	p.must(os.Mkdir(p.root, 0o755))
	for _, name := range files {
		p.write(name, name+"\n")
	}
	return p
}

func (p *project) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *project) write(name, text string) {
	p.Helper()
	path := filepath.Join(p.root, name)
	p.must(os.MkdirAll(filepath.Dir(path), 0o755))
	p.must(os.WriteFile(path, []byte(text), 0o644))
}

// shell runs commands in the project. They may use commit, which commits everything.
func (p *project) shell(script string) string {
	p.Helper()
	if _, err := exec.LookPath("git"); err != nil {
		p.Skip("requires git")
	}
	cmd := exec.Command("sh", "-ec", "commit() { git init -q -b main; git add -A; git -c gc.auto=0 -c user.name=t -c user.email=t@localhost commit -qm c; }\n"+script)
	cmd.Dir = p.root
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		p.Fatalf("%s: %v\n%s", script, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func (p *project) selectIn(dir string) *Selection {
	p.Helper()
	s, err := Select(p.Context(), filepath.Join(p.root, dir))
	p.must(err)
	return s
}

func (p *project) checkList(what string, got []string, want string) {
	p.Helper()
	if !slices.Equal(got, strings.Fields(want)) {
		p.Errorf("%s: got %q, want %s", what, got, want)
	}
}

func omitted(s *Selection, why Reason) (paths []string) {
	for _, o := range s.Omitted {
		if o.Why == why {
			paths = append(paths, o.Path)
		}
	}
	return paths
}

func TestSelect_TakesTrackedFilesAndUntrackedSources(t *testing.T) {
	p := newProject(t, "train.py", "README", "old.py", "pkg/model.py", "data/set.json", "kept/a.txt", "kept/b.txt", "pkg/__pycache__/m.pyc")
	p.write(".gitignore", "data/\nkept/\n__pycache__/\nlocal.yaml\n")
	commit := p.shell("ln -s train.py link; git init -q; git add -f kept/a.txt; commit; git rev-parse HEAD")
	if s := p.selectIn(""); s.Commit != commit || s.HasEdits {
		t.Errorf("a clean project has commit %q and edits %v", s.Commit, s.HasEdits)
	}
	p.shell("rm old.py; touch new.py local.yaml notes.txt slurm-7.out")
	s := p.selectIn("pkg")
	p.checkList("files", s.Origin().Files, ".gitignore README kept/a.txt link new.py pkg/model.py train.py")
	p.checkList("ignored", s.Ignored, "data")
	p.checkList("left out", omitted(s, NotSource), "notes.txt")
	if s.Root != p.root || !s.HasEdits || len(s.Omitted) != 1 || !find(s.Files, "link").IsLink() {
		t.Errorf("got %+v", s)
	}
}

func TestSelect_CountsEveryKindOfEdit(t *testing.T) {
	for edit, want := range map[string]bool{
		"echo x >> a.py": true, "echo x >> a.py; git add a.py": true, "rm a.py": true, "chmod +x a.py": true, "touch b.py": true,
		"touch a.py": false, "touch result.csv": false,
	} {
		p := newProject(t, "a.py")
		p.shell("commit; " + edit)
		if got := p.selectIn("").HasEdits; got != want {
			t.Errorf("after %s, HasEdits is %v", edit, got)
		}
	}
}

func TestSelect_IncludesSubmodulesAndNestedRepositories(t *testing.T) {
	p := newProject(t, "train.py", "../lib/LICENSE", "../lib/lib.py")
	p.shell("(cd ../lib; commit); git init -q; git -c protocol.file.allow=always submodule -q add ../lib third/lib; commit")
	if p.selectIn("").HasEdits {
		t.Error("a clean submodule counts as an edit")
	}
	p.write("third/lib/lib.py", "edited")
	if !p.selectIn("").HasEdits {
		t.Error("an edit in a submodule does not count")
	}
	p.shell("git clone -q ../lib clone")
	p.checkList("files", p.selectIn("third/lib").Origin().Files, ".gitmodules clone/LICENSE clone/lib.py third/lib/LICENSE third/lib/lib.py train.py")
}

func TestSelect_TakesALinkedWorkTreeAsItsOwnProject(t *testing.T) {
	p := newProject(t, "a.py")
	commit := p.shell("commit; git worktree add -q trees/b; git rev-parse HEAD")
	s := p.selectIn("trees/b")
	if s.Root != filepath.Join(p.root, "trees/b") || s.Commit != commit {
		t.Errorf("got root %s and commit %s", s.Root, s.Commit)
	}
	p.checkList("files", s.Origin().Files, "a.py")
}

func TestSelect_WithoutGitGoesByNamesAndSkipsEnvironments(t *testing.T) {
	p := newProject(t, "train.py", "conf/a.yaml", "Makefile", "weights.pt", "env/pyvenv.cfg", "env/lib/x.py", "conda/conda-meta/x.json", "__pycache__/a.json")
	s := p.selectIn("")
	p.checkList("files", s.Origin().Files, "Makefile conf/a.yaml train.py")
	p.checkList("ignored", s.Ignored, "conda env")
	p.checkList("left out", omitted(s, NotSource), "weights.pt")
	if s.Commit != "" || s.HasEdits {
		t.Errorf("got commit %q and edits %v", s.Commit, s.HasEdits)
	}
}

func TestSelect_SkipsAnEnvironmentThatIsNotIgnored(t *testing.T) {
	p := newProject(t, "train.py")
	p.shell("commit; mkdir -p env/lib .venv/lib; touch env/pyvenv.cfg env/lib/x.py .venv/pyvenv.cfg .venv/lib/x.py; echo '*' > .venv/.gitignore")
	s := p.selectIn("")
	p.checkList("files", s.Origin().Files, "train.py")
	p.checkList("ignored", s.Ignored, ".venv env")
}

func TestSelect_NamesHugeFiles(t *testing.T) {
	p := newProject(t, "train.py", "tracked.bin", "limit.json")
	p.shell("commit; truncate -s 11M tracked.bin big.json; truncate -s 10M limit.json; truncate -s 2G set.tar")
	s := p.selectIn("")
	p.checkList("files", s.Origin().Files, "limit.json train.py")
	p.checkList("too large", omitted(s, TooLarge), "big.json set.tar tracked.bin")
}

func TestSelect_RefusesADataSetThatLooksLikeCode(t *testing.T) {
	p := newProject(t, "train.py")
	p.shell("mkdir shards; cd shards; truncate -s 10M $(seq -f %g.json 110)")
	if _, err := Select(t.Context(), p.root); err == nil || !strings.Contains(err.Error(), "the most are in shards") {
		t.Errorf("got %v", err)
	}
}

func TestTake_NamesUnreadableFiles(t *testing.T) {
	if os.Getuid() == 0 {
		t.Skip("root can read everything")
	}
	for _, setup := range []string{"commit", ":"} {
		p := newProject(t, "train.py", "secret.py")
		p.shell(setup + "; mkdir closed; chmod 0 secret.py closed")
		s := p.selectIn("")
		_, m, err := p.store.Take(t.Context(), s)
		p.must(err)
		p.checkList("unreadable", omitted(s, Unreadable), "closed secret.py")
		if m.CodeFiles() != 1 || !errors.Is(s.Omitted[1].Err, fs.ErrPermission) {
			t.Errorf("got %d files, and left out %v", m.CodeFiles(), s.Omitted)
		}
	}
}

func TestSelect_RefusesTheHomeDirectory(t *testing.T) {
	p := newProject(t, "train.py")
	for _, dir := range []string{filepath.Dir(p.root), filepath.Dir(filepath.Dir(p.root)), "/"} {
		if _, err := Select(t.Context(), dir); err == nil || !strings.Contains(err.Error(), "home directory") {
			t.Errorf("%s: got %v", dir, err)
		}
	}
	p.shell("cd ..; commit") // as for dotfiles
	if s := p.selectIn(""); s.Root != p.root {
		t.Errorf("the project is %s", s.Root)
	}
}

func TestSelect_FailsIfGitDoes(t *testing.T) {
	p := newProject(t, "train.py")
	p.shell("commit; echo damaged > .git/index")
	if _, err := Select(t.Context(), p.root); err == nil || !strings.Contains(err.Error(), "index") {
		t.Errorf("with a damaged index, got %v", err)
	}
	t.Setenv("PATH", "")
	if _, err := Select(t.Context(), p.root); !errors.Is(err, exec.ErrNotFound) {
		t.Errorf("without git, got %v", err)
	}
}

func TestSelect_TakesTheCommitAndFilesOfACopyFromItsOrigin(t *testing.T) {
	p := newProject(t, "README", "pkg/train.py", "notebook.py", "outputs/metrics.json")
	p.write(".gitignore", "outputs/\n")
	p.shell(":")
	p.must(WriteOrigin(p.root, Origin{Commit: "08d3da5", HasEdits: true, Files: []string{".gitignore", "README", "gone.py", "pkg/train.py"}}))
	s := p.selectIn("pkg")
	p.checkList("files", s.Origin().Files, ".gitignore README notebook.py pkg/train.py")
	p.checkList("ignored", s.Ignored, "outputs")
	if s.Commit != "08d3da5" || !s.HasEdits || len(s.Omitted) > 0 {
		t.Errorf("got %+v", s)
	}
	p.must(WriteOrigin(p.root, Origin{Files: []string{"../outside.py"}}))
	if _, err := Select(t.Context(), p.root); err == nil || !strings.Contains(err.Error(), "not inside the project") {
		t.Errorf("with a path outside the project, got %v", err)
	}
}
