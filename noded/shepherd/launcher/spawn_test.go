package launcher

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"unsafe"

	"muster/internal/process"

	"golang.org/x/sys/unix"
)

// forkIsolated and forkExec produce identical processes.
func TestSpawn_BothForksMatch(t *testing.T) {
	const script = `ls /proc/$$/fd; cat /proc/$$/limits; test $(cut -d' ' -f6 /proc/$$/stat) = $$ && echo leads
		exec grep -E '^([UG]id|Groups|Sig(Blk|Ign)|Cap|Umask|Tracer)' /proc/self/status`
	inherited, err := unix.Open(os.DevNull, unix.O_RDONLY, 0) // must not leak into the job
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(inherited)
	var output [2]string
	for i := range output {
		c, dir := serve(t, func(s *Server) { s.threads.spawner.fallback.Store(i == 1) })
		s := newSpec(dir, 1, script)
		if os.Getuid() == 0 {
			s.UID = 65534
			s.GID = 65533
			s.Groups = []uint32{7, 8}
		}
		if err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o777)); err != nil {
			t.Fatal(err)
		}
		c.Launch(s)
		e := waitExit(t, c, 1)
		out, _ := os.ReadFile(s.Stdout)
		output[i] = string(out)
		if e.Status != 0 {
			t.Fatalf("%+v: %s", e, out)
		}
	}
	if output[0] != output[1] {
		t.Errorf("forkIsolated:\n%s\nforkExec:\n%s", output[0], output[1])
	}
}

// A launch still works if pidfd_getfd is unavailable, simulated here with a seccomp filter.
func TestSpawn_FallsBack(t *testing.T) {
	var sp *spawner
	serve(t, func(s *Server) { sp = s.threads.spawner })
	runtime.LockOSThread() // never unlocked, so the filter dies with the thread
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // load the system call number
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_PIDFD_GETFD, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(program))); errno != 0 {
		t.Skipf("needs seccomp: %v", errno)
	}
	var h handle
	if _, err := sp.spawn(&command{path: "/bin/true", args: []string{"true"}, files: []uintptr{0, 1, 2}, cgroup: -1}, &h); err != nil {
		t.Fatal(err)
	}
	defer h.discard()
	if err := process.WaitForStop(int(h.pid.Load())); err != nil || !sp.fallback.Load() {
		t.Errorf("WaitForStop = %v, fallback = %v; want nil, true", err, sp.fallback.Load())
	}
}
