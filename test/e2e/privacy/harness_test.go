package privacy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/nss"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/test/framework/cluster"
)

// The users. The owner's name is also the one that controllers give to untrusted callers.
const (
	owner         = "nobody"
	otherUser     = "daemon"
	coordinator   = "bin"
	operator      = "lp"
	administrator = "games"
)

// site is a cluster whose jobs all run on n1.
type site struct {
	*cluster.Cluster
	t   *testing.T
	dir string
	// root reaches the cluster through the agent of a controller host.
	root *cluster.Cluster
}

func newSite(t *testing.T) *site {
	cluster.SecondUser(t)
	t.Parallel()
	c := cluster.Up(t, "--controllers=1", "--nodes=2", "--cpus=8", "--mem=8000", "--ctld=--allow-root=false")
	s := &site{Cluster: c, t: t, dir: cluster.SharedDir(t)}
	socket := filepath.Join(filepath.Dir(c.Socket()), "root.sock")
	agent := exec.CommandContext(t.Context(), filepath.Join(c.Bin, "musterd"), "noded", "--login", "--name", filepath.Base(filepath.Dir(s.certs("ctld/*"))),
		"--certs", s.certs("ctld/*"), "--controllers", s.controller(), "--socket", socket)
	agent.Stderr = t.Output()
	s.check(agent.Start())
	t.Cleanup(func() { agent.Wait() })
	s.await("root's agent listens", func() bool { return exists(socket) })
	s.root = c.WithEnv(api.SocketEnv + "=" + socket)
	for _, line := range []string{
		"add account team", "add user " + strings.Join([]string{owner, otherUser, coordinator, operator, administrator}, ",") + " account=team",
		"add coordinator account=team names=" + coordinator,
		"modify user " + operator + " set adminlevel=operator", "modify user " + administrator + " set adminlevel=administrator",
	} {
		s.root.MustRun(s.dir, "sacctmgr", strings.Fields("-i "+line)...)
	}
	return s
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func (s *site) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) await(what string, condition func() bool) {
	s.t.Helper()
	for deadline := time.Now().Add(time.Minute); !condition(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatalf("timed out waiting until %s\n%s", what, s.shell(owner, "sacct; tail ./*.out"))
		}
	}
}

// awaitFile returns the line that a job writes to a file.
func (s *site) awaitFile(name string) string {
	s.t.Helper()
	var data []byte
	s.await(name+" is written", func() bool {
		data, _ = os.ReadFile(filepath.Join(s.dir, name))
		return bytes.HasSuffix(data, []byte("\n"))
	})
	return strings.TrimSpace(string(data))
}

// shell returns the standard output and error of a user's command line, whether or not it succeeds.
func (s *site) shell(name, line string) string {
	s.t.Helper()
	c := s.Cluster
	if name == "root" {
		c = s.root
	}
	return c.RunAs(s.t, name, s.dir, "/bin/bash", "-c", "exec 2>&1\n"+line+"\ntrue")
}

// want checks that the output of a user's command line contains text.
func (s *site) want(name, line, text string) {
	s.t.Helper()
	if out := s.shell(name, line); !strings.Contains(out, text) {
		s.t.Errorf("%s$ %s\n%s\nwant %q", name, line, out, text)
	}
}

// script writes a batch script, and returns its path.
func (s *site) script(body string) string {
	file, err := os.CreateTemp(s.dir, "*.sh")
	s.check(err)
	_, err = file.WriteString("#!/bin/bash\n#SBATCH -w n1 --mem=200\n" + body + "\n")
	s.check(errors.Join(err, file.Chmod(0o644), file.Close()))
	return file.Name()
}

// sbatch submits a job of the owner.
func (s *site) sbatch(args ...string) job.ID {
	s.t.Helper()
	id, err := strconv.ParseUint(s.RunAs(s.t, owner, s.dir, "sbatch", append([]string{"--parsable"}, args...)...), 10, 32)
	s.check(err)
	return job.ID(id)
}

func (s *site) awaitEnd(id job.ID) {
	s.t.Helper()
	s.await(fmt.Sprint("job ", id, " has ended"), func() bool { return s.shell(owner, fmt.Sprint("squeue -h -j ", id)) == "" })
}

// configure adds tables to cluster.toml.
func (s *site) configure(tables string) {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join(s.Dir, "cluster.toml"))
	s.check(err)
	file := filepath.Join(s.dir, "cluster.toml")
	s.check(os.WriteFile(file, append(text, "\n"+tables...), 0o644))
	s.root.MustRun(s.dir, "muster", "conf", "apply", file)
}

// certs returns the certificate directory of the daemon whose directory matches a pattern.
func (s *site) certs(daemon string) string {
	dirs, err := filepath.Glob(filepath.Join(s.Dir, daemon, "certs"))
	if err != nil || len(dirs) != 1 {
		s.t.Fatalf("%s has the certificates %q, %v", daemon, dirs, err)
	}
	return dirs[0]
}

func (s *site) controller() string {
	var state struct{ Daemons []struct{ Port int } }
	text, err := os.ReadFile(filepath.Join(s.Dir, "dev.json"))
	s.check(errors.Join(err, json.Unmarshal(text, &state)))
	return fmt.Sprint("127.0.0.1:", state.Daemons[0].Port)
}

// peer is a host that calls the controller in a user's name.
type peer struct {
	client pb.ControllerClient
	caller api.Caller
}

func (s *site) peer(certs, name string) *peer {
	id, err := identity.Load(certs)
	s.check(err)
	conn, err := rpc.NewTransport(id).Dial(s.controller())
	s.check(err)
	s.t.Cleanup(func() { conn.Close() })
	account, err := nss.System{}.UserByName(s.t.Context(), name)
	s.check(err)
	return &peer{pb.NewControllerClient(conn), api.Caller{UID: account.UID, GID: account.GID, User: name, Group: name}}
}

// call returns the bytes of a response, as far as it has arrived.
func (p *peer) call(ctx context.Context, call *api.Call) (body []byte, err error) {
	call.Version = version.Newest
	stream, err := p.client.Call(ctx, &pb.CallRequest{Call: wire.Encode(nil, call), Caller: wire.Encode(nil, &p.caller)})
	for err == nil {
		var reply *pb.CallReply
		reply, err = stream.Recv()
		body = append(body, reply.GetChunk()...)
		if reply.GetEnd() != nil {
			var end api.End
			if err = wire.Decode(reply.End, &end); end.Err != nil {
				return append(body, reply.End...), fmt.Errorf("%w (%s)", end.Err, end.Err.Hint)
			}
			break
		}
	}
	return body, err
}
