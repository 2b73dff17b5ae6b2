//go:build cgo

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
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
-q*) echo "    Minor Number      : 5 $DETAILS" ;;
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
				process := dir + "/proc/1" + minor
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
			if err := resetGPU(ctx, c.index, []string{"exporter", "inactive", "nvidia-fabricmanager", "dcgm"}, dir); !strings.Contains(fmt.Sprint(err), c.wantErr) {
				t.Errorf("got error %v, want %s", err, c.wantErr)
			}
			if calls, err := os.ReadFile(log); err != nil || string(calls) != c.wantCalls {
				t.Errorf("got calls %q (%v), want %q", calls, err, c.wantCalls)
			}
		})
	}
}

func TestResetGPU_KernelModuleAndScreens(t *testing.T) {
	const (
		module  = "sys/module/nvidia_drm/"
		output  = "sys/bus/pci/drivers/nvidia/0000:0a:00.0/drm/card1/card1-DP-1/enabled"
		retried = "reset;nvidia_drm;reset;nvidia_drm modeset=1;"
	)
	for _, c := range []struct {
		name, details, reset string
		files                map[string]string
		wantCalls, wantErr   string
	}{
		{"unused module", "", "grep -q nvidia_drm $LOG", nil, retried, "<nil>"},
		{"module is not the cause", "", "false", nil, retried, "--gpu-reset"},
		{"module holds nothing", "", "false", map[string]string{module + "parameters/modeset": "N"}, "reset;", "--gpu-reset"},
		{"module in use", "", "false", map[string]string{module + "refcnt": "2"}, "reset;", "kernel module nvidia_drm, which is in use"},
		{"screen on another GPU", "Bus Id : 00000000:0B:00.0", "false", map[string]string{output: "enabled"}, "reset;", "screen on another GPU"},
		{"console", "Bus Id : 00000000:0A:00.0", "true", map[string]string{output: "enabled"}, "", "drives a screen, so"},
		{"X server", "Display Active : Enabled", "true", nil, "", "drives a screen, so"},
		{"no output", "Display Mode : Enabled Display Active : Disabled", "true", nil, "reset;", "<nil>"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			files := map[string]string{"log": "", "nvidia-smi": fakeTool, module + "parameters/modeset": "Y", module + "refcnt": "0"}
			maps.Copy(files, c.files)
			err := errors.Join(os.Symlink("nvidia-smi", dir+"/rmmod"), os.Symlink("nvidia-smi", dir+"/modprobe"))
			for name, text := range files {
				path := filepath.Join(dir, name)
				err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o755))
			}
			if err != nil {
				t.Fatal(err)
			}
			for name, value := range map[string]string{"PATH": dir + ":/usr/bin:/bin", "LOG": dir + "/log", "MODE": "Disabled", "RESET": c.reset, "DETAILS": c.details} {
				t.Setenv(name, value)
			}
			if err := resetGPU(t.Context(), "3", nil, dir); !strings.Contains(fmt.Sprint(err), c.wantErr) {
				t.Errorf("got error %v, want %s", err, c.wantErr)
			}
			if calls := readValue(dir, "log"); calls != c.wantCalls {
				t.Errorf("got calls %q, want %q", calls, c.wantCalls)
			}
		})
	}
}
