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
		Usage:     "join this host to a cluster by obtaining a certificate with a join token",
		UsageText: "muster join --controllers HOST:PORT[,HOST:PORT…] [--name NAME] [--certs DIR] TOKEN|-",
		Description: "TOKEN is the output of `muster token create`. Use - to read it from standard input, which hides it\n" +
			"from other users of this host. The private key is generated locally and never leaves the host.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "controllers", Required: true, Usage: "comma-separated `HOST:PORT` addresses of one or more controllers"},
			&cli.StringFlag{Name: "name", Usage: "`NAME` of this host in cluster.toml (default: its short host name)"},
			&cli.StringFlag{Name: "certs", Value: defaultCertsDir, Usage: "`DIR` to write ca.pem, cert.pem and key.pem to"},
			&cli.DurationFlag{Name: "wait", Value: time.Minute, Usage: "`TIME` to keep retrying while no controller responds or there is no leader"},
		},
		Action: join,
	}
}

func join(c *cli.Context) error {
	if err := checkArgs(c, 1, 1, "a token, or -"); err != nil {
		return err
	}
	j := &joiner{name: c.String("name"), addresses: strings.Split(c.String("controllers"), ",")}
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
	j.token, err = identity.ParseToken(text)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("wait"))
	defer cancel()
	reply, err := j.run(ctx, c.String("certs"))
	if err != nil {
		return fmt.Errorf("muster join: %w", err)
	}
	flags := loginFlag(reply.Role)
	if reply.Port != 0 {
		flags += " --steps " + shellQuote(net.JoinHostPort(reply.Bind, strconv.Itoa(int(reply.Port))))
	}
	if reply.DataDir != "" {
		flags += " --data " + shellQuote(reply.DataDir)
	}
	socket := ""
	if os.Geteuid() != 0 { // only root can write to /run/muster
		socket = " --socket " + filepath.Join(c.String("certs"), "socket")
	}
	_, err = fmt.Fprintf(c.App.Writer, "%s is %s host %s of cluster %s; its certificate is in %s.\nStart it with: musterd noded%s --name %s --certs %s --controllers %s%s\n",
		j.name, reply.Role, j.name, reply.Cluster, c.String("certs"), flags, j.name, c.String("certs"), shellQuote(strings.Join(reply.Controllers, ",")), socket)
	return err
}

func loginFlag(role string) string {
	if role == string(identity.Login) || role == string(identity.Remote) {
		return " --login"
	}
	return ""
}

// joiner obtains a certificate for one host.
// isPermanentJoinError reports whether a join was rejected in a way that retrying cannot fix.
func isPermanentJoinError(err error) bool {
	if errors.Is(err, identity.ErrRefused) {
		return true
	}
	var apiErr *api.Error
	return errors.As(err, &apiErr) && apiErr.Kind != api.ErrUnavailable && apiErr.Kind != api.ErrBusy
}

type joiner struct {
	name      string
	addresses []string
	token     *identity.Token
}

// initialBackoff is the first pause between rounds of join attempts. It doubles up to 15 seconds,
// with ±50% jitter.
const initialBackoff = 500 * time.Millisecond

// run tries the controllers in turn until one responds, and writes the certificate to dir. Every
// attempt carries the same request ID, so a lost response does not consume another use of the
// token.
func (j *joiner) run(ctx context.Context, dir string) (*api.JoinReply, error) {
	key, request, err := identity.NewCertificateRequest()
	if err != nil {
		return nil, err
	}
	q := api.JoinRequest{Name: j.name, Certificate: request, RequestID: make([]byte, 16)}
	if _, err := rand.Read(q.RequestID); err != nil {
		return nil, err
	}
	for backoff := initialBackoff; ; backoff = min(2*backoff, 15*time.Second) {
		var failed error
		for _, address := range j.addresses {
			reply, authority, err := rpc.Join(ctx, j.token, address, q)
			if err == nil {
				return reply, identity.Write(dir, authority, reply.Certificate, key)
			}
			if isPermanentJoinError(err) {
				return nil, err
			}
			failed = errors.Join(failed, fmt.Errorf("%s: %w", address, err))
		}
		select {
		case <-time.After(backoff/2 + mathrand.N(backoff)):
		case <-ctx.Done():
			return nil, failed
		}
	}
}
