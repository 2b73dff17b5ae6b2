//go:build cgo

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// fakeTool stands in for nvidia-smi and systemctl, and logs the calls that change something.
const fakeTool = `#!/bin/sh
case $* in
--query-gpu*) echo $MODE ;;
-q*) echo '    Minor Number      : 5' ;;
is-active*) [ $3 != inactive ] ;;
--gpu-reset*) printf 'reset;' >>$LOG; eval "$RESET" ;;
*) printf '%s;' "$*" >>$LOG ;;
esac
`

func TestResetGPU_RestoresClients(t *testing.T) {
	const services = "stop exporter;stop dcgm;reset;start dcgm;start exporter;"
	const all = "-i 3 -pm 0;" + services + "-i 3 -pm 1;"
	for _, c := range []struct{ name, index, mode, reset, wantCalls, wantErr string }{
		{"success", "3", "Enabled", "true", all, "<nil>"},
		{"persistence was off", "3", "Disabled", "true", services, "<nil>"},
		{"in use", "3", "Enabled", "exit 255", all, `GPU 3 is open in "nvtop" (PID 15);`},
		{"timeout", "3", "Enabled", "kill -USR1 $PPID; exec sleep 600", all, "--gpu-reset"},
		{"bad index", "-r", "Enabled", "true", "", "not a GPU index"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			log := filepath.Join(dir, "log")
			err := errors.Join(os.WriteFile(dir+"/nvidia-smi", []byte(fakeTool), 0o755), os.Symlink("nvidia-smi", dir+"/systemctl"), os.WriteFile(log, nil, 0o600))
			for _, minor := range []string{"3", "5"} {
				process := dir + "/1" + minor
				err = errors.Join(err, os.MkdirAll(process+"/fd", 0o755), os.Symlink("/dev/nvidia"+minor, process+"/fd/4"), os.WriteFile(process+"/comm", []byte("nvtop\n"), 0o600))
			}
			if err != nil {
				t.Fatal(err)
			}
			for name, value := range map[string]string{"PATH": dir + ":/usr/bin:/bin", "LOG": log, "MODE": c.mode, "RESET": c.reset} {
				t.Setenv(name, value)
			}
			ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGUSR1)
			defer stop()
			if err := resetGPU(ctx, c.index, []string{"exporter", "inactive", "dcgm"}, dir); !strings.Contains(fmt.Sprint(err), c.wantErr) {
				t.Errorf("got error %v, want %s", err, c.wantErr)
			}
			if calls, err := os.ReadFile(log); err != nil || string(calls) != c.wantCalls {
				t.Errorf("got calls %q (%v), want %q", calls, err, c.wantCalls)
			}
		})
	}
}
