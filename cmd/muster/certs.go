package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/identity"
)

func certsCommand() *cli.Command {
	return &cli.Command{
		Name:  "certs",
		Usage: "make a cluster's certificate authority, make certificates by hand, and revoke them",
		Subcommands: []*cli.Command{
			{
				Name:      "init",
				Usage:     "make the authority of a new cluster: ca.pem and ca-key.pem",
				UsageText: "muster certs init --cluster NAME --dir DIR",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "cluster", Required: true, Usage: "name of the cluster, as in the cluster file"},
					&cli.StringFlag{Name: "dir", Required: true, Usage: "where to write; it must have no authority yet"},
				},
				Action: initCerts,
			},
			{
				Name:      "issue",
				Usage:     "make a certificate with the authority in a directory; a controller gets the authority's key, too",
				UsageText: "muster certs issue --ca DIR --role controller|compute|login|remote --name NAME --out DIR",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "ca", Required: true, Usage: "directory of ca.pem and ca-key.pem"},
					&cli.StringFlag{Name: "role", Required: true, Usage: "controller, compute, login or remote"},
					&cli.StringFlag{Name: "name", Required: true, Usage: "name of the controller or host in the cluster file"},
					&cli.StringFlag{Name: "out", Required: true, Usage: "where to write; for --certs of musterd on that host"},
				},
				Action: issueCert,
			},
			{
				Name:      "revoke",
				Usage:     "have all hosts refuse the certificates that a host has had so far, or the tokens of a user; it may join again, and get others",
				UsageText: "muster certs revoke --role compute|login|remote|controller|user NAME",
				Flags:     []cli.Flag{&cli.StringFlag{Name: "role", Value: "compute", Usage: "compute, login, remote, controller (after muster controllers remove), or user for tokens of scontrol token"}},
				Action:    revokeCert,
			},
		},
	}
}

func initCerts(c *cli.Context) error {
	if err := arguments(c, 0, 0, "none"); err != nil {
		return err
	}
	dir := c.String("dir")
	if _, err := os.Lstat(filepath.Join(dir, "ca-key.pem")); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("muster certs init: %s has an authority already (%v): daemons with its certificates would be strangers to a new one", dir, err)
	}
	authority, err := identity.NewAuthority(c.String("cluster"), time.Now())
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return authority.Save(dir)
}

func issueCert(c *cli.Context) error {
	if err := arguments(c, 0, 0, "none"); err != nil {
		return err
	}
	authority, err := identity.LoadAuthority(c.String("ca"))
	if err != nil {
		return err
	}
	role := identity.Role(c.String("role"))
	out := c.String("out")
	if err := authority.Issue(out, role, c.String("name"), time.Now()); err != nil {
		return err
	}
	if role == identity.Controller {
		return authority.Save(out) // it makes certificates for hosts that join
	}
	return nil
}

func revokeCert(c *cli.Context) error {
	if err := arguments(c, 1, 1, "the name of a host"); err != nil {
		return err
	}
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = client.Ask(api.MethodRevoke, &api.RevokeRequest{Role: c.String("role"), Name: c.Args().First()}, &api.TokenReply{})
	return err
}
