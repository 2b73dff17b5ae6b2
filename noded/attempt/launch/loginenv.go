package launch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/english"
	"muster/noded/hook"
	"muster/noded/shepherd"
	"muster/slurm"
)

// loginEnvTimeout is how long a user's login scripts may take, as in Slurm.
const loginEnvTimeout = 2 * time.Minute

// NeedsLoginEnv reports whether LoadLoginEnv must run before the script starts.
func (p *Prepared) NeedsLoginEnv() bool { return p.withLoginEnv != nil }

// LoadLoginEnv adds the variables of the user's login shell to the script's environment (sbatch(1),
// --get-user-env). The shell runs as the user, in the job's cgroup. The error may wrap hook.ErrTimeout.
func (p *Preparer) LoadLoginEnv(ctx context.Context, prepared *Prepared, runner hook.ProcessRunner) error {
	login, err := p.runLoginShell(ctx, prepared.Spec, runner)
	if err != nil {
		return fmt.Errorf("user env retrieval failed: %w; check the user's login scripts, or submit with --export=ALL or --export=NIL", err)
	}
	prepared.Spec.Env = prepared.withLoginEnv(login)
	return nil
}

func (p *Preparer) runLoginShell(ctx context.Context, script *shepherd.Spec, runner hook.ProcessRunner) ([]string, error) {
	user, err := p.cfg.Names.User(ctx, script.UID)
	if err != nil {
		return nil, err
	}
	group := &hook.Group{Template: *script, Runner: runner}
	s := group.HelperSpec(hook.LoginEnv, p.cfg.Shepherd, shepherd.LoginEnvCommand, user.Name, user.Home, user.Shell)
	s.Env = nil
	socket := filepath.Join(p.cfg.Spool.Path, script.Key.String()+".login")
	status, output, err := group.RunHelper(ctx, s, socket, loginEnvTimeout, shepherd.MaxLoginEnvBytes)
	switch {
	case err != nil:
		return nil, err
	case status == uint32(unix.SIGKILL):
		return nil, errors.New("the login shell was killed, as happens if the job's memory limit is too low")
	case status != 0 || len(output) == 0:
		return nil, fmt.Errorf("%s (status %d)", english.Clip(string(output), 256), status)
	}
	return slices.DeleteFunc(slurm.SplitEnvironment(output), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		// Slurm drops the first three. The others describe the login shell itself.
		return slices.Contains([]string{"DISPLAY", "ENVIRONMENT", "HOSTNAME", "PWD", "OLDPWD", "_"}, name)
	}), nil
}

// withDefaults returns env with the entries of defaults whose names it lacks. A default PATH includes the
// directory of Muster's programs, so that the script finds srun.
func (p *Preparer) withDefaults(env []byte, defaults []string) []byte {
	has := map[string]bool{}
	for _, entry := range slurm.SplitEnvironment(env) {
		name, _, _ := strings.Cut(entry, "=")
		has[name] = true
	}
	programDir := filepath.Dir(p.cfg.Shepherd)
	env = slices.Clip(env)
	for _, entry := range defaults {
		name, value, isValid := strings.Cut(entry, "=")
		if name == "PATH" && filepath.IsAbs(programDir) && !slices.Contains(filepath.SplitList(value), programDir) {
			entry = "PATH=" + programDir + string(os.PathListSeparator) + value
		}
		if isValid && !has[name] {
			env = slurm.JoinEnvironment(env, entry)
		}
	}
	return env
}
