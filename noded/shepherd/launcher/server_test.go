package launcher

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"muster/noded/shepherd"

	"golang.org/x/sys/unix"
)

// serve starts a server in this process and returns a client and the data directory.
func serve(t *testing.T, changes ...func(*Server)) (*shepherd.Client, string) {
	t.Helper()
	dir := t.TempDir()
	s, err := NewServer(slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, change := range changes {
		change(s)
	}
	l, err := shepherd.Listen(dir)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Serve(ctx, l) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	c, _, err := shepherd.Connect(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, dir
}

func newSpec(dir string, id uint32, script string) *shepherd.Spec {
	return &shepherd.Spec{Key: shepherd.Key{Job: id}, Path: "/bin/sh", Args: []string{"sh", "-c", script}, Env: []byte("A=1\x00B=two words"),
		Dir: dir, UID: uint32(os.Getuid()), GID: uint32(os.Getgid()), Stdout: filepath.Join(dir, "out")}
}

// waitExit waits for the exit record of a job.
func waitExit(t *testing.T, c *shepherd.Client, id uint32) *shepherd.Exit {
	t.Helper()
	for {
		e, err := c.Next()
		if err != nil {
			t.Fatal(err)
		}
		if e.Failed != nil && e.Failed.Key.Job == id {
			t.Fatal(e.Failed)
		}
		if e.Exited != nil && e.Exited.Key.Job == id {
			return e.Exited
		}
	}
}

func TestExit_KeptUntilAcknowledged(t *testing.T) {
	c, dir := serve(t)
	c.Launch(newSpec(dir, 1, `echo "$A $B"; exit 9`))
	if e := waitExit(t, c, 1); e.Status != 9 || e.Signal != 0 {
		t.Errorf("exit record %+v", e)
	}
	if b, err := os.ReadFile(filepath.Join(dir, "out")); err != nil || string(b) != "1 two words\n" {
		t.Errorf("output %q (%v)", b, err)
	}
	again, w, err := shepherd.Connect(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	if len(w.Exits) != 1 || w.Exits[0].Status != 9 {
		t.Fatalf("second connection got welcome %+v", w)
	}
	again.Launch(newSpec(dir, 1, "exit 0")) // same key, so it is not started again
	if e := waitExit(t, again, 1); e.Status != 9 {
		t.Errorf("repeated launch: got %+v, want the first exit record", e)
	}
	again.Ack(shepherd.Key{Job: 1})
	again.Launch(newSpec(dir, 2, "true"))
	waitExit(t, again, 2)
	_, w, err = shepherd.Connect(dir)
	if err != nil {
		t.Fatal(err)
	}
	if len(w.Exits) != 1 || w.Exits[0].Key.Job != 2 {
		t.Errorf("exits after acknowledging the first = %+v", w.Exits)
	}
}

// The exit record includes the I/O of a process and its children, which the kernel keeps only
// until they are reaped.
func TestExit_IncludesIO(t *testing.T) {
	if _, err := os.Stat("/proc/self/io"); err != nil {
		t.Skip("kernel has no I/O accounting")
	}
	if os.Getuid() != 0 {
		t.Skip("needs root to read the I/O counters of an exited process")
	}
	c, dir := serve(t)
	c.Launch(newSpec(dir, 1, "head -c 3000000 /dev/zero >/dev/null"))
	if e := waitExit(t, c, 1); e.WrittenKB < 2900 || e.ReadKB < 2900 || e.WrittenKB > 4000 {
		t.Errorf("record has %d KB read and %d KB written, want about 3,000,000 bytes each", e.ReadKB, e.WrittenKB)
	}
}

func TestSignalReachesTheProcess(t *testing.T) {
	c, dir := serve(t)
	c.Launch(newSpec(dir, 1, "exec sleep 300"))
	for {
		e, err := c.Next()
		if err != nil {
			t.Fatal(err)
		}
		if e.Started != nil {
			break
		}
	}
	c.Signal(&shepherd.Signal{Key: shepherd.Key{Job: 1}, Number: uint32(unix.SIGUSR1)})
	if e := waitExit(t, c, 1); e.Signal != uint32(unix.SIGUSR1) {
		t.Errorf("exit record %+v", e)
	}
}

// A program runs, and can tell others so, before the thread that has launched it records its PID.
func TestSignal_WaitsForTheStartToBeRecorded(t *testing.T) {
	var s *Server
	key, p := shepherd.Key{Job: 1}, &proc{pidfd: -1, forked: true}
	c, _ := serve(t, func(server *Server) {
		s = server
		s.procs[key] = p
	})
	cmd := exec.Command("sleep", "30")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	s.signal(&shepherd.Signal{Key: key, Number: uint32(unix.SIGUSR1)})
	s.recordStart(key, p, &child{pid: cmd.Process.Pid, pidfd: -1})
	if e := waitExit(t, c, 1); e.Signal != uint32(unix.SIGUSR1) {
		t.Errorf("exit record %+v", e)
	}
}
