package sandbox

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"muster/job"
	"muster/noded/container"
)

// Later mounts cover earlier ones, so the user's come last.
func TestResolveSettings_OptionsOverrideSite(t *testing.T) {
	site, own := job.ContainerMount{Source: "/a", Target: "/data"}, job.ContainerMount{Source: "/b", Target: "/data"}
	got := resolveSettings(&container.Spec{
		Site:    container.Site{Mounts: []job.ContainerMount{site}, MountHome: true, Writable: true},
		Options: job.Container{Mounts: []job.ContainerMount{own}, MountHome: job.No, RemapRoot: job.Yes},
	})
	if diff := cmp.Diff(settings{Mounts: []job.ContainerMount{site, own}, RemapRoot: true, Writable: true}, got); diff != "" {
		t.Errorf("settings (-want +got):\n%s", diff)
	}
}

func TestEntrypointEnv_HasOnlyJobVariablesAndNamedOnes(t *testing.T) {
	got := entrypointEnv([]string{"A=image", "B=image", "SLURM_JOB_ID=1"}, []string{"A=job", "B=job", "TOKEN=secret", "SLURM_JOB_ID=7"}, []string{"B"})
	if want := []string{"A=image", "B=job", "SLURM_JOB_ID=7"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// An instance of attempt 1.0 is running. It is writable and has /data mounted read-only.
func TestSelectInstance(t *testing.T) {
	data := func(flags ...string) []job.ContainerMount {
		return []job.ContainerMount{{Source: "/data", Target: "/data", Flags: flags}}
	}
	running := []*instance{{Attempt: "1.0", Settings: settings{Mounts: data("ro"), Writable: true, UnshareNet: true}}}
	const joins, separate = "joins", "separate"
	for _, tt := range []struct {
		attempt string
		options job.Container
		want    string // or the options that it ignores when it joins
	}{
		{"1.0", job.Container{}, joins},
		{"1.0", job.Container{Mounts: data("ro"), Writable: job.Yes, RemapRoot: job.No, UnshareNet: true}, joins},
		{"1.0", job.Container{Mounts: data()}, "ignores [--container-mounts]"},
		{"1.0", job.Container{NameMode: job.NameNoExec}, separate},
		{"2.0", job.Container{}, separate}, // it has the other job's devices
		{"2.0", job.Container{NameMode: job.NameExec}, joins},
		{"1.0", job.Container{NameMode: job.NameExec, Mounts: data()}, "--container-mounts"},
		{"1.0", job.Container{NameMode: job.NameExec, MountHome: job.Yes}, "--container-mount-home"},
		{"1.0", job.Container{NameMode: job.NameExec, RemapRoot: job.Yes}, "--container-remap-root"},
		{"1.0", job.Container{NameMode: job.NameExec, Writable: job.No}, "--container-readonly"},
		{"1.0", job.Container{NameMode: job.NameExec, Entrypoint: job.Yes}, "--container-entrypoint"},
		{"1.0", job.Container{NameMode: job.NameExec, UnshareIPC: true}, "not in a separate IPC namespace"},
	} {
		got := separate
		if inst, err := new(namedContainer).selectInstance(running, &container.Spec{Attempt: tt.attempt, Options: tt.options}); err != nil {
			got = err.Error()
		} else if inst != nil {
			got = joins
			if ignored := inst.Settings.conflicts(&tt.options); len(ignored) > 0 {
				got = fmt.Sprint("ignores ", ignored)
			}
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("attempt %s with %+v: got %q, want %q", tt.attempt, tt.options, got, tt.want)
		}
	}
	remapped := &instance{Attempt: "1.0", Settings: settings{RemapRoot: true}}
	spec := &container.Spec{Attempt: "1.0", Options: job.Container{RemapRoot: job.Yes}}
	if got, err := new(namedContainer).selectInstance(append(running, remapped), spec); got != remapped {
		t.Errorf("got %+v (error: %v), want the instance that has the step's options", got, err)
	}
	if _, err := new(namedContainer).selectInstance(nil, &container.Spec{Options: job.Container{NameMode: job.NameExec}}); err == nil {
		t.Error(":exec started a container that was not running")
	}
}

// serveOnce returns a connection on which a monitor's answer is waiting. The socket's path is too long
// for a socket address.
func serveOnce(t *testing.T, answer func(*net.UnixConn)) *net.UnixConn {
	t.Helper()
	path := filepath.Join(t.TempDir(), strings.Repeat("d", 200), socketName)
	must(t, os.Mkdir(filepath.Dir(path), 0o700))
	listener, err := listen(path)
	must(t, err)
	defer listener.Close()
	client, err := dial(path)
	must(t, err)
	t.Cleanup(func() { client.Close() })
	server, err := listener.AcceptUnix()
	must(t, err)
	t.Cleanup(func() { server.Close() })
	answer(server)
	must(t, server.CloseWrite())
	return client
}

func TestCall_ReceivesNoticesAndFilesInOrder(t *testing.T) {
	var sent []*os.File
	for range 3 {
		f, err := os.Open(t.TempDir())
		must(t, err)
		defer f.Close()
		sent = append(sent, f)
	}
	conn := serveOnce(t, func(conn *net.UnixConn) {
		sendReply(conn, &reply{Notice: "pulling"})
		sendReply(conn, &reply{Notice: "unpacking"})
		sendReply(conn, &reply{Instance: &instance{Namespaces: []string{"user", "mount"}}}, sent...)
	})
	var notices []string
	inst, root, err := call(conn, requestShare, func(text string) { notices = append(notices, text) })
	must(t, err)
	if !slices.Equal(notices, []string{"pulling", "unpacking"}) || len(inst.namespaceFiles) != 2 {
		t.Fatalf("got the notices %q and %d namespaces", notices, len(inst.namespaceFiles))
	}
	for i, f := range append(inst.namespaceFiles, root) {
		defer f.Close()
		if path, err := os.Readlink(fdPath(f)); filepath.Base(path) != filepath.Base(sent[i].Name()) {
			t.Errorf("file %d is %q (error: %v), want %s", i, path, err, sent[i].Name())
		}
	}
}

func TestCall_Failures(t *testing.T) {
	for answer, want := range map[string]string{
		``:                                     errMonitorExited.Error(),
		`{"Notice":"pulling"} {"Inst`:          errMonitorExited.Error(),
		`{"Failed":true}`:                      errReported.Error(),
		`{"Failed":true,"Error":"no image"}`:   "no image",
		`{}`:                                   "empty reply",
		`]`:                                    "invalid character",
		`{"Instance":{"Namespaces":["user"]}}`: "ulimit -n",
	} {
		conn := serveOnce(t, func(conn *net.UnixConn) { conn.Write([]byte(answer)) })
		if _, _, err := call(conn, requestEnter, func(string) {}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("answer %q: got error %v, want %q", answer, err, want)
		}
	}
}

func TestDial_RecognizesSocketOfExitedMonitor(t *testing.T) {
	path := filepath.Join(t.TempDir(), socketName)
	listener, err := listen(path)
	must(t, err)
	listener.Close()
	if _, err := dial(path); !errors.Is(err, errMonitorExited) {
		t.Errorf("got error %v, want %v", err, errMonitorExited)
	}
}

func TestFakeRoot_OwnerChangesSucceedWithoutEffect(t *testing.T) {
	path := t.TempDir()
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the filter ends with the thread
		if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
			result <- err
			return
		}
		result <- errors.Join(fakeRoot(), os.Chown(path, 12345, 12345), os.Mkdir(path+"/created", 0o700))
	}()
	must(t, <-result)
	var stat unix.Stat_t
	must(t, errors.Join(unix.Stat(path+"/created", &stat), unix.Stat(path, &stat)))
	if int(stat.Uid) != os.Geteuid() {
		t.Errorf("the owner changed to %d", stat.Uid)
	}
}
