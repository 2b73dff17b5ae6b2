package codeview

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"muster/internal/codesnap"
	"muster/noded/shepherd"
)

// folder is a user's project.
type folder struct {
	t     *testing.T
	dir   string
	store codesnap.Store
}

// newFolder returns a repository with the files that a script creates.
func newFolder(t *testing.T, script string) *folder {
	if os.Geteuid() != 0 || shepherd.CheckFUSE() != nil {
		t.Skip("needs root and /dev/fuse")
	}
	for _, program := range []string{"git", "python3"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("needs %s", program)
		}
	}
	f := &folder{t: t, dir: t.TempDir(), store: codesnap.Store{Dir: t.TempDir()}}
	f.run("git init -q\n" + script + "\ngit add -A; git commit -qm first --allow-empty")
	return f
}

// run runs a script in the folder, and returns its output.
func (f *folder) run(script string) string {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", "cd \"$0\"\n"+script, f.dir) // with cmd.Dir, this process would wait for itself
	cmd.Env = append(os.Environ(), "LC_ALL=C", "GIT_CONFIG_GLOBAL=/dev/null", "PYTHONDONTWRITEBYTECODE=",
		"GIT_AUTHOR_NAME=a", "GIT_AUTHOR_EMAIL=a@localhost", "GIT_COMMITTER_NAME=a", "GIT_COMMITTER_EMAIL=a@localhost")
	out, err := cmd.CombinedOutput()
	if err != nil {
		f.t.Errorf("%s: %v\n%s", script, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

func (f *folder) expect(script, want string) {
	f.t.Helper()
	if got := f.run(script); got != want {
		f.t.Errorf("%s: got %q, want %q", script, got, want)
	}
}

func (f *folder) expectError(script, want string) {
	f.t.Helper()
	if got := f.run("if (" + script + "); then echo succeeded; fi"); !strings.Contains(got, want) {
		f.t.Errorf("%s: got %q, want an error with %q", script, got, want)
	}
}

// submit takes a snapshot, and returns its ID.
func (f *folder) submit() string {
	selection, err := codesnap.Select(f.t.Context(), f.dir)
	if err != nil {
		f.t.Fatal(err)
	}
	id, _, err := f.store.Take(f.t.Context(), selection)
	if err != nil {
		f.t.Fatal(err)
	}
	return id
}

// jobView is the folder as a job sees it.
type jobView struct {
	*folder
	project *project
	failed  chan error
}

// start mounts the view of a snapshot beside the folder.
func (f *folder) start(job, id string) *jobView { return f.startWith(job, id, notePatience) }

func (f *folder) startWith(job, id string, patience time.Duration) *jobView {
	v := &jobView{folder: &folder{t: f.t, dir: f.t.TempDir()}, failed: make(chan error, 100)}
	var err error
	v.project, err = openProject(&shepherd.View{Dir: f.dir, Store: f.store.Dir, ID: id, Job: job}, new(notices), func(err error) { v.failed <- err })
	if err != nil {
		f.t.Fatal(err)
	}
	v.project.patience = patience
	server, err := newServer(v.project, v.dir, fuse.MountOptions{DirectMountStrict: true, AllowOther: true})
	if err != nil {
		f.t.Skipf("cannot mount: %v", err)
	}
	go server.Serve()
	f.t.Cleanup(func() { unix.Unmount(v.dir, unix.MNT_DETACH) })
	if err := server.WaitMount(); err != nil {
		f.t.Fatal(err)
	}
	return v
}

// startAfterEdit is like start after a change by the user, but does not wait for a job to claim that change.
func (f *folder) startAfterEdit(job, id, edit string) *jobView {
	f.run("sleep 0.02; " + edit) // file times advance in ticks
	return f.startWith(job, id, 0)
}

func (v *jobView) expectNotices(want ...string) {
	v.t.Helper()
	var out bytes.Buffer
	v.project.notices.attach(&out)
	v.project.notices.attach(nil)
	got := strings.Split(out.String(), "\n")
	isRight := len(got) == len(want)+1
	for i := 0; isRight && i < len(want); i++ {
		isRight = strings.Contains(got[i], want[i])
	}
	if !isRight {
		v.t.Errorf("got the notices %q, want %q", got, want)
	}
}

func TestView_ShowsSubmittedCodeAfterASwitchOfBranches(t *testing.T) {
	f := newFolder(t, "mkdir -p pkg/sub; echo old >pkg/sub/a.py; echo 'echo old' >run.sh; chmod +x run.sh; ln -s pkg/sub/a.py link")
	commit := f.run("git rev-parse HEAD")
	v := f.start("1", f.submit())
	f.run("git checkout -qb other; git rm -qr pkg link; echo 'echo new' >run.sh; git commit -qam second")
	v.expect("cat pkg/sub/a.py link; ./run.sh; find . -name .git -prune -o -print | sort", "old old old . ./link ./pkg ./pkg/sub ./pkg/sub/a.py ./run.sh")
	v.expect("git rev-parse HEAD; git status --porcelain", commit)
	v.run("echo result >pkg/sub/out.txt; mkdir -p outputs/1/2; echo deep >outputs/1/2/log")
	f.expect("cat pkg/sub/out.txt outputs/1/2/log; ls pkg/sub", "result deep out.txt")
	v.expectNotices()
}

func TestView_KeepsTheBytecodeOfVersionsApart(t *testing.T) {
	f := newFolder(t, "echo __pycache__ >.gitignore")
	var views []*jobView
	for i := range 3 {
		f.run(fmt.Sprintf("echo 'print(%d)' >model.py; touch -d @1700000000.%[1]d model.py; python3 -c 'import model'", i))
		views = append(views, f.start("1", f.submit()))
	}
	for i, v := range views {
		v.expect("python3 -c 'import model'; ls", fmt.Sprint(i, " model.py"))
	}
}

func TestView_HidesNewModulesBesideFrozenCode(t *testing.T) {
	f := newFolder(t, `mkdir plugins; echo 'print("old")' >model.py; touch plugins/a.py plugins/_version.py; echo _version.py >.gitignore`)
	id := f.submit()
	v := f.start("1", id)
	f.run(`echo hers >plugins/b.py; mkdir model extra; echo 'print("new")' | tee model/__init__.py >extra/__init__.py; touch new.yaml`)
	v.expect("ls plugins; python3 -c 'import model'", "_version.py a.py old")
	v.expectError("echo job >plugins/b.py", "Permission denied")
	f.expect("cat plugins/b.py", "hers")
	v.expectNotices("plugins/b.py is hidden", "may not change plugins/b.py")

	v.expect("python3 -c 'import extra'; cat new.yaml plugins/_version.py", "new")
	v.expectNotices("extra/__init__.py is not in the job's snapshot", "new.yaml is not in")

	v.expect("echo made >plugins/c.py; echo moved >tmp; mv tmp plugins/d.py; cat plugins/c.py", "made")
	f.start("1", id).expect("cat plugins/c.py plugins/d.py", "made moved") // another node
}

func TestView_KeepsTheAppendsOfAllJobs(t *testing.T) {
	f := newFolder(t, "echo header >tracked.csv")
	id := f.submit()
	var tasks sync.WaitGroup
	for task := range 4 {
		v := f.start(fmt.Sprint("1_", task), id)
		tasks.Go(func() {
			v.run("exec 3>>new.csv; for i in $(seq 300); do echo line $i >&3; echo line $i >>tracked.csv; done")
		})
	}
	tasks.Wait()
	f.expect("grep -cx 'line [0-9]*' new.csv tracked.csv; head -1 tracked.csv", "new.csv:1200 tracked.csv:1200 header")
}

func TestView_PassesAWriteOfAFrozenFileOnToEarlierJobs(t *testing.T) {
	for _, write := range []string{"echo fresh >features.json", "sed -i s/old/fresh/ features.json", "rm features.json; echo fresh >features.json",
		`python3 -c 'f = open("features.json", "r+"); f.write("fresh\n")'`, "truncate -s0 features.json; echo fresh >>features.json"} {
		f := newFolder(t, "echo old >features.json")
		id := f.submit()
		writer, running := f.start("1", id), f.start("2", id)
		running.expect("cat features.json", "old")
		writer.expect("cat features.json; "+write+"; cat features.json", "old fresh")
		f.expect("cat features.json", "fresh")
		for _, v := range []*jobView{running, f.start("3", id)} {
			v.expect("cat features.json", "fresh")
			v.expectNotices("features.json has been written by job 1")
		}
		writer.expectNotices()
		later := f.startAfterEdit("4", f.submit(), "echo edited >features.json")
		later.expect("cat features.json", "fresh")
	}
}

func TestView_KeepsAnEditFromEarlierJobsAlthoughAJobHasWrittenTheFile(t *testing.T) {
	for edit, want := range map[string]string{"echo edited >m.py": "edited", "rm m.py": "v1"} {
		f := newFolder(t, "echo v1 >m.py")
		first := f.submit()
		f.start("1", first).run("echo formatted >>m.py; echo made >made.py")
		rerun := f.startAfterEdit("2", first, edit+"; echo edited >made.py")
		rerun.expect("cat m.py; ls", "v1 m.py")

		f.startAfterEdit("3", f.submit(), "true").run("[ -e m.py ] || echo v1 >m.py; echo formatted >>m.py")
		f.expect("cat m.py", want+" formatted")
		f.startAfterEdit("4", first, "true").expect("cat m.py", "v1")
	}
}

func TestView_FollowsAResultThatWasSubmittedWhileAJobWroteIt(t *testing.T) {
	for _, save := range []string{"echo $n >ck/tmp; mv ck/tmp ck/state.json", "echo $n >ck/state.json", "rm -f ck/state.json; echo $n >>ck/state.json"} {
		f := newFolder(t, "touch train.py")
		first := f.start("1", f.submit())
		first.run("mkdir ck; n=2; " + save)
		chained := f.submit()
		first.run("sleep 0.02; n=4; " + save)
		f.start("2", chained).expect("cat ck/state.json; n=8; "+save, "4")
		f.expect("cat ck/state.json", "8")
		f.start("3", chained).expect("cat ck/state.json", "8")
	}
}

func TestView_KeepsTheAppendsOfJobsWithDifferentSnapshots(t *testing.T) {
	f := newFolder(t, "echo header >results.csv")
	first := f.submit()
	f.start("1_0", first).run("echo a >>results.csv")
	f.start("2", f.submit()).run("echo b >>results.csv")
	f.start("1_1", first).run("echo c >>results.csv")
	f.expect("cat results.csv", "header a b c")
}

func TestView_FollowsAFileThatAnotherJobKeepsOpen(t *testing.T) {
	f := newFolder(t, "echo header >log.json")
	id := f.submit()
	writer, reader := f.start("1", id), f.start("2", id)
	writer.expect(`python3 -c 'import os; fd = os.open("log.json", os.O_WRONLY | os.O_APPEND); os.write(fd, b"line"); print(open("`+reader.dir+`/log.json").read())'`, "header line")
}

func TestView_RefusesToDestroyAnEdit(t *testing.T) {
	f := newFolder(t, "echo old >config.yaml")
	v := f.start("1", f.submit())
	f.run("echo edited >config.yaml")
	for _, write := range []string{"sed -i s/old/job/ config.yaml", "echo job >config.yaml", "echo job >>config.yaml", "rm config.yaml", "mv config.yaml other", "truncate -s0 config.yaml"} {
		v.expectError(write, "Permission denied")
	}
	f.expect("cat config.yaml", "edited")
	v.expect("cat config.yaml", "old")
	v.expectNotices("config.yaml has changed since the job was submitted; the job reads it as it was", "may not change config.yaml")
}

func TestView_ChangingTheModeDoesNotThawAFile(t *testing.T) {
	f := newFolder(t, "echo 'echo old' >run.sh")
	v := f.start("1", f.submit())
	v.run("chmod +x run.sh")
	f.run("echo 'echo new' >run.sh")
	v.expect("./run.sh", "old")
}

func TestView_RemovesAndMovesFrozenFiles(t *testing.T) {
	f := newFolder(t, "mkdir a b; echo 1 >a/one; echo 2 >b/two; echo 3 >three; echo 4 >gone")
	v := f.start("1", f.submit())
	f.run("rm gone")
	v.expectError("rmdir a", "not empty")
	v.expect("rm -r a; mkdir a; echo 5 >a/five; mv b c; mv three drei; echo 6 >>gone; cat c/two drei; ls", "2 3 a c drei gone")
	f.expect("cat a/five c/two drei gone; ls", "5 2 3 4 6 a c drei gone")
}

func TestView_GitsStateIsReadOnly(t *testing.T) {
	f := newFolder(t, "touch a.py")
	v := f.start("1", f.submit())
	v.expectError("git commit --allow-empty -m job", "Read-only file system")
	v.expectError("echo >.git/HEAD", "Read-only file system")
	v.expect("git clone -q . clone; git -C clone commit -q --allow-empty -m job; git -C clone rev-list --count HEAD", "2")
}

func TestView_FailsTheJobIfTheStoreIsDamaged(t *testing.T) {
	f := newFolder(t, "echo old >a.py")
	id := f.submit()
	v := f.start("1", id)
	object := f.store.ObjectPath(v.project.files["a.py"].Hash)
	f.run("echo bad >" + object)
	v.expectError("cat a.py", "Input/output error")
	if err := <-v.failed; !strings.Contains(err.Error(), "a.py is damaged") {
		t.Errorf("got %v", err)
	}
	f.run("rm " + object)
	if _, err := openProject(&shepherd.View{Dir: f.dir, Store: f.store.Dir, ID: id}, nil, nil); err == nil || !strings.Contains(err.Error(), "copy of a.py") {
		t.Errorf("opening a snapshot without one of its files: got %v", err)
	}
}

func TestView_RefusesOtherUsers(t *testing.T) {
	f := newFolder(t, "echo secret >a.py")
	v := f.start("1", f.submit())
	for _, call := range []string{`open("a.py")`, `os.listdir(".")`, `open("new", "w")`, `os.unlink("a.py")`, `os.chmod("a.py", 0o777)`} {
		v.expectError("python3 -Ic 'import os; os.seteuid(65534); "+call+"'", "Permission denied")
	}
}

func TestView_FollowsFilesThatOthersReplace(t *testing.T) {
	f := newFolder(t, "")
	v := f.start("1", f.submit())
	v.expect("test ! -e latest", "")
	for _, text := range []string{"1", "longer", "2"} {
		f.run("echo " + text + " >tmp; mv tmp latest")
		v.expect("cat latest", text)
	}
	v.expect("exec 3<latest; rm latest; cat /dev/fd/3; echo a >one; ln one two; echo b >>two; cat one", "2 a b")
}

func TestView_LocksExcludeOtherJobs(t *testing.T) {
	f := newFolder(t, "")
	id := f.submit()
	a, b := f.start("1", id), f.start("2", id)
	a.expect("flock lock sh -c 'flock -n "+b.dir+"/lock true || echo busy'; flock -w 30 "+b.dir+"/lock echo free", "busy free")
	a.expect(`python3 -c '
import fcntl, os, subprocess
def probe(): print(subprocess.call(["python3", "-c", "import fcntl; fcntl.lockf(open(\"`+b.dir+`/lock\", \"r+\"), fcntl.LOCK_EX | fcntl.LOCK_NB)"], stderr=subprocess.DEVNULL), flush=True)
one, two = open("lock", "r+"), open("lock", "r+")
fcntl.lockf(one, fcntl.LOCK_EX); fcntl.lockf(two, fcntl.LOCK_EX | fcntl.LOCK_NB); probe()
two.close(); probe()'`, "1 0")

	const insert = `python3 -c '
import sqlite3
db = sqlite3.connect("study.db", timeout=50, isolation_level=None)
db.execute("pragma synchronous = off")
db.execute("create table if not exists trial (n)")
for i in range(50): db.execute("insert into trial select count(*) from trial")'`
	var writers sync.WaitGroup
	for _, place := range []*folder{a.folder, a.folder, b.folder, f} {
		writers.Go(func() { place.run(insert) })
	}
	writers.Wait()
	f.expect(`python3 -c 'import sqlite3; print(*sqlite3.connect("study.db").execute("select count(distinct n) from trial").fetchone())'`, "200")
}

// Like fsx, this compares a file with a model after random operations. It begins as a frozen file.
func TestView_RandomOperationsMatchAModel(t *testing.T) {
	const maxSize = 300_000
	f := newFolder(t, "seq 20000 >data")
	v := f.start("1", f.submit())
	model, _ := os.ReadFile(filepath.Join(f.dir, "data"))
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	open := func(flags int) *os.File {
		file, err := os.OpenFile(filepath.Join(v.dir, "data"), flags, 0)
		must(err)
		t.Cleanup(func() { file.Close() })
		return file
	}
	reader := open(os.O_RDONLY)
	files := []*os.File{open(os.O_RDWR), open(os.O_WRONLY)}
	appender := open(os.O_WRONLY | os.O_APPEND)
	source := rand.NewChaCha8([32]byte{})
	random := rand.New(source)
	resize := func(size int) { model = append(model, make([]byte, max(size-len(model), 0))...)[:size] }
	for step := range 3000 {
		offset, data := random.IntN(maxSize), make([]byte, 1+random.IntN(20_000))
		source.Read(data)
		switch file := files[random.IntN(2)]; random.IntN(6) {
		case 0, 1:
			_, err := file.WriteAt(data, int64(offset))
			must(err)
			resize(max(len(model), offset+len(data)))
			copy(model[offset:], data)
		case 2:
			must(file.Truncate(int64(offset)))
			resize(offset)
		case 3:
			_, err := appender.Write(data)
			must(err)
			model = append(model, data...)
		default:
			n, _ := reader.ReadAt(data, int64(offset))
			if want := model[min(offset, len(model)):min(offset+len(data), len(model))]; !bytes.Equal(data[:n], want) {
				t.Fatalf("step %d: the %d bytes at %d differ from the model's %d", step, n, offset, len(want))
			}
		}
	}
	// A page fault of this process could wait for its own server.
	v.run(`python3 -c 'import mmap; f = open("data", "r+b"); m = mmap.mmap(f.fileno(), 0); m[:6] = b"mapped"; m.flush()'`)
	copy(model, "mapped")
	if got, _ := os.ReadFile(filepath.Join(f.dir, "data")); !bytes.Equal(got, model) {
		t.Error("the real file differs from the model")
	}
}
