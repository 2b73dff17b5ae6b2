package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/urfave/cli/v2"

	"muster/agent"
	"muster/api/identity"
	"muster/ctld/gateway"
	"muster/internal/gctune"
	"muster/internal/logbuf"
	"muster/internal/nss"
)

func gatewayCommand() *cli.Command {
	return &cli.Command{
		Name:            "gateway",
		Usage:           "forward HTTP requests to services and exposed jobs; runs on a login or controller host",
		HideHelpCommand: true,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "certs", Value: "/etc/muster/certs", Usage: "`DIR` that holds the host's ca.pem, cert.pem and key.pem"},
			&cli.StringFlag{
				Name: "controllers", DefaultText: "those that the host's agent knows",
				Usage: "comma-separated `HOST:PORT` addresses of one or more controllers; the others are discovered",
			},
			&cli.StringFlag{Name: "listen", Value: ":443", Usage: "`HOST:PORT` on which to serve HTTPS, and plain HTTP to this host if the port is privileged"},
			&cli.StringFlag{Name: "metrics", Value: ":6824", Usage: "`HOST:PORT` on which to serve /metrics and /readyz, or none; port 0 picks a free port"},
			&cli.StringFlag{Name: "user", Value: "muster-gateway", Usage: "if started by root, switch to the user `NAME` after reading the certificate and opening the ports"},
			logLevelFlag(),
		},
		Action: runGateway,
	}
}

func runGateway(c *cli.Context) error {
	if err := checkUsage(c, "certs", "listen", "metrics", "user"); err != nil {
		return err
	}
	level, err := parseLogLevel(c)
	if err != nil {
		return err
	}
	cfg := gateway.Config{Log: logbuf.New(os.Stderr).Logger(level)}
	cfg.Identity, err = identity.Load(c.String("certs"))
	if err != nil {
		return err
	}
	if role := cfg.Identity.Role; role != identity.Controller && role != identity.Login {
		return fmt.Errorf("the certificate in %s belongs to %s; run the gateway on a login or controller host", c.String("certs"), cfg.Identity)
	}
	cfg.Controllers, err = gatewayControllers(c)
	if err != nil {
		return err
	}
	cfg.Listener, err = net.Listen("tcp", c.String("listen"))
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	if address := c.String("metrics"); address != "none" {
		cfg.MetricsListener, err = net.Listen("tcp", address)
		if err != nil {
			return fmt.Errorf("--metrics: %w", err)
		}
	}
	if err := leaveRoot(c.String("user")); err != nil {
		return err
	}
	names := nss.NewResolver(nameService(c.Context), time.Now)
	defer names.Close()
	cfg.LookUpUser = names.UserByName
	gctune.SetPercent(gatewayGCPercent)
	return gateway.Run(c.Context, cfg)
}

func gatewayControllers(c *cli.Context) (configured []string, err error) {
	if c.IsSet("controllers") {
		configured, err = parseControllers(c.String("controllers"))
		if err != nil {
			return nil, err
		}
	}
	file := filepath.Join(c.String("certs"), controllersFile)
	known := agent.KnownControllers(configured, file)
	if len(known) == 0 {
		return nil, fmt.Errorf("%s lists no controller; start muster-login, or set --controllers", file)
	}
	return known, nil
}

// leaveRoot switches a process that runs as root to the named user.
func leaveRoot(name string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	uid, gid, groups, err := lookupIDs(name)
	if err != nil {
		return fmt.Errorf("--user: %w", err)
	}
	if uid == 0 {
		return fmt.Errorf("--user: %s has UID 0; the gateway needs an unprivileged user", name)
	}
	return switchUser(name, uid, gid, groups)
}
