package setup

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/api/identity"
	"muster/cmd/muster/setup"
	"muster/test/framework/cluster"
)

// patience bounds every wait. It is generous because the machine may be loaded.
const patience = 2 * time.Minute

// host is a directory with the daemons that run from it. It implements setup.Services.
type host struct {
	t       *testing.T
	name    string
	dir     string
	bin     string     // has its programs
	foreign setup.Unit // a service of another program that is running
	daemons map[setup.Unit]*exec.Cmd
}

func newHost(t *testing.T, name string) *host {
	t.Helper()
	bin := cluster.BinDir(t)                      // now, so that the build counts toward no timeout
	dir, err := os.MkdirTemp("", "muster-setup-") // t.TempDir can be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	h := &host{t: t, name: name, dir: dir, bin: bin, daemons: map[setup.Unit]*exec.Cmd{}}
	t.Cleanup(func() {
		h.powerOff()
		if t.Failed() {
			for _, unit := range []setup.Unit{setup.ControllerUnit, setup.LoginUnit, setup.NodeUnit, gatewayUnit} {
				if log := h.Log(context.Background(), unit); log != "" {
					t.Logf("%s on %s:\n%s", unit.Name, name, log)
				}
			}
		}
		os.RemoveAll(dir)
	})
	return h
}

func (h *host) IsActive(_ context.Context, unit setup.Unit) bool {
	return h.daemons[unit] != nil || unit == h.foreign
}

func (h *host) Start(_ context.Context, d setup.Daemon) error {
	h.stop(d.Unit)
	log, err := os.OpenFile(h.path(d.Unit.Name+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	args := append([]string{d.Unit.Command}, d.Flags...)
	if d.Unit == setup.NodeUnit {
		args = append(args, "--metrics", "none")
	}
	cmd := exec.Command(filepath.Join(h.bin, "musterd"), args...)
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		return err
	}
	h.daemons[d.Unit] = cmd
	return nil
}

func (h *host) Log(_ context.Context, unit setup.Unit) string {
	text, _ := os.ReadFile(h.path(unit.Name + ".log"))
	return string(text)
}

func (h *host) stop(unit setup.Unit) {
	cmd := h.daemons[unit]
	if cmd == nil {
		return
	}
	signal := os.Kill
	if unit == setup.NodeUnit {
		signal = os.Interrupt // so that it removes its cgroups
	}
	cmd.Process.Signal(signal)
	cmd.Wait()
	delete(h.daemons, unit)
}

// powerOff ends the host's daemons and its shepherd, which outlives noded.
func (h *host) powerOff() {
	for unit := range h.daemons {
		h.stop(unit)
	}
	text, _ := os.ReadFile(h.path("noded/shepherd.pid"))
	if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
		syscall.Kill(pid, syscall.SIGKILL)
		os.Remove(h.path("noded/shepherd.pid"))
	}
}

func (h *host) path(name string) string { return filepath.Join(h.dir, name) }

func (h *host) read(name string) string {
	h.t.Helper()
	text, err := os.ReadFile(h.path(name))
	if err != nil {
		h.t.Fatal(err)
	}
	return string(text)
}

// configure runs Init or Join on the host and returns the output.
func (h *host) configure(run func(context.Context, *setup.Host) error) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var out strings.Builder
	err := run(ctx, &setup.Host{Layout: setup.DirLayout(h.dir), Services: h, Out: &out})
	return out.String(), err
}

func (h *host) tryInit(o setup.InitOptions) (string, error) {
	o.Controller = h.name
	return h.configure(func(ctx context.Context, s *setup.Host) error { return s.Init(ctx, o) })
}

func (h *host) init(o setup.InitOptions) string {
	h.t.Helper()
	out, err := h.tryInit(o)
	if err != nil {
		h.t.Fatalf("init on %s: %v\n%s", h.name, err, out)
	}
	return out
}

func (h *host) tryJoin(o setup.Options) (string, error) {
	o.Name = h.name
	return h.configure(func(ctx context.Context, s *setup.Host) error {
		return s.Join(ctx, o, strings.NewReader(""), io.Discard)
	})
}

func (h *host) join(o setup.Options) string {
	h.t.Helper()
	out, err := h.tryJoin(o)
	if err != nil {
		h.t.Fatalf("join on %s: %v\n%s", h.name, err, out)
	}
	return out
}

// try runs a Muster program on the host and returns its combined output.
func (h *host) try(program string, args ...string) (string, error) {
	cmd := exec.Command(filepath.Join(h.bin, program), args...)
	cmd.Dir = h.dir
	cmd.Env = append(os.Environ(), "MUSTER_SOCKET="+h.path("agent.sock"), "MUSTER_CONF="+h.path("cluster.toml"))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (h *host) run(program string, args ...string) string {
	h.t.Helper()
	out, err := h.try(program, args...)
	if err != nil {
		h.t.Fatalf("%s %s on %s: %v\n%s", program, strings.Join(args, " "), h.name, err, out)
	}
	return out
}

// invitation returns the options of the join command that follows heading in text.
func invitation(t *testing.T, text, heading string) setup.Options {
	t.Helper()
	_, rest, _ := strings.Cut(text, heading)
	match := regexp.MustCompile(`muster join --controllers (\S+)`).FindStringSubmatch(rest)
	if match == nil {
		t.Fatalf("no join command for %q in:\n%s", heading, text)
	}
	token, err := identity.ParseToken(regexp.MustCompile(`muster1-\S+`).FindString(rest))
	if err != nil {
		t.Fatal(err)
	}
	return setup.Options{Credentials: &setup.JoinToken{Token: token}, Controllers: strings.Split(match[1], ",")}
}

func wantContains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("missing %q in:\n%s", part, text)
		}
	}
}

func wantError(t *testing.T, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Fatalf("got error %v, want one with %q", err, part)
	}
}
