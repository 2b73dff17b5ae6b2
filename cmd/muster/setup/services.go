package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"muster/agent/hostcheck"
	"muster/api/identity"
	"muster/internal/shellword"
)

// Unit describes one of Muster's systemd services.
type Unit struct {
	Name     string
	Command  string // subcommand of musterd
	Variable string // variable in the environment file that holds its flags
	Options  string // variable that holds the administrator's further flags
}

// The services. They must match the units in packaging/systemd.
var (
	ControllerUnit = Unit{Name: "muster-ctld", Options: "CTLD_OPTIONS", Command: "ctld", Variable: "MUSTER_CTLD_FLAGS"}
	LoginUnit      = Unit{Name: "muster-login", Options: "LOGIN_OPTIONS", Command: "noded", Variable: "MUSTER_LOGIN_FLAGS"}
	NodeUnit       = Unit{Name: "muster-noded", Options: "NODED_OPTIONS", Command: "noded", Variable: "MUSTER_NODED_FLAGS"}
)

// SlurmdUnit is Slurm's node daemon. It has only a name.
var SlurmdUnit = Unit{Name: "slurmd"}

// The problem of a node on which SlurmdUnit is active, and its fix.
const (
	SlurmdProblem = "slurmd runs here too, so Slurm and Muster can give the same CPUs and GPUs to different jobs"
	SlurmdFix     = "Drain the node in Slurm, wait for its jobs, and run systemctl disable --now slurmd."
)

// Daemon is a service with its flags.
type Daemon struct {
	Unit  Unit
	Flags []string
}

func newDaemon(unit Unit, flags ...[]string) Daemon {
	return Daemon{Unit: unit, Flags: slices.Concat(flags...)}
}

// Services runs daemons. Systemd and Foreground implement it.
type Services interface {
	IsActive(ctx context.Context, unit Unit) bool
	// Start starts or restarts the daemon, and keeps it running.
	Start(ctx context.Context, d Daemon) error
	// Log returns the last lines that the daemon logged, or "".
	Log(ctx context.Context, unit Unit) string
}

// Systemd implements Services with systemctl.
type Systemd struct{}

// HasSystemd reports whether systemd manages this host (sd_booted(3)).
func HasSystemd() bool { return hostcheck.HasSystemd("/") }

// IsActive implements Services.
func (Systemd) IsActive(ctx context.Context, unit Unit) bool {
	return systemctl(ctx, "is-active", unit.Name) == nil
}

// Start implements Services. The unit reads the daemon's flags from the environment file.
func (Systemd) Start(ctx context.Context, d Daemon) error {
	if err := systemctl(ctx, "enable", d.Unit.Name); err != nil {
		return fmt.Errorf("%w; if the unit is missing, %s, or use --foreground", err, InstallRemedy)
	}
	return systemctl(ctx, "restart", d.Unit.Name)
}

// Log implements Services.
func (Systemd) Log(ctx context.Context, unit Unit) string {
	out, _ := exec.CommandContext(ctx, "journalctl", "--quiet", "--boot", "--lines=8", "--output=cat", "--unit="+unit.Name).Output()
	return strings.TrimSpace(string(out))
}

// UnitProperties returns the properties of a unit, as systemctl show names them.
func UnitProperties(ctx context.Context, unit Unit) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "systemctl", "show", unit.Name).Output()
	if err != nil {
		return nil, fmt.Errorf("systemctl show: %w", err)
	}
	properties := map[string]string{}
	for line := range strings.Lines(string(out)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		properties[name] = value
	}
	return properties, nil
}

func systemctl(ctx context.Context, args ...string) error {
	out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

// startServices writes the settings and the environment file, and starts or restarts each daemon that is stopped, has
// new flags or has the role restart, which may be "".
func (h *Host) startServices(ctx context.Context, s settings, restart identity.Role) error {
	if err := h.saveSettings(s); err != nil {
		return err
	}
	members, err := h.members()
	if err != nil {
		return err
	}
	if h.Layout.PublicCA != "" && len(members) > 0 {
		if err := h.update(h.Layout.PublicCA, members[len(members)-1].id.AuthorityPEM()); err != nil {
			return err
		}
	}
	for _, m := range members {
		mustRestart := m.id.Role == restart
		for _, d := range h.daemons(m, s) {
			changed, err := h.writeFlags(d)
			if err != nil {
				return err
			}
			if h.Services == nil {
				continue
			}
			if !changed && !mustRestart && h.Services.IsActive(ctx, d.Unit) {
				continue
			}
			mustRestart = true // a controller's agent shares its certificate, which a restore may have replaced
			if h.DryRun {
				h.announce("Would start %s.", d.Unit.Name)
				continue
			}
			if d.Unit == NodeUnit {
				h.nodeStart = time.Now()
			}
			if err := h.Services.Start(ctx, d); err != nil {
				return h.withLog(err, d.Unit)
			}
			h.announce("Started %s.", d.Unit.Name)
		}
	}
	return nil
}

// queryTimeout bounds reading the log or the properties of a unit.
const queryTimeout = 5 * time.Second

// withLog appends the end of a daemon's log to err.
func (h *Host) withLog(err error, unit Unit) error {
	if h.Services == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout) // the caller's context has often expired
	defer cancel()
	log := h.Services.Log(ctx, unit)
	if log == "" {
		return err
	}
	return fmt.Errorf("%w\nThe log of %s ends with:\n  %s", err, unit.Name, strings.ReplaceAll(log, "\n", "\n  "))
}

const environmentHeader = `# muster up, init and join maintain the MUSTER_*_FLAGS lines and keep all others.
# To add or override flags, set CTLD_OPTIONS, GATEWAY_OPTIONS, LOGIN_OPTIONS or NODED_OPTIONS.
`

// writeFlags stores a daemon's flags in the environment file, and reports whether they changed.
func (h *Host) writeFlags(d Daemon) (changed bool, err error) {
	path := h.Layout.Environment
	// Some flags come from the cluster. With a line break, they could set other variables.
	for _, flag := range d.Flags {
		if strings.ContainsAny(flag, "\n\r") {
			return false, fmt.Errorf("write %s: the argument %q of %s contains a line break", path, flag, d.Unit.Name)
		}
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		text = []byte(environmentHeader)
	} else if err != nil {
		return false, err
	}
	// systemd.exec(5): the file's parser removes one level of quoting, and ExecStart the other.
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`")
	line := fmt.Sprintf(`%s="%s"`, d.Unit.Variable, escape.Replace(shellword.Join(d.Flags)))
	lines := strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
	if slices.Contains(lines, line) {
		return false, nil
	}
	lines = slices.DeleteFunc(lines, func(l string) bool { return strings.HasPrefix(l, d.Unit.Variable+"=") })
	return true, h.update(path, []byte(strings.Join(append(lines, line), "\n")+"\n"))
}
