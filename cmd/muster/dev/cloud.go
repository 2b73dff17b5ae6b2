package dev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"muster/api/identity"
	"muster/internal/shellword"
)

// powerScript runs muster dev for the nodes in a host list.
const powerScript = `#!/bin/sh
# Use this script as [power] %[1]s_program.
exec %[2]s dev %[3]s --dir %[4]s "node/$1"
`

// Names of the scripts in the cluster's directory that a cluster file can use as power programs.
const (
	suspendProgram = "suspend-nodes"
	resumeProgram  = "resume-nodes"
)

// writePowerPrograms creates the scripts named by suspendProgram and resumeProgram.
func (c *Cluster) writePowerPrograms() error {
	write := func(name, action, subcommand string) error {
		script := fmt.Sprintf(powerScript, action, shellword.Quote(filepath.Join(c.programs, "muster")), subcommand, shellword.Quote(c.Dir))
		return os.WriteFile(c.path(name), []byte(script), 0o755)
	}
	return errors.Join(write(suspendProgram, "suspend", "kill"), write(resumeProgram, "resume", "start"))
}

// createMachine replaces the disk of a stopped cloud node with an empty one and obtains a new
// certificate. Like a real machine, the node joins with its token if this command runs as the
// resume program.
func (c *Cluster) createMachine(ctx context.Context, d *Daemon) error {
	data := filepath.Join(c.daemonDir(d), "data")
	certs := filepath.Join(c.daemonDir(d), "certs")
	if err := errors.Join(c.cutPower(d), removeTree(data), removeTree(certs)); err != nil {
		return err
	}
	if err := os.MkdirAll(data, 0o711); err != nil {
		return err
	}
	token, err := joinToken(d.Name)
	if err != nil {
		return err
	}
	if token == "" {
		ca, err := identity.LoadAuthority(c.AuthorityDir())
		if err != nil {
			return err
		}
		return ca.Issue(certs, identity.Compute, d.Name, time.Now())
	}
	join := exec.CommandContext(ctx, filepath.Join(c.programs, "muster"), "join",
		"--controllers", c.controllerAddresses(), "--name", d.Name, "--dir", c.daemonDir(d), "--no-start", "--timeout", "20s")
	join.Stdin = strings.NewReader(token + "\n")
	if output, err := join.CombinedOutput(); err != nil {
		return fmt.Errorf("join: %w: %s", err, strings.TrimSpace(string(output)))
	}
	return nil
}

// joinToken returns the token that the leader gave the resume program for a node, or "" if there is
// none. The file is gone if the program has left this command running in the background.
func joinToken(node string) (string, error) {
	text, err := os.ReadFile(os.Getenv("MUSTER_JOIN_TOKENS_FILE"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	for line := range strings.Lines(string(text)) {
		if token, found := strings.CutPrefix(line, node+" "); found {
			return strings.TrimSpace(token), nil
		}
	}
	return "", nil
}
