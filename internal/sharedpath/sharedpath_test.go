package sharedpath

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

func TestOnlyRootRefusesTheLinkOfADirectorysOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	const owner, third, user = 1001, 1002, 1003
	dir := t.TempDir()
	link, target := dir+"/link", dir+"/target"
	err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o755), os.Mkdir(target, 0o770), os.Symlink("target", link),
		os.Chown(dir, owner, owner), os.Lchown(link, owner, owner), os.Chown(target, third, third))
	if err != nil {
		t.Fatal(err)
	}
	resolve := func() [2]error {
		_, sourceErr := ResolveSource(link)
		_, err := ResolveDestination(link, false)
		return [2]error{sourceErr, err}
	}
	if errs := resolve(); !errors.Is(errs[0], ErrPlanted) || !errors.Is(errs[1], ErrPlanted) {
		t.Errorf("root: got %v, want refusals", errs)
	}
	result := make(chan [2]error)
	go func() {
		runtime.LockOSThread() // the thread ends with the goroutine, and its identity with it
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, math.MaxUint32, user, math.MaxUint32); errno != 0 {
			result <- [2]error{errno}
			return
		}
		result <- resolve()
	}()
	if errs := <-result; errs != [2]error{} {
		t.Errorf("an ordinary user: got %v", errs)
	}
}
