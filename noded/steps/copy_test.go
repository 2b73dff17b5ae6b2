package steps

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"muster/api"
)

func TestRestrictToCopy(t *testing.T) {
	for _, args := range [][]string{nil, {"id"}, {"/bin/sh", "-c", "id", api.CopyProgram}} {
		if _, err := restrictToCopy(&api.StepStart{Programs: []api.Program{{Args: args}}}, ""); err == nil {
			t.Errorf("a hidden step may run %q", args)
		}
	}
	got, err := restrictToCopy(&api.StepStart{
		Programs: []api.Program{{Args: []string{api.CopyProgram, "to"}, Ranks: []uint32{7}}, {Args: []string{"id"}}},
		Env:      []byte("LD_PRELOAD=mine.so\x00"), MPI: "pmix", TaskProlog: "mine", Dir: "/work",
	}, "")
	want := &api.StepStart{
		Programs: []api.Program{{Args: []string{"/bin/sh", "-c", copyScript, api.CopyProgram, "", "to"}}},
		Env:      []byte(copyEnvironment), Dir: "/work",
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

// runCopyScript copies a text with the arguments of api.CopyProgram, after the shell has run setup.
func runCopyScript(setup string, args ...string) (output string, err error) {
	cmd := exec.Command("/bin/sh", append([]string{"-c", setup + "\n" + copyScript, api.CopyProgram, ""}, args...)...)
	cmd.Stdin = strings.NewReader("secret")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestCopyScript_TemporaryNameIsUnpredictable(t *testing.T) {
	to := filepath.Join(t.TempDir(), "file")
	if out, err := runCopyScript(`ln -s "$2.stolen" "$2.sbcast.$$"`, to, "keep", "600"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if _, err := os.Stat(to + ".stolen"); err == nil {
		t.Error("the copy has followed a planted link")
	}
}

func TestCopyScript_FollowsNoLinkInThePlaceOfItsFile(t *testing.T) {
	dir := t.TempDir()
	victim := filepath.Join(dir, "victim")
	if err := os.WriteFile(victim, []byte("mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, swap := range []string{`mktemp() { ln -s victim "${2:-$1}"; echo "${2:-$1}"; }`, `cat() { ln -sf victim "$part"; command cat; }`} {
		out, runErr := runCopyScript(swap, filepath.Join(dir, "file"), "force", "755", "1")
		text, _ := os.ReadFile(victim)
		if info, err := os.Stat(victim); err != nil || string(text) != "mine" || info.Mode() != 0o600 || info.ModTime().Unix() == 1 {
			t.Errorf("after %s, the link's target has changed; the copy returned %v: %s", swap, runErr, out)
		}
	}
}

func TestCopyScript_RefusesPlantedDirectories(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("creating another user's files needs root")
	}
	const directory, link = "mkdir -m 777 ", "ln -s . "
	for _, c := range []struct {
		name, create, path, owner, dest, mode, library string
		isAccepted                                     bool
	}{
		{"directory", directory, "to", "1234", "to", "keep", "", false},
		{"directory on a replacement node", directory, "to", "1234", "to", "create", "", false},
		{"link", link, "to", "1234", "to", "force", "", false},
		{"directory of libraries", directory, "to_libs", "1234", "to", "force", "/", false},
		{"link for libraries", link, "to_libs", "1234", "to", "force", "/", false},
		{"directory that is named as one", directory, "to", "1234", "to/", "keep", "", true},
		{"own directory", directory, "to", "0", "to", "keep", "", true},
		{"own directory of libraries", directory, "to_libs", "0", "to", "force", "/", true},
	} {
		setup := fmt.Sprintf("cd '%s' && %s %s && chown -h %s %[3]s || exit 0", t.TempDir(), c.create, c.path, c.owner)
		out, err := runCopyScript(setup, c.dest, c.mode, "600", "", "source", "", c.library)
		if c.isAccepted && (err != nil || out != "") || !c.isAccepted && (err == nil || !strings.Contains(out, "another user")) {
			t.Errorf("%s: got %v, %q; want accepted = %t", c.name, err, out, c.isAccepted)
		}
	}
}

func TestCopyScript_LeavesNothingWhenInterrupted(t *testing.T) {
	dir := t.TempDir()
	cmd := exec.Command("/bin/sh", "-c", copyScript, api.CopyProgram, "", filepath.Join(dir, "file"), "", "600")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := stdin.Write(make([]byte, 4<<20)); err != nil { // more than a pipe holds, so the copy has begun
		t.Fatal(err)
	}
	if err := syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if cmd.Wait() == nil {
		t.Error("the copy succeeded")
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left %v; error %v", left, err)
	}
}
