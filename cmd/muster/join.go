package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"muster/api/identity"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/setup"
)

func joinCommand() *cli.Command {
	return &cli.Command{
		Name:      "join",
		Usage:     "add this host to a cluster as a compute node, login host or controller",
		UsageText: "muster join --controllers HOST[:PORT][,…] [--name NAME] [--features LIST] [--renew] [< TOKEN_FILE]",
		Description: "Run as root. It obtains a certificate, starts the services for the token's role, and waits until the host is\n" +
			"registered. It keeps an existing certificate, so it is safe to run again, such as at every boot.\n\n" +
			"It asks for a token, which muster init and muster token create print, or reads it from standard input if that is\n" +
			"not a terminal. The host's private key is generated locally and never leaves it.",
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "controllers", Required: true, Usage: "comma-separated `HOST[:PORT]` addresses of one or more controllers; the default port is 6817"},
			&cli.StringFlag{Name: "name", DefaultText: "the short host name", Usage: "`NAME` of this host in the cluster"},
			&cli.StringSliceFlag{Name: "features", Usage: "comma-separated `LIST` of a dynamic node's features"},
			&cli.StringFlag{Name: "conf", Usage: "`PARAMETERS` of a dynamic node, such as \"RealMemory=500000 Weight=10\""},
			&cli.StringFlag{Name: "address", DefaultText: "its name", Usage: "`HOST` name or IP address at which other hosts reach a new controller"},
			portFlag("port", "as in cluster.toml, or 6818 for a dynamic node", "`PORT` on which this controller or node listens"),
			portFlag("http-port", "that of the first controller", "`PORT` of a new controller's web interface"),
			&cli.BoolFlag{Name: "renew", Usage: "replace this host's key and certificate, keeping a copy of the old files, and restart its services"},
			&cli.StringFlag{Name: "certs", Usage: "write only the certificate, to `DIR`, and print the daemon's command; needs no root"},
		}, hostFlags()...),
		Action: join,
	}
}

func join(c *cli.Context) error {
	if c.Args().Present() {
		return refuseJoinArguments(c.Args().Slice())
	}
	token, err := setup.ReadToken(c.App.Reader, c.App.ErrWriter)
	if err != nil {
		return err
	}
	host, err := newSetupHost(c)
	if err != nil {
		return err
	}
	defer cmdline.CatchInterrupts(c)() // to stop between steps, with a whole set of certificates
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("wait"))
	defer cancel()
	return host.Join(ctx, setup.JoinOptions{
		Token:       token,
		Controllers: strings.Split(c.String("controllers"), ","),
		Name:        c.String("name"),
		Renew:       c.Bool("renew"),
		Port:        uint16(c.Uint("port")),
		Address:     c.String("address"),
		HTTPPort:    uint16(c.Uint("http-port")),
		Features:    c.StringSlice("features"),
		Conf:        c.String("conf"),
	})
}

// refuseJoinArguments returns the error for arguments of muster join. It does not repeat them, as they may be secret.
func refuseJoinArguments(args []string) error {
	for _, arg := range args {
		if token, err := identity.ParseToken(arg); err == nil {
			return fmt.Errorf("a token must not be an argument, which all users of this host can see, so this one is now exposed; "+
				"on a controller, run muster token revoke %016x and create another one, and then run muster join without it, and paste it when asked",
				binary.BigEndian.Uint64(token.ID[:]))
		}
	}
	return errors.New("muster join takes no arguments; it asks for the token, or reads it from standard input")
}
