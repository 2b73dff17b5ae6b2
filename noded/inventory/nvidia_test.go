package inventory

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"muster/gres/topo"
)

// nvidiaHost fakes a host whose muster-nvml runs script and then prints whatever the test writes
// to the FIFO errors.
func nvidiaHost(t *testing.T, script string) (proc, program, errors string) {
	t.Helper()
	dir := t.TempDir()
	proc = filepath.Join(dir, "proc")
	program = filepath.Join(dir, "nvml")
	errors = filepath.Join(dir, "errors")
	if err := os.MkdirAll(filepath.Join(proc, "driver/nvidia"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(proc, "driver/nvidia/version"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mkfifo(errors, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(program, []byte("#!/bin/sh\n"+script+"\nexec cat "+errors+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return proc, program, errors
}

func TestNVIDIA_WatchReportsErrors(t *testing.T) {
	proc, program, errors := nvidiaHost(t, `echo '{"gpus":[{"bus":"0000:10:00.0","uuid":"GPU-a","minor":0,"model":"NVIDIA A100"}]}'`)
	n := FindNVIDIA(proc, program, slog.New(slog.DiscardHandler))
	if n == nil || len(n.GPUs) != 1 || n.GPUs[0].UUID != "GPU-a" {
		t.Fatalf("GPUs: %+v", n)
	}
	ctx, cancel := context.WithCancel(t.Context())
	xids := make(chan uint64)
	var watching sync.WaitGroup
	watching.Go(func() { n.Watch(ctx, func(e *topo.XIDError) { xids <- e.XID }) })
	defer watching.Wait()
	defer cancel()
	pipe, err := os.OpenFile(errors, os.O_RDWR, 0) // read-write, so that the helper does not see EOF
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	if _, err := pipe.WriteString(`{"error":{"uuid":"GPU-a","xid":31}}` + "\n" + `{"error":{"uuid":"GPU-a","xid":79}}` + "\n"); err != nil {
		t.Fatal(err)
	}
	if first, second := <-xids, <-xids; first != 31 || second != 79 {
		t.Errorf("got Xids %d, %d; want 31, 79", first, second)
	}
}

func TestHostsWithoutNVML(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	if n := FindNVIDIA(t.TempDir(), "/nowhere", log); n != nil {
		t.Errorf("a host without the driver has %+v", n)
	}
	for name, script := range map[string]string{"an error": "exit 1", "no JSON": "echo hello; exit 0"} {
		proc, program, _ := nvidiaHost(t, script)
		if n := FindNVIDIA(proc, program, log); n != nil {
			t.Errorf("%s: %+v", name, n)
		}
	}
}
