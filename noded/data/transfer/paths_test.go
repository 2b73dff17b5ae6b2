package transfer

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"muster/internal/sharedpath"
	"muster/job"
)

// sharedTree runs a script in a new directory. Its function theirs gives files to another user.
func sharedTree(t *testing.T, script string) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root to create the files of another user")
	}
	cmd := exec.Command("sh", "-ec", `umask 22; theirs() { chown -h 1001 "$@"; }; mkdir -m 1777 shared; mkdir -m 775 team; `+script)
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return cmd.Dir
}

func TestStageOut_OthersCannotDivertResults(t *testing.T) {
	sum := sha256.Sum256([]byte("18.0/n1/logs"))
	partial := fmt.Sprintf("shared/.partial-%x", sum[:8])
	for _, c := range []struct{ name, script, to, want string }{
		{"temporary directory", "p=" + partial + "; mkdir -m 777 $p; ln -s ../../loot $p/tb; theirs $p $p/tb", "shared/logs", "shared/logs"},
		{"destination is a link", "ln -s ../loot shared/logs; theirs shared/logs", "shared/logs", ""},
		{"link above it", "ln -s ../loot team/18; theirs team/18", "team/18/new/", ""},
		{"link in a planted directory", "mkdir shared/18; ln -s ../../loot shared/18/a; theirs shared/18 shared/18/a", "shared/18/a/", ""},
		{"link below it", "mkdir team/logs; ln -s ../../loot team/logs/tb; theirs team/logs/tb", "team/", ""},
		{"planted destination", "mkdir -m 777 shared/logs; theirs shared/logs", "shared/logs", ""},
		{"own link", "ln -s ../team shared/logs", "shared/logs", "team"},
		{"link of the directory's owner, as root", "ln -s ../shared team/a; theirs team team/a", "team/a/", ""},
		{"colleague's directory", "mkdir -m 775 team/logs; theirs team/logs", "team/logs", "team/logs"},
		{"named drop box", "mkdir -p shared/a; mkdir -m 733 shared/a/in; theirs -R shared/a", "shared/a/in/", "shared/a/in/logs"},
		{"destination that is open to a group", "mkdir -m 770 shared/logs; theirs shared/logs", "shared/logs", ""},
		{"parent that is open to a group", "mkdir -m 770 shared/18; theirs shared/18", "shared/18/", ""},
		{"new directory in one whose mode does not show an ACL", "mkdir -m 700 shared/18; theirs shared/18", "shared/18/new/", ""},
		{"directory that is open to a group below the destination", "mkdir -m 770 shared/logs; theirs shared/logs", "shared/", ""},
		{"own directory in an open one", "mkdir shared/logs", "shared/logs", "shared/logs"},
		{"planted parent", "mkdir -m 777 shared/18; theirs shared/18", "shared/18/", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := sharedTree(t, "mkdir -p loot scratch/logs/tb; printf x >scratch/logs/tb/events; "+c.script)
			out := []job.FileCopy{{From: "logs", To: dir + "/" + c.to}}
			err := newStager(&Request{Attempt: "18.0", Node: "n1", Scratch: dir + "/scratch", Staging: job.Staging{Out: out}}).stageOut(t.Context())
			wantTree(t, dir+"/loot", map[string]string{})
			switch {
			case c.want == "" && (err == nil || !strings.Contains(err.Error(), "UID 1001")), c.want != "" && err != nil:
				t.Errorf("got the error %v", err)
			case c.want != "":
				wantTree(t, dir+"/"+c.want, map[string]string{"tb/events": "x"})
			}
		})
	}
}

// An earlier job may have copied the link from another user's data.
func TestStageOut_FollowsNoOwnLinkBelowDestination(t *testing.T) {
	dir := writeTree(t, t.TempDir(), map[string]string{"scratch/data/d/key": "theirs", "ssh/key": "mine", "results/data/d": "-> ../../ssh"})
	out := []job.FileCopy{{From: "data", To: dir + "/results/"}}
	err := newStager(&Request{Scratch: dir + "/scratch", Staging: job.Staging{Out: out}}).stageOut(t.Context())
	if !errors.Is(err, sharedpath.ErrPlanted) {
		t.Errorf("got %v, want a refusal", err)
	}
	wantTree(t, dir+"/ssh", map[string]string{"key": "mine"})
}

func TestListTree_RefusesDirectorySwappedForLink(t *testing.T) {
	dir := writeTree(t, t.TempDir(), map[string]string{"shared/data/a": "", "home/data/key": ""})
	from, err := sharedpath.ResolveSource(dir + "/shared/data")
	if err := errors.Join(err, os.Rename(dir+"/shared", dir+"/old"), os.Symlink("home", dir+"/shared")); err != nil {
		t.Fatal(err)
	}
	if entries, err := new(treeCopy).list(from.Place); err == nil {
		t.Errorf("listed %+v", entries)
	}
}

