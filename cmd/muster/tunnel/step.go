package tunnel

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/api"
	"muster/api/remote"
	"muster/internal/duplex"
)

// exitTimeout is how long a step may take to end after its input has.
const exitTimeout = 10 * time.Second

// Target says where a connection ends.
type Target struct {
	Job       *api.JobRecord
	Env       []string // the result of Environment; only for processes in the job
	Socket    string   // of the agent
	Node      string   // "" for the job's first
	Container string   // as in --container-name; "" for the host
}

// Environment returns the variables with which a job was submitted, on top of the caller's. The step adds those that
// describe the job and its devices.
func Environment(client *api.Client, r *api.JobRecord) ([]string, error) {
	var original api.Original
	if !r.Request.Interactive {
		request := &api.OriginalRequest{Job: api.JobRef{ID: r.ID}, ForRerun: true}
		if r.Array.JobID != 0 {
			request.Job = api.JobRef{ID: r.Array.JobID, Task: r.Array.Task, HasTask: true}
		}
		if err := api.MethodOriginal.Invoke(client, request, &original); err != nil {
			return nil, fmt.Errorf("read the environment of job %d: %w", r.ID, err)
		}
	}
	env := slices.DeleteFunc(append(os.Environ(), strings.Split(string(original.Environment), "\x00")...), isForeign)
	if r.Array.JobID != 0 { // as in Slurm, srun sets only the variables of the whole array
		env = append(env, "SLURM_ARRAY_JOB_ID="+r.Array.JobID.String(), fmt.Sprintf("SLURM_ARRAY_TASK_ID=%d", r.Array.Task))
	}
	return append(env, "MUSTER_SOCKET="+client.Socket()), nil
}

// foreignPrefixes match the variables that describe another job or login session, or would act as options of srun.
var foreignPrefixes = []string{
	"SLURM_", "SLURMD_", "SRUN_", "PYXIS_", "PMI_", "PMIX_", "MUSTER_JOB_CONTAINER=", "MUSTER_PORT=", "MUSTER_HTTP_SOCKET=", "MUSTER_SECRET=",
	"SSH_", "VSCODE_", "TMUX", "STY=", "DISPLAY=", "XDG_RUNTIME_DIR=", "XDG_SESSION_", "DBUS_SESSION_BUS_ADDRESS=",
}

func isForeign(entry string) bool {
	return entry == "" || slices.ContainsFunc(foreignPrefixes, func(prefix string) bool { return strings.HasPrefix(entry, prefix) })
}

// step is a running srun, whose task is the SSH server.
type step struct {
	srun  *exec.Cmd
	input io.WriteCloser
}

// start starts the step. srun carries its streams through restarts of daemons, and prints why a step fails or ends.
func (t *Target) start(key ed25519.PrivateKey, output *os.File) (*step, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	args := []string{
		"srun", "--jobid=" + t.Job.ID.String(), "--external-launcher", "--nodes=1", "--ntasks=1", "--preserve-env",
		"--mpi=none", "--auto-resume=0", "--unbuffered", "--quiet", "--chdir=/",
	}
	if t.Node == "" {
		args = append(args, "--relative=0")
	} else {
		args = append(args, "--nodelist="+t.Node)
	}
	if t.Container != "" {
		args = append(args, "--container-name="+t.Container+":exec")
	}
	commands := filepath.Join(filepath.Dir(self), "muster-cmds") // during a migration, srun may be Slurm's
	s := &step{srun: exec.Command(commands, append(args, remote.Program, remote.Command)...)}
	s.srun.Dir = "/"
	s.srun.Env = append(slices.DeleteFunc(os.Environ(), isForeign), "MUSTER_SOCKET="+t.Socket, api.TaskEnvironmentVariable+"=1")
	taskEnv, taskEnvWriter, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer taskEnv.Close()
	go func() { // ends when srun has read it or is gone
		io.WriteString(taskEnvWriter, strings.Join(t.Env, "\x00"))
		taskEnvWriter.Close()
	}()
	s.srun.ExtraFiles = []*os.File{taskEnv}
	s.srun.Stdout = output
	s.srun.Stderr = os.Stderr
	s.srun.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // the end of its input ends it, not the terminal's signals
	if s.input, err = s.srun.StdinPipe(); err != nil {
		return nil, err
	}
	if err := s.srun.Start(); err != nil {
		return nil, err
	}
	s.input.Write((&remote.Setup{HostKey: key, JobName: t.Job.Name}).Line()) // if srun has failed, its output ends
	return s, nil
}

// Proxy serves SSH on in and out until the client disconnects, the step ends or ctx does.
func (t *Target) Proxy(ctx context.Context, key ed25519.PrivateKey, in io.Reader, out *os.File) error {
	s, err := t.start(key, out)
	if err != nil {
		return err
	}
	go func() {
		io.Copy(s.input, in)
		s.input.Close()
	}()
	exited := make(chan error, 1)
	go func() { exited <- s.srun.Wait() }()
	select {
	case err := <-exited:
		if err != nil {
			return t.Lost()
		}
		return nil
	case <-ctx.Done():
		return s.input.Close()
	}
}

// Lost returns the error for a connection that the client has not ended.
func (t *Target) Lost() error {
	return fmt.Errorf("the connection to job %d has ended; see muster why %[1]d", t.Job.ID)
}

// Dial connects to the job. The caller must call hangUp, which waits for the step to end.
func (t *Target) Dial(ctx context.Context) (client *ssh.Client, hangUp func(), err error) {
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, nil, err
	}
	hostKey, err := ssh.NewPublicKey(public)
	if err != nil {
		return nil, nil, err
	}
	output, stepOutput, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	s, err := t.start(key, stepOutput)
	stepOutput.Close()
	if err != nil {
		return nil, nil, errors.Join(err, output.Close())
	}
	hangUp = func() {
		s.input.Close()
		go io.Copy(io.Discard, output)
		defer time.AfterFunc(exitTimeout, func() { s.srun.Process.Kill() }).Stop()
		s.srun.Wait()
		output.Close()
	}
	defer context.AfterFunc(ctx, func() { s.srun.Process.Signal(syscall.SIGTERM) })() // the step may have to wait
	config := &ssh.ClientConfig{User: t.Job.Owner.User, HostKeyCallback: ssh.FixedHostKey(hostKey)}
	conn, channels, requests, err := ssh.NewClientConn(duplex.Pipes{Reader: skipToVersion(output), WriteCloser: s.input}, "", config)
	if err != nil {
		hangUp()
		return nil, nil, fmt.Errorf("cannot connect to job %d: %w", t.Job.ID, err)
	}
	return ssh.NewClient(conn, channels, requests), hangUp, nil
}

// skipToVersion drops what task prologs print before the server's version, of which the client allows only 255 bytes.
func skipToVersion(r io.Reader) io.Reader {
	lines := bufio.NewReaderSize(r, 64<<10)
	for {
		if start, err := lines.Peek(len("SSH-")); err != nil || bytes.Equal(start, []byte("SSH-")) {
			return lines
		}
		lines.ReadSlice('\n') // the next Peek repeats an error
	}
}
