package failover

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/ctld/store/restore"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
	"muster/test/framework/slurmarchive"
)

// interruptMuster runs muster, sends it sig once ready has returned, and checks that it fails with the text want.
func interruptMuster(t *testing.T, sig syscall.Signal, socket string, ready func(), want string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(cluster.BinDir(t), "muster"), args...)
	cmd.Env = append(os.Environ(), "MUSTER_SOCKET="+socket)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ready()
	cmd.Process.Signal(sig)
	defer time.AfterFunc(15*time.Second, cancel).Stop() // before an RPC times out
	if err := cmd.Wait(); err == nil || ctx.Err() != nil || !strings.Contains(stderr.String(), want) {
		t.Errorf("muster %v after %v: got %v and %q, want a prompt failure with %q", args, sig, err, &stderr, want)
	}
}

// guardFile creates a file in an empty directory, and checks at the end of the test that neither has changed.
func guardFile(t *testing.T, dir, name string) string {
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		entries, _ := os.ReadDir(dir)
		if data, _ := os.ReadFile(path); string(data) != "old" || len(entries) != 1 {
			t.Errorf("%s holds %.20q, and its directory %v; want only the old file", name, data, entries)
		}
	})
	return path
}

func awaitPath(t *testing.T, path string) func() {
	return func() {
		poll.Until(t, path+" exists", func() bool {
			_, err := os.Stat(path)
			return err == nil
		})
	}
}

func TestSignalsStopStalledCommands(t *testing.T) {
	t.Parallel()
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		dir := t.TempDir()
		socket := filepath.Join(dir, "s")
		agent, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
		if err != nil {
			t.Fatal(err)
		}
		defer agent.Close()
		accept := func() {
			agent.SetDeadline(time.Now().Add(time.Minute))
			conn, err := agent.Accept()
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
		}
		for _, name := range []string{"sacct", "sacctmgr", "scontrol", "sshare"} {
			syscall.ForkLock.RLock() // a child that inherits the open file would make it busy
			err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n: >$0.started\nexec sleep 60\n"), 0o755)
			syscall.ForkLock.RUnlock()
			if err != nil {
				t.Fatal(err)
			}
		}
		old := guardFile(t, t.TempDir(), "old")
		archive := slurmarchive.Write(t, dir, time.Now(), "", nil)
		interruptMuster(t, sig, socket, accept, "is unchanged", "backup", "--force", old)
		interruptMuster(t, sig, socket, accept, "can be run again", "migrate", "import", archive)
		interruptMuster(t, sig, socket, accept, "nothing was changed", "migrate", "verify", archive)
		interruptMuster(t, sig, socket, awaitPath(t, filepath.Join(dir, "scontrol.started")), "is unchanged", "migrate", "export", "--slurm-bin", dir, old)
		interruptMuster(t, syscall.SIGTERM, socket, accept, "", "why", "1") // has no handler
	}
}

func TestFailedBackupAndRestoreReplaceNothing(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("requires root: a backup contains all users' scripts")
	}
	c := cluster.Up(t, "--controllers", "1", "--nodes", "1")
	backup := filepath.Join(t.TempDir(), "backup")
	c.MustRun(c.Dir, "muster", "backup", "--no-certs", backup)

	t.Run("interrupt", func(t *testing.T) {
		fifo := filepath.Join(t.TempDir(), "fifo")
		fifoErr := syscall.Mkfifo(fifo, 0o600)
		pipe, openErr := os.OpenFile(fifo, os.O_RDWR, 0)
		if err := errors.Join(fifoErr, openErr); err != nil {
			t.Fatal(err)
		}
		defer pipe.Close()
		go pipe.Write(withoutEnd(t, backup))
		dir := t.TempDir()
		guardFile(t, dir, "cluster.toml")
		interruptMuster(t, syscall.SIGTERM, "", awaitPath(t, filepath.Join(dir, "data")), "nothing was changed", "restore", "--name=c1", "--dir", dir, fifo)
	})
	t.Run("full disk", func(t *testing.T) {
		dir := t.TempDir()
		if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "nr_blocks=1"); err != nil {
			t.Skipf("needs permission to mount: %v", err)
		}
		t.Cleanup(func() { syscall.Unmount(dir, syscall.MNT_DETACH) })
		old := guardFile(t, dir, "cluster.toml")
		for _, args := range [][]string{{"backup", "--no-certs", "--force", old}, {"restore", "--name=c1", "--dir", dir, backup}} {
			if out := c.Run(t.Context(), c.Dir, "", "muster", args...); out.Code != 1 || !strings.Contains(out.Stderr, "free some disk space") {
				t.Errorf("muster %v: %+v", args, out)
			}
		}
		// The data fits, but the cluster file is on the full disk.
		in, err := os.Open(backup)
		if err != nil {
			t.Fatal(err)
		}
		defer in.Close()
		_, err = restore.Restore(t.Context(), in, restore.RestoreOptions{Name: "c1", Data: t.TempDir(), Config: old, Log: slog.New(slog.DiscardHandler)})
		if !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("got %v, want ENOSPC", err)
		}
	})
}

// withoutEnd returns the start of a backup, from which a reader gets all but the last byte.
func withoutEnd(t *testing.T, path string) []byte {
	data, readErr := os.ReadFile(path)
	r, zipErr := gzip.NewReader(bytes.NewReader(data))
	if err := errors.Join(readErr, zipErr); err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	w.Write(data[:len(data)-1])
	w.Flush()
	return out.Bytes()
}
