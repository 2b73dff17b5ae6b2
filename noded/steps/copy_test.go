package steps

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"syscall"
	"testing"

	"muster/api"
)

func TestRestrictToCopy(t *testing.T) {
	for _, args := range [][]string{nil, {"id"}, {"/bin/sh", "-c", "id", api.CopyProgram}} {
		if _, err := restrictToCopy(&api.StepStart{Programs: []api.Program{{Args: args}}}); err == nil {
			t.Errorf("a hidden step may run %q", args)
		}
	}
	got, err := restrictToCopy(&api.StepStart{
		Programs: []api.Program{{Args: []string{api.CopyProgram, "to"}, Ranks: []uint32{7}}, {Args: []string{"id"}}},
		Env:      []byte("LD_PRELOAD=mine.so\x00"), MPI: "pmix", TaskProlog: "mine", Dir: "/work",
	})
	want := &api.StepStart{
		Programs: []api.Program{{Args: []string{"/bin/sh", "-c", copyScript, api.CopyProgram, "to"}}},
		Env:      []byte(copyEnvironment), Dir: "/work",
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestCopyScript_LeavesNothingWhenInterrupted(t *testing.T) {
	dir := t.TempDir()
	cmd := exec.Command("/bin/sh", "-c", copyScript, api.CopyProgram, filepath.Join(dir, "file"), "", "600")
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
