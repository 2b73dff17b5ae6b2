package scenarios

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/api"
	"muster/api/why"
	"muster/cmd/slurm/accounts"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/control"
	"muster/cmd/slurm/listing"
	"muster/cmd/slurm/submit"
	"muster/ctld/service"
	"muster/internal/nss"
	"muster/internal/wire"
	"muster/slurm"
	"muster/test/framework/nsstest"
)

// programs returns the commands that a scenario can run.
func programs() map[string]func(*cli.Invocation) int {
	return map[string]func(*cli.Invocation) int{
		"muster":   musterWhy,
		"sacct":    listing.Sacct,
		"sacctmgr": accounts.Sacctmgr,
		"salloc":   submit.Sbatch, // the real one would wait for the job; serve makes the job interactive
		"sbatch":   submit.Sbatch,
		"scancel":  control.Scancel,
		"scontrol": control.Scontrol,
		"seff":     listing.Seff,
		"sreport":  accounts.Sreport,
		"sprio":    listing.Sprio,
		"sinfo":    listing.Sinfo,
		"squeue":   listing.Squeue,
		"sshare":   accounts.Sshare,
	}
}

// musterWhy implements "muster why JOB".
func musterWhy(in *cli.Invocation) int {
	if len(in.Args) != 2 || in.Args[0] != "why" {
		in.Errorf("scenarios support only muster why JOB")
		return 1
	}
	refs, err := slurm.ParseJobRefs(in.Args[1])
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	var reply api.WhyReply
	if err := cli.Fetch(in, api.MethodWhy, &api.WhyRequest{Job: refs[0]}, &reply); err != nil {
		in.Errorf("%v", err)
		return 1
	}
	in.Stdout.WriteString(why.Format(&reply))
	return 0
}

// loginHost runs commands and, in place of the agent, passes their RPCs to the controller.
type loginHost struct {
	controller *controller
	socket     string
	users      []string // the index is the UID
}

// run runs a command as user, and returns its standard output and error and its exit code.
func (h *loginHost) run(user string, args ...string) (output string, code int, err error) {
	program := programs()[args[0]]
	if program == nil {
		return "", 0, fmt.Errorf("unknown statement or command %q", args[0])
	}
	listener, err := net.Listen("unix", h.socket)
	if err != nil {
		return "", 0, err
	}
	if !slices.Contains(h.users, user) {
		h.users = append(h.users, user)
	}
	uid := uint32(slices.Index(h.users, user))
	caller := api.Caller{Authority: api.AuthorityLogin, UID: uid, GID: uid, User: user, Host: "login"}

	var server sync.WaitGroup
	server.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			server.Go(func() { h.serve(conn, caller, args[0] == "salloc") })
		}
	})
	var clients []*api.Client
	var out strings.Builder
	now := h.controller.Time.Std().UTC()
	in := &cli.Invocation{
		Name:   args[0],
		Args:   args[1:],
		Stdin:  strings.NewReader("#!/bin/sh\n"),
		Stdout: bufio.NewWriter(&out),
		Stderr: &out,
		Getenv: func(string) (string, bool) { return "", false },
		Dir:    "/",
		UID:    uid,
		Now:    func() time.Time { return now },
		Connect: func() (*api.Client, error) {
			client := api.New(h.socket)
			clients = append(clients, client)
			return client, nil
		},
	}
	code = program(in)
	in.Stdout.Flush()
	for _, client := range clients {
		client.Close()
	}
	listener.Close()
	server.Wait()
	return out.String(), code, nil
}

// serve answers the calls on conn until the client closes it.
func (h *loginHost) serve(conn io.ReadWriteCloser, caller api.Caller, interactive bool) {
	defer conn.Close()
	for {
		_, payload, err := api.ReadFrame(conn, nil)
		if err != nil {
			return
		}
		request := &service.Request{
			Names:  nss.NewResolver(new(nsstest.Directory), time.Now), // starts nothing while no account has groups
			Caller: caller,
			Send:   func(chunk []byte) error { return api.WriteFrame(conn, api.FrameChunk, chunk) },
		}
		err = wire.Decode(payload, &request.Call)
		if err == nil && interactive && request.Method == api.MethodSubmit.Name {
			request.Method = api.MethodAllocate.Name
		}
		if err == nil {
			err = h.handle(request)
		}
		end := &api.End{Index: request.Index}
		if err != nil && !errors.As(err, &end.Err) {
			end.Err = api.Errorf(api.ErrInvalid, "%v", err)
		}
		if err := api.WriteFrame(conn, api.FrameEnd, wire.Encode(nil, end)); err != nil {
			return
		}
	}
}

func (h *loginHost) handle(request *service.Request) error {
	for _, method := range h.controller.Methods {
		if method.Name == request.Method {
			return method.Handle(context.Background(), h.controller, request)
		}
	}
	return fmt.Errorf("scenarios do not support the RPC %s", request.Method)
}

// newLoginHost returns a host whose socket is in a new directory, and a function that removes the
// directory. testing.T.TempDir can be too long for a socket address.
func newLoginHost(c *controller) (*loginHost, func(), error) {
	dir, err := os.MkdirTemp("", "scenario")
	if err != nil {
		return nil, nil, err
	}
	host := &loginHost{controller: c, socket: filepath.Join(dir, "agent.sock"), users: []string{"root"}}
	return host, func() { os.RemoveAll(dir) }, nil
}
