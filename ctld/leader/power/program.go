package power

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"muster/internal/nss"
	"muster/internal/siteprogram"
	"muster/partition"
	"muster/state"
)

const (
	// programTimeout is the time after which a program is killed. Slurm has no limit.
	programTimeout = 24 * time.Hour
	// maxOutput is how many trailing bytes of a failed program's output are logged.
	maxOutput = 1 << 10
)

// program is a power program with its input.
type program struct {
	command  string // path and leading arguments; empty if none is configured
	nodeList string
	cluster  string

	// The remaining fields are set only for the resume program.
	resumeFile  *resumeDocument
	tokens      []nodeToken
	controllers []string
}

type nodeToken struct{ node, text string }

// newProgram returns the program of an action, without the input of a resume program.
func newProgram(snap *state.Snapshot, action partition.PowerAction, nodes []*partition.Node) *program {
	config := &snap.Cluster().Power
	p := &program{nodeList: nodeList(nodes), cluster: snap.Cluster().Name}
	switch action {
	case partition.PowerSuspend:
		p.command = config.SuspendProgram
	case partition.PowerResume:
		p.command = config.ResumeProgram
	case partition.PowerResumeFail:
		p.command = config.ResumeFailProgram
	}
	return p
}

// run runs the program. Its files exist in a private directory under parent until it exits.
func (p *program) run(parent string) error {
	if p.command == "" {
		return nil
	}
	parent, err := filepath.Abs(parent) // the program runs in /
	if err != nil {
		return err
	}
	removeLeftovers(parent)
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(parent, "run-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	env, err := p.writeInput(dir)
	if err != nil {
		return err
	}
	// With a pipe, a process that outlives the program or the controller would get SIGPIPE.
	output, err := os.Create(filepath.Join(dir, "output"))
	if err != nil {
		return err
	}
	defer output.Close()
	args := append(strings.Fields(p.command), p.nodeList)
	err = siteprogram.Run(context.Background(), programTimeout, args, func(cmd *exec.Cmd) {
		cmd.Dir = "/"
		cmd.Env = append(p.environment(), env...)
		cmd.Stdout = output
	})
	if err != nil {
		return &siteprogram.OutputError{Err: err, Output: p.outputTail(output)}
	}
	return nil
}

// environment returns the controller's own environment, which may hold cloud credentials, with the
// variables that every power program gets.
func (p *program) environment() []string {
	env := append(os.Environ(), siteprogram.PathEnv(), "SLURM_CLUSTER_NAME="+p.cluster)
	// The controller may have been started as root.
	if me, err := (nss.System{}).CurrentUser(context.Background()); err == nil {
		env = append(env, "HOME="+me.Home, "USER="+me.Name, "LOGNAME="+me.Name)
	}
	return env
}

// writeInput writes the files of a resume program to dir, and returns the variables that name them.
func (p *program) writeInput(dir string) ([]string, error) {
	if p.resumeFile == nil {
		return nil, nil
	}
	document, err := json.Marshal(p.resumeFile)
	if err != nil {
		return nil, err
	}
	var tokens strings.Builder
	for _, t := range p.tokens {
		fmt.Fprintf(&tokens, "%s %s\n", t.node, t.text)
	}
	resumePath := filepath.Join(dir, "resume.json")
	tokensPath := filepath.Join(dir, "tokens")
	env := []string{
		"SLURM_RESUME_FILE=" + resumePath,
		"MUSTER_JOIN_TOKENS_FILE=" + tokensPath,
		"MUSTER_CONTROLLERS=" + strings.Join(p.controllers, ","),
	}
	return env, errors.Join(os.WriteFile(resumePath, document, 0o600), os.WriteFile(tokensPath, []byte(tokens.String()), 0o600))
}

// outputTail returns the end of the program's output, without the join tokens that it may have printed.
func (p *program) outputTail(output *os.File) string {
	info, err := output.Stat()
	if err != nil {
		return ""
	}
	tail := make([]byte, min(info.Size(), maxOutput))
	n, _ := output.ReadAt(tail, info.Size()-int64(len(tail)))
	text := string(tail[:n])
	if info.Size() > maxOutput { // the first line is incomplete, and so may be a token in it
		_, text, _ = strings.Cut(text, "\n")
	}
	for _, t := range p.tokens {
		text = strings.ReplaceAll(text, t.text, "(token)")
	}
	return strings.TrimSpace(text)
}

// removeLeftovers removes the files of programs that were running when a controller was killed.
func removeLeftovers(parent string) {
	entries, _ := os.ReadDir(parent)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > programTimeout {
			os.RemoveAll(filepath.Join(parent, e.Name()))
		}
	}
}
