package main

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"muster/api/identity"
	"muster/cmd/muster/setup"
)

func joinCommand() *cli.Command {
	return &cli.Command{
		Name:      "join",
		Usage:     "add this host to a cluster as a compute node, login host or controller",
		UsageText: "muster join --controllers HOST[:PORT][,…] [--name NAME] [--features LIST] [--renew] [< TOKEN_FILE]",
		Description: "Run as root. It obtains a certificate, starts the services for the token's role, and waits until the host is\n" +
			"registered. It keeps an existing certificate, so it is safe to run again. For automation, use muster up.\n\n" +
			"If necessary, it asks for a token, which muster init and muster token create print, or reads it from standard input if that is\n" +
			"not a terminal. The host's private key is generated locally and never leaves it.",
		Flags: append(memberFlags(),
			&cli.StringSliceFlag{Name: "role", DefaultText: "that of the token", Usage: "`ROLE` to add to a host that has already joined: controller, compute or login"},
			&cli.BoolFlag{Name: "renew", Usage: "replace this host's key and certificate, keeping a copy of the old files, and restart its services"},
		),
		Action: join,
	}
}

func join(c *cli.Context) error {
	if c.Args().Present() {
		return refuseJoinArguments(c.Args().Slice())
	}
	o := memberOptions(c)
	o.Renew = c.Bool("renew")
	return runSetup(c, func(host *setup.Host) error {
		return host.Join(c.Context, o, c.App.Reader, c.App.ErrWriter)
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
