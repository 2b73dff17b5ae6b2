package shepherd

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Both ways to fork make the same process.
func TestForksAreAlike(t *testing.T) {
	const script = `ls /proc/$$/fd; cat /proc/$$/limits; test $(cut -d' ' -f6 /proc/$$/stat) = $$ && echo leads
		exec grep -E '^([UG]id|Groups|Sig(Blk|Ign)|Cap|Umask|Tracer)' /proc/self/status`
	inherited, err := unix.Open(os.DevNull, unix.O_RDONLY, 0) // which no job may get
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(inherited)
	var said [2]string
	for i := range said {
		c, dir := serve(t, func(s *Server) { s.threads.spawner.fallback.Store(i == 1) })
		s := spec(dir, 1, script)
		if os.Getuid() == 0 {
			s.UID = 65534
			s.GID = 65533
			s.Groups = []uint32{7, 8}
		}
		if err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o777)); err != nil {
			t.Fatal(err)
		}
		c.Launch(s)
		e := exit(t, c, 1)
		out, _ := os.ReadFile(s.Stdout)
		said[i] = string(out)
		if e.Status != 0 {
			t.Fatalf("%+v: %s", e, out)
		}
	}
	if said[0] != said[1] {
		t.Errorf("our fork:\n%s\nthe standard library's:\n%s", said[0], said[1])
	}
}

// A launch goes on where a seccomp filter, like an old kernel, knows no pidfd_getfd.
func TestForkFallsBack(t *testing.T) {
	var sp *spawner
	serve(t, func(s *Server) { sp = s.threads.spawner })
	runtime.LockOSThread() // for good: the filter ends with the thread
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_PIDFD_GETFD, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
	if _, _, no := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(program))); no != 0 {
		t.Skipf("needs seccomp: %v", no)
	}
	var h handle
	if _, err := sp.spawn(&command{path: "/bin/true", args: []string{"true"}, files: []uintptr{0, 1, 2}, cgroup: -1}, &h); err != nil {
		t.Fatal(err)
	}
	defer h.discard()
	if err := AwaitStop(int(h.pid.Load())); err != nil || !sp.fallback.Load() {
		t.Errorf("the child: %v; the fallback is remembered: %v", err, sp.fallback.Load())
	}
}