func TestStageIn_OthersLinksDoNotReachPrivateFiles(t *testing.T) {
	for script, wantRefusal := range map[string]bool{
		"ln -s ../home/token team/data":                                       true,
		"mkdir team/data; ln -s $PWD/home/token team/data/a":                  true,
		"mkdir team/data mine; ln -s $PWD/mine team/data/a":                   true,
		"theirs team; ln -s ../home/token team/data":                          true,
		"mkdir team/v3; touch team/v3/a; ln -s v3 team/data":                  false,
		"mkdir -m 770 set; chown 1002:1002 set; ln -s ../set team/data":       true, // only root could read it
		"mkdir team/data; ln -s /bin/sh /gone team/data":                      false,
		"mkdir team/data; ln -s / team/data/a":                                true,
		"mkdir -p team/data/results; ln -s .. team/data/results/a":            true,
		"ln -s .. team/data":                                                  true,
		"mkdir team/data; ln -s ../../home/token team/data/a":                 true,
		"mkdir team/v2; theirs team/v2; ln -s v2 team/data":                   false,
		"touch team/blob; mkdir team/data; ln -s ../blob team/data/model.bin": false,
	} {
		dir := sharedTree(t, "mkdir -m 700 home; touch home/token; "+script+"; theirs -R team/data")
		err := newStager(&Request{Scratch: t.TempDir(), Staging: job.Staging{In: []string{dir + "/team/data"}}}).stageIn(t.Context())
		if errors.Is(err, sharedpath.ErrPlanted) != wantRefusal || err != nil && !wantRefusal {
			t.Errorf("%s: got %v, want a refusal: %t", script, err, wantRefusal)
		}
	}
}

func TestStageIn_OthersLinksDoNotReachTheJobsOtherFiles(t *testing.T) {
	dir := sharedTree(t, `mkdir -p team/data/sub; cd team/data; ln -s ../secret up; ln -s . here; ln -s here/../secret around
		printf a >a; ln -s ../a sub/inside; ln -s $PWD/sub down; chmod 777 sub; ln -s $PWD/../blob far; printf x >../blob; theirs -R .`)
	req := &Request{Scratch: t.TempDir(), Staging: job.Staging{In: []string{dir + "/team/data"}}}
	if err := newStager(req).stageIn(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantTree(t, req.Scratch+"/data", map[string]string{"here": "-> .", "a": "a", "sub/inside": "a", "down": "-> sub", "far": "x"})
	a, aErr := os.Stat(req.Scratch + "/data/a")
	inside, insideErr := os.Stat(req.Scratch + "/data/sub/inside")
	sub, err := os.Stat(req.Scratch + "/data/sub")
	if err := errors.Join(aErr, insideErr, err); err != nil || !os.SameFile(a, inside) || sub.Mode().Perm() != 0o755 {
		t.Errorf("got %+v, %+v and %+v (%v), want one file and a directory with the mode 0755", a, inside, sub, err)
	}
}

func TestStageIn_DotsDoNotHideAnotherUsersLink(t *testing.T) {
	dir := sharedTree(t, "mkdir -p -m 700 home/sub; chmod 700 home; mkdir bob; ln -s ../home bob/data; theirs -R bob")
	for _, suffix := range []string{"", "/.", "//./", "/sub/.."} {
		if _, err := sharedpath.ResolveSource(dir + "/bob/data" + suffix); !errors.Is(err, sharedpath.ErrPlanted) {
			t.Errorf("data%s: got %v, want a refusal", suffix, err)
		}
	}
}

func TestStageIn_OthersLinksDoNotBringPrivateFilesIntoTheCache(t *testing.T) {
	dir := sharedTree(t, "mkdir home; touch home/key; chmod 600 home/key; ln -s ../home team/data; theirs team/data")
	req := &Request{Attempt: "1.0", Scratch: t.TempDir(), CacheDir: t.TempDir(), CacheBytes: 1 << 20,
		Staging: job.Staging{Datasets: []job.Dataset{{Source: dir + "/team/data"}}}}
	if err := newStager(req).stageIn(t.Context()); !errors.Is(err, sharedpath.ErrPlanted) {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestStageOut_LinksBringOnlyFilesOfTheScratchDirectory(t *testing.T) {
	dir := writeTree(t, t.TempDir(), map[string]string{"home/token": "secret", "scratch/step9": "weights",
		"scratch/out/best": "-> ../step9", "scratch/out/token": "-> ../../home/token"})
	results := t.TempDir()
	req := &Request{Scratch: dir + "/scratch", Staging: job.Staging{Out: []job.FileCopy{{From: "out", To: results + "/"}}}}
	if err := newStager(req).stageOut(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantTree(t, results, map[string]string{"out/best": "weights", "out/token": "-> ../../home/token"})
}

func TestWriteFile_RefusesFileSwappedAfterTheListing(t *testing.T) {
	dir := writeTree(t, t.TempDir(), map[string]string{"public": "", "key": "secret", "data/a": "-> ../key"})
	listed, err := os.Stat(dir + "/public")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (&treeCopy{meter: &meter{}}).writeFile(&treeEntry{from: dir + "/data/a", info: listed}, dir+"/copy"); err == nil {
		t.Error("copied another file than the one that was listed")
	}
}

func TestWithin_RefusesReplacedDirectory(t *testing.T) {
	dir := writeTree(t, t.TempDir(), map[string]string{"results/a": "", "loot/a": ""})
	results, err := sharedpath.ResolveDestination(dir+"/results", false)
	if err := errors.Join(err, os.Rename(dir+"/results", dir+"/old"), os.Symlink("loot", dir+"/results")); err != nil {
		t.Fatal(err)
	}
	if _, _, err := results.Mkdir("tb", 0o700); err == nil || isDir(dir+"/loot/tb") {
		t.Errorf("got %v, want a refusal", err)
	}
}
