//go:build full

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/conf"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// initialConfig is the cluster file before the simulated nodes are added. A development cluster
// needs one real node.
const initialConfig = `defaults = %q
[policy]
def_mem_per_cpu = 1800
enforce = ["associations", "limits", "qos"]
[limits]
max_jobs = 10_000_000
[priority]
qos = 1000
fair_share = 1000
[[node]]
names = "real1"
cpus = 1
memory = 2000
`

// cluster is a running development cluster.
type cluster struct {
	bin    string
	tmp    string // holds dir
	dir    string
	socket string           // of the login agent
	url    string           // of a controller's HTTP server
	conn   *grpc.ClientConn // to the leader, as a login host
}

// startCluster starts a development cluster in a temporary directory.
func startCluster(s settings) (*cluster, error) {
	tmp, err := os.MkdirTemp("", "muster-livebench.")
	if err != nil {
		return nil, err
	}
	c := &cluster{bin: s.bin, tmp: tmp, dir: filepath.Join(tmp, "c")}
	if err := c.start(s); err != nil {
		return nil, errors.Join(err, c.stop())
	}
	return c, nil
}

func (c *cluster) start(s settings) error {
	initial := filepath.Join(c.tmp, "initial.toml")
	text := fmt.Appendf(nil, initialConfig, s.defaults)
	if s.heartbeat != 0 {
		text = fmt.Appendf(text, "[timers]\nheartbeat = %q\n", s.heartbeat)
	}
	if err := os.WriteFile(initial, text, 0o644); err != nil {
		return err
	}
	if _, err := c.command("muster", "dev", "up", "--dir", c.dir, "--conf", initial, "--controllers", strconv.Itoa(s.controllers)); err != nil {
		return err
	}
	env, err := c.command("muster", "dev", "env", "--dir", c.dir)
	if err != nil {
		return err
	}
	for name, value := range map[string]*string{api.SocketEnv: &c.socket, "MUSTER_URL": &c.url} {
		_, rest, found := strings.Cut(env, name+"=")
		if !found {
			return fmt.Errorf("muster dev env did not set %s", name)
		}
		*value = strings.Trim(strings.Fields(rest)[0], `"';`)
	}
	return c.dial()
}

// dial connects to the leader with a login host's certificate, in place of any earlier connection. That allows
// submitting jobs for users who do not exist on this host.
func (c *cluster) dial() error {
	ca, err := identity.LoadAuthority(filepath.Join(c.dir, "ca"))
	if err != nil {
		return err
	}
	certs := filepath.Join(c.tmp, "certs")
	if err := ca.Issue(certs, identity.Login, "livebench", time.Now()); err != nil {
		return err
	}
	id, err := identity.Load(certs)
	if err != nil {
		return err
	}
	leader, err := c.leader()
	if err != nil {
		return err
	}
	if c.conn != nil {
		c.conn.Close()
	}
	c.conn, err = rpc.NewTransport(id).Dial("127.0.0.1:" + strconv.Itoa(int(leader.Port)))
	return err
}

// leader returns the controller that leads.
func (c *cluster) leader() (conf.Daemon, error) {
	var ping api.PingReply
	if err := invoke(c, api.MethodPing, &ping); err != nil {
		return conf.Daemon{}, err
	}
	file, err := conf.Load(filepath.Join(c.dir, "cluster.toml"))
	if err != nil {
		return conf.Daemon{}, err
	}
	for _, controller := range file.Controllers {
		if controller.Name == ping.Leader() {
			return controller, nil
		}
	}
	return conf.Daemon{}, fmt.Errorf("no leader: %s", ping.Summary())
}

// invoke calls a method without arguments through the login agent.
func invoke[Reply wire.Message](c *cluster, method api.Method[*api.Empty, Reply], reply Reply) error {
	client := api.New(c.socket)
	defer client.Close()
	client.SetTimeout(eventTimeout)
	return method.Invoke(client, nil, reply)
}

// stop stops the cluster and removes its files.
func (c *cluster) stop() error {
	if c.conn != nil {
		c.conn.Close()
	}
	_, err := c.command("muster", "dev", "down", "--dir", c.dir)
	return errors.Join(err, os.RemoveAll(c.tmp))
}

// command runs one of Muster's programs against the cluster and returns its output.
func (c *cluster) command(name string, args ...string) (string, error) {
	cmd := exec.Command(filepath.Join(c.bin, name), args...)
	cmd.Env = append(os.Environ(), api.SocketEnv+"="+c.socket)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, out)
	}
	return string(out), nil
}

// extendConfig applies the cluster file with further tables. It leaves the file itself as it is, or muster dev start would
// start a daemon for each simulated node.
func (c *cluster) extendConfig(tables string) error {
	text, err := os.ReadFile(filepath.Join(c.dir, "cluster.toml"))
	if err != nil {
		return err
	}
	path := filepath.Join(c.dir, "extended.toml")
	if err := os.WriteFile(path, append(text, tables...), 0o644); err != nil {
		return err
	}
	_, err = c.command("muster", "conf", "apply", path)
	return err
}

// submit submits a job on behalf of its owner. A rejection is returned as an *api.Error.
func (c *cluster) submit(ctx context.Context, j state.NewJob) error {
	request := j.Request
	request.Account = j.Account
	request.QOS = j.QOS
	request.Batch = job.Batch{WorkDir: "/", Stdout: "/dev/null"}
	body := &api.SubmitRequest{Script: []byte("#!/bin/sh\n"), Jobs: []api.SubmitJob{{Request: request}}}
	return c.call(ctx, &api.Caller{UID: j.Owner.UID, GID: j.Owner.GID, User: j.Owner.User, Group: j.Owner.Group}, api.MethodSubmit.NewCall(body))
}

// call makes a request and discards the reply.
func (c *cluster) call(ctx context.Context, caller *api.Caller, call *api.Call) error {
	call.FirstTry = time.Now().UnixMilli()
	rand.Read(call.RequestID[:])

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewControllerClient(c.conn).Call(ctx, &pb.CallRequest{Call: wire.Encode(nil, call), Caller: wire.Encode(nil, caller)})
	if err != nil {
		return err
	}
	for {
		reply, err := stream.Recv()
		if err != nil {
			return err
		}
		if reply.End == nil {
			continue
		}
		var end api.End
		if err := wire.Decode(reply.End, &end); err != nil {
			return err
		}
		if end.Err != nil {
			return end.Err
		}
		return nil
	}
}

// pendingJobs returns the IDs of the pending jobs by descending priority.
func (c *cluster) pendingJobs() ([]string, error) {
	out, err := c.command("squeue", "--noheader", "--states=PENDING", "--sort=-p", "--format=%A")
	return strings.Fields(out), err
}
