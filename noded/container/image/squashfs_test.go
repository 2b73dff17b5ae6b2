package image

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"syscall"
	"testing"
	"time"

	"muster/test/framework/images"
)

func requireTools(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := findTool(name); err != nil {
			t.Skip(err)
		}
	}
}

// save writes a squashfs file with a file /name.
func save(t *testing.T, path, name string) {
	t.Helper()
	root := t.TempDir()
	images.WriteFiles(t, root, images.Files{"name": {Data: name}})
	must(t, Save(t.Context(), root, Config{}, Changes{}, path, Options{Notify: func(string) {}}))
}

// hostileSquashfs returns an image with devices, a setuid file, foreign owners and files without
// permissions.
func hostileSquashfs(t *testing.T, extra ...string) string {
	path := filepath.Join(t.TempDir(), "image.sqsh")
	args := []string{t.TempDir(), path, "-mem", "64M", "-mkfs-time", "0", "-all-time", "0", "-noD", "-noF", "-noI"}
	for _, file := range append(extra, "disk b 666 0 0 8 0", "null c 666 0 0 1 3", "closed d 0 7 7", "closed/file f 0 7 7 echo",
		"su f 6755 0 0 echo") {
		args = append(args, "-p", file)
	}
	mksquashfs, err := findTool("mksquashfs")
	must(t, err)
	if out, err := exec.Command(mksquashfs, args...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return path
}

func TestSave_WritesThroughNoLinkInThePlaceOfItsFile(t *testing.T) {
	requireTools(t, "mksquashfs")
	dir := t.TempDir()
	images.WriteFiles(t, dir, images.Files{"thesis": {Data: "mine"}})
	output, err := createBeside(dir + "/saved.sqsh")
	must(t, err)
	defer output.Close()
	must(t, os.Rename(output.Name(), dir+"/moved"))
	must(t, os.Symlink("thesis", output.Name()))
	meter := newMeter(saving, output.Name(), Options{Notify: func(string) {}})
	defer meter.stop(nil)
	must(t, writeSquashfs(t.Context(), t.TempDir(), Config{}, Changes{}, output, meter))
	wantFile(t, dir, "thesis", "mine")
}

func TestSave(t *testing.T) {
	requireTools(t, "mksquashfs", "unsquashfs")
	root := t.TempDir()
	images.WriteFiles(t, root, images.Files{
		environmentFile: {Data: "A=old\n"},
		rcFile:          {Link: "/missing"},
		"etc/other":     {Data: "other"},
		"opt/" + rcFile: {Data: "nested"},
	})
	before := listTree(t, root)
	path := filepath.Join(t.TempDir(), "saved.sqsh")
	config := Config{Env: []string{"A=new", "B=two\nlines"}, WorkDir: "/work $dir", Entrypoint: []string{"/init"}}
	must(t, CheckSave(path))
	wantEmptyDir(t, filepath.Dir(path))
	must(t, Save(t.Context(), root, config, Changes{}, path, Options{Notify: func(string) {}}))
	if after := listTree(t, root); after != before {
		t.Errorf("Save changed the root from %q to %q", before, after)
	}

	n := newNode(t)
	first := n.open(t, path)
	wantFile(t, first.Layers[0], "etc/other", "other")
	wantFile(t, first.Layers[0], "opt/"+rcFile, "nested")
	config.Entrypoint = rcEntrypoint
	if !reflect.DeepEqual(first.Config, config) {
		t.Errorf("Config = %+v, want %+v", first.Config, config)
	}
	if again := n.open(t, path); again.Layers[0] != first.Layers[0] {
		t.Error("an unchanged file was unpacked again")
	}

	save(t, path, "second")
	wantFile(t, n.open(t, path).Layers[0], "name", "second")
	must(t, os.Remove(path))
	n.fail(t, path, "no such file")
	n.opts.Version = first.Version
	wantFile(t, n.open(t, path).Layers[0], "etc/other", "other")
}

func TestSave_Errors(t *testing.T) {
	requireTools(t, "mksquashfs")
	dir := t.TempDir()
	for path, want := range map[string]string{dir: "not a regular file", dir + "/missing/a.sqsh": "choose an existing directory"} {
		wantContains(t, fmt.Sprint(CheckSave(path)), path, want)
	}
	root := t.TempDir()
	images.WriteFiles(t, root, images.Files{"etc": {}})
	wantContains(t, fmt.Sprint(Save(t.Context(), root, Config{}, Changes{}, dir+"/a.sqsh", Options{Notify: func(string) {}})), "not a directory")
	wantEmptyDir(t, dir)
}

func TestOpen_UnpackedSquashfs(t *testing.T) {
	requireTools(t, "mksquashfs", "unsquashfs")
	// unsquashfs restores devices and owners if it appears to be root.
	for name, uid := range map[string]int{"host": -1, "remapped": 0, "unprivileged": 1000} {
		t.Run(name, func(t *testing.T) {
			if uid >= 0 && !inNamespace(t, uid) {
				return
			}
			n := newNode(t)
			root := n.open(t, hostileSquashfs(t)).Layers[0]
			if got, want := listTree(t, root), "drwx------ closed, -r-------- closed/file, -rwxr-xr-x su"; got != want {
				t.Errorf("unpacked %q, want %q", got, want)
			}
			wantOwned(t, root+"/closed/file")
		})
	}

	n := newNode(t)
	path := hostileSquashfs(t, fmt.Sprintf("zeros f 644 0 0 head -c %d /dev/zero", testCacheBytes))
	n.fail(t, path, "larger than the node's cache")
	must(t, os.Truncate(path, 2*superblockBytes))
	n.fail(t, path, "check that the file is complete")
	wantEmptyDir(t, n.dir)
}

func wantOwned(t *testing.T, path string) {
	t.Helper()
	var stat syscall.Stat_t
	must(t, syscall.Lstat(path, &stat))
	if int(stat.Uid) != os.Geteuid() || int(stat.Gid) != os.Getegid() {
		t.Errorf("%s belongs to %d:%d", path, stat.Uid, stat.Gid)
	}
}

func TestOpen_OverwrittenSquashfs(t *testing.T) {
	requireTools(t, "mksquashfs", "unsquashfs")
	// The two files differ in neither size, times nor superblock.
	build := func(text string) []byte {
		data, err := os.ReadFile(hostileSquashfs(t, "name f 644 0 0 printf "+text))
		must(t, err)
		return data
	}
	path := filepath.Join(t.TempDir(), "a.sqsh")
	n := newNode(t)
	var roots []string
	for _, text := range []string{"old", "new"} {
		must(t, os.WriteFile(path, build(text), 0o644))
		must(t, os.Chtimes(path, time.Unix(1, 0), time.Unix(1, 0)))
		roots = append(roots, n.open(t, path).Layers[0])
	}
	wantFile(t, roots[0], "name", "old")
	wantFile(t, roots[1], "name", "new")
}

func TestWrittenBytes(t *testing.T) {
	if _, err := os.Stat("/proc/self/io"); err != nil {
		t.Skip(err)
	}
	_, before := transferredBytes(os.Getpid())
	must(t, os.WriteFile(os.DevNull, make([]byte, 1<<20), 0))
	if _, after := transferredBytes(os.Getpid()); after-before < 1<<20 {
		t.Errorf("counted %d bytes, want at least 1 MiB", after-before)
	}
}

func TestScanTool_ToolLeavesChild(t *testing.T) {
	t.Parallel()
	var got string
	err := scanTool(toolCommand(t.Context(), "/bin/sh", []string{"-c", "echo done; sleep 3 &"}), nil, func(line string) error {
		got += line
		return nil
	})
	if err != nil || got != "done" {
		t.Errorf("got %q, %v, want the output and no error", got, err)
	}
}

func TestSurveyFiles_CountsWhatIsSaved(t *testing.T) {
	root := t.TempDir()
	must(t, os.Mkdir(filepath.Join(root, "omitted"), 0o700))
	for name, text := range map[string]string{"a": "12", "b": "34", "c": "567", "omitted/d": "89", "e": "01", "f": "", "g": "", "h": ""} {
		must(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o600))
	}
	must(t, os.Link(filepath.Join(root, "a"), filepath.Join(root, "link")))
	if got, want := surveyFiles(t.Context(), root, []string{"omitted", "e"}), (fileSurvey{bytes: 7, mostOfOneSize: 2}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
