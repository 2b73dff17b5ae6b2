package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/identity"
	"muster/api/rpc"
)

func joinCommand() *cli.Command {
	return &cli.Command{
		Name:      "join",
		Usage:     "make this host one of a cluster: get its certificate with a token",
		UsageText: "muster join --controllers HOST:PORT[,HOST:PORT…] [--name NAME] [--certs DIR] TOKEN|-",
		Description: "TOKEN is a line of `muster token create`; - reads it from standard input, where other users of the host do not see it.\n" +
			"The key is made here and never leaves the host.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "controllers", Required: true, Usage: "addresses of controllers, any of which will do"},
			&cli.StringFlag{Name: "name", Usage: "name in the cluster file (default: the host's own)"},
			&cli.StringFlag{Name: "certs", Value: "/etc/muster/certs", Usage: "where to write ca.pem, cert.pem and key.pem"},
			&cli.DurationFlag{Name: "wait", Value: time.Minute, Usage: "how long to try while no controller answers or none leads"},
		},
		Action: join,
	}
}

func join(c *cli.Context) error {
	if err := arguments(c, 1, 1, "a token, or -"); err != nil {
		return err
	}
	j := &joining{name: c.String("name"), addresses: strings.Split(c.String("controllers"), ",")}
	if j.name == "" {
		host, err := os.Hostname()
		if err != nil {
			return err
		}
		j.name, _, _ = strings.Cut(host, ".")
	}
	text := c.Args().First()
	if text == "-" {
		var line string
		if _, err := fmt.Fscanln(c.App.Reader, &line); err != nil {
			return fmt.Errorf("muster join: no token on standard input: %w", err)
		}
		text = line
	}
	var err error
	if j.token, err = identity.ParseToken(text); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("wait"))
	defer cancel()
	reply, err := j.run(ctx, c.String("certs"))
	if err != nil {
		return fmt.Errorf("muster join: %w", err)
	}
	more := loginFlag(reply.Role)
	if reply.Port != 0 {
		more += " --steps " + quote(net.JoinHostPort(reply.Bind, strconv.Itoa(int(reply.Port))))
	}
	if reply.DataDir != "" {
		more += " --data " + quote(reply.DataDir)
	}
	socket := ""
	if os.Geteuid() != 0 { // /run/muster is root's
		socket = " --socket " + filepath.Join(c.String("certs"), "socket")
	}
	_, err = fmt.Fprintf(c.App.Writer, "%s is %s host %s of cluster %s; its certificate is in %s.\nStart it with: musterd noded%s --name %s --certs %s --controllers %s%s\n",
		j.name, reply.Role, j.name, reply.Cluster, c.String("certs"), more, j.name, c.String("certs"), quote(strings.Join(reply.Controllers, ",")), socket)
	return err
}

func loginFlag(role string) string {
	if role == string(identity.Login) || role == string(identity.Remote) {
		return " --login"
	}
	return ""
}

// joining is one host on its way into a cluster.
type joining struct {
	name      string
	addresses []string
	token     *identity.Token
}

// firstPause is how long to wait before all controllers are asked again; it doubles up
// to a quarter of a minute, more or less by half.
const firstPause = 500 * time.Millisecond

// run asks the controllers one after the other until one answers. All tries carry the
// same request, so that a reply which is lost costs no second use of the token.
func (j *joining) run(ctx context.Context, dir string) (*api.JoinReply, error) {
	key, request, err := identity.NewRequest()
	if err != nil {
		return nil, err
	}
	q := api.JoinRequest{Name: j.name, Certificate: request, Request: make([]byte, 16)}
	if _, err := rand.Read(q.Request); err != nil {
		return nil, err
	}
	for pause := firstPause; ; pause = min(2*pause, 15*time.Second) {
		var failed error
		for _, address := range j.addresses {
			reply, authority, err := rpc.Join(ctx, j.token, address, q)
			if err == nil {
				return reply, identity.Write(dir, authority, reply.Certificate, key)
			}
			var refused *api.Error
			if errors.As(err, &refused) && refused.Kind != api.ErrUnavailable && refused.Kind != api.ErrBusy || errors.Is(err, identity.ErrRefused) {
				return nil, err
			}
			failed = errors.Join(failed, fmt.Errorf("%s: %w", address, err))
		}
		select {
		case <-time.After(pause/2 + mathrand.N(pause)):
		case <-ctx.Done():
			return nil, failed
		}
	}
}
