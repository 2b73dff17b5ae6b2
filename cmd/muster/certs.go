package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/convert"
	"muster/api/identity"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/internal/table"
	"muster/job"
)

func certsCommand() *cli.Command {
	return &cli.Command{
		Name:  "certs",
		Usage: "create the cluster's certificate authority, and issue or revoke certificates",
		Subcommands: []*cli.Command{
			{
				Name:      "init",
				Usage:     "create the certificate authority of a new cluster (ca.pem and ca-key.pem)",
				UsageText: "muster certs init --cluster NAME --output DIR",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "cluster", Required: true, Usage: "cluster `NAME`, as in cluster.toml"},
					&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Required: true, Usage: "output `DIR`; must not already contain a certificate authority"},
				},
				Action: cmdline.NoArgs(initCerts),
			},
			{
				Name:      "issue",
				Usage:     "issue a certificate offline; controllers also get a copy of the CA key",
				UsageText: "muster certs issue --ca DIR --role controller|compute|login|remote --name NAME [--host HOST …] [--renew] --output DIR",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "ca", Required: true, Usage: "`DIR` that holds ca.pem and ca-key.pem"},
					&cli.StringFlag{Name: "role", Required: true, Usage: "certificate `ROLE`: controller, compute, login or remote"},
					&cli.StringFlag{Name: "name", Required: true, Usage: "`NAME` of the controller or host, as in cluster.toml"},
					&cli.StringSliceFlag{Name: "host", Usage: "`HOST` name or IP address at which HTTPS clients reach a controller, besides its name; repeatable"},
					&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Required: true, Usage: "output `DIR`, to pass to musterd --certs on that host"},
					&cli.BoolFlag{Name: "renew", Usage: "replace the key and certificate in --output, keeping a copy of the old files"},
				},
				Action: cmdline.NoArgs(issueCert),
			},
			{
				Name:      "revoke",
				Usage:     "revoke all existing certificates of a host, or all tokens of a user, and what came from them",
				UsageText: "muster certs revoke --role compute|login|remote|controller|user [--hold] [--disable] [--joined-hosts revoke|keep] NAME",
				Description: "The user tokens, browser sessions, portal tokens and join tokens that were created on the host, or by the user, end too.\n" +
					"The jobs and crontab entries that were submitted through them are listed, as are all of the user's.\n" +
					"New certificates and tokens can still be issued. When a user leaves, run muster certs revoke --role user --disable NAME.",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "role", Value: "compute", Usage: "`ROLE` of NAME: compute, login, remote, controller (after muster controllers delete), or user"},
					&cli.BoolFlag{Name: "hold", Usage: "hold the listed jobs and crontab entries until an operator runs scontrol release; running jobs continue"},
					&cli.BoolFlag{Name: "disable", Usage: "cancel the user's jobs and crontab entries, delete the user's services, and refuse the user until muster certs enable"},
					&cli.StringFlag{
						Name: "joined-hosts", Usage: "`ACTION` for the hosts that joined with tokens created on or by NAME: revoke or keep",
						DefaultText: "revoke; required if they include nodes, or if NAME is a controller or a user",
					},
				},
				Action: cmdline.WithArgs(1, 1, "the name of a host or user", revokeCert),
			},
			{
				Name:      "retire",
				Usage:     "end the certificates of a host that leaves the cluster, and keep what came from them",
				UsageText: "muster certs retire --role compute|login|remote|controller NAME",
				Description: "The tokens, sessions, services and service keys that were created on the host keep working. A node must have no jobs.\n" +
					"If the host's key may have been stolen, use muster certs revoke instead.",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "role", Required: true, Usage: "`ROLE` of NAME: compute, login, remote, or controller (after muster controllers delete)"},
				},
				Action: cmdline.WithArgs(1, 1, "the name of a host", retireCert),
			},
			{
				Name:        "enable",
				Usage:       "let a user whom muster certs revoke --disable has stopped use the cluster again",
				UsageText:   "muster certs enable USER",
				Description: "The user's earlier tokens, jobs and services do not return.",
				Action:      cmdline.WithArgs(1, 1, "the name of a user", enableUser),
			},
			{
				Name:      "revoked",
				Usage:     "list the hosts and users whose certificates or tokens were revoked, replaced or retired",
				UsageText: "muster certs revoked [--json]",
				Flags:     []cli.Flag{cmdline.JSONFlag()},
				Description: "Certificates and tokens issued after the listed time are valid, unless the user is disabled.\n" +
					"\"key only\" marks a certificate that was replaced or retired: the tokens and services that came from it stay valid.",
				Action: cmdline.NoArgs(listRevoked),
			},
		},
	}
}

func initCerts(c *cli.Context) error {
	dir := c.String("output")
	if identity.HasAuthorityKey(dir) {
		return fmt.Errorf("muster certs init: %s already contains a certificate authority; replacing it would invalidate the certificates it issued", dir)
	}
	authority, err := identity.NewAuthority(c.String("cluster"), time.Now())
	if err != nil {
		return err
	}
	return authority.Save(dir)
}

func issueCert(c *cli.Context) error {
	authority, err := identity.LoadAuthority(c.String("ca"))
	if err != nil {
		return err
	}
	role := identity.Role(c.String("role"))
	out := c.String("output")
	if role != identity.Controller && c.IsSet("host") {
		return errors.New("muster certs issue: --host applies only to --role controller")
	}
	if err := checkIssueTarget(out, authority); err != nil && !c.Bool("renew") {
		return fmt.Errorf("muster certs issue: %w; use a separate directory for each host, or --renew to replace it", err)
	}
	if c.Bool("renew") {
		if err := identity.Archive(out, time.Now()); err != nil {
			return err
		}
	}
	if err := authority.Issue(out, role, c.String("name"), time.Now(), c.StringSlice("host")...); err != nil {
		return err
	}
	if role == identity.Controller {
		return authority.Save(out) // controllers issue certificates to joining hosts
	}
	return nil
}

// checkIssueTarget returns an error if issuing a certificate into dir would overwrite a key.
func checkIssueTarget(dir string, authority *identity.Authority) error {
	if identity.HasKey(dir) {
		return fmt.Errorf("%s already contains a private key", dir)
	}
	if !identity.HasAuthorityKey(dir) {
		return nil
	}
	existing, err := identity.LoadAuthority(dir)
	if err != nil || !bytes.Equal(existing.Certificate(), authority.Certificate()) {
		return fmt.Errorf("%s contains the key of another certificate authority", dir)
	}
	return nil
}

func revokeCert(c *cli.Context) error {
	req := &api.RevokeRequest{Role: c.String("role"), Name: c.Args().First(), Hold: c.Bool("hold"), Disable: c.Bool("disable"), JoinedHosts: c.String("joined-hosts")}
	var reply api.RevokeReply
	if err := invoke(api.MethodRevoke, req, &reply); err != nil {
		return err
	}
	p := &linePrinter{out: c.App.Writer}
	printRevocation(p, req, &reply)
	warnIfUnknown(c, req, &reply)
	return p.err
}

func retireCert(c *cli.Context) error {
	req := &api.RevokeRequest{Role: c.String("role"), Name: c.Args().First(), Retire: true}
	var reply api.RevokeReply
	if err := invoke(api.MethodRevoke, req, &reply); err != nil {
		return err
	}
	_, err := fmt.Fprintf(c.App.Writer, "Retired %s host %s.\n", req.Role, req.Name)
	warnIfUnknown(c, req, &reply)
	return err
}

func warnIfUnknown(c *cli.Context, req *api.RevokeRequest, reply *api.RevokeReply) {
	switch {
	case !reply.Unknown:
	case req.Role == job.RoleUser:
		fmt.Fprintf(c.App.ErrWriter, "warning: the cluster does not know user %s; check the name and --role\n", printable(req.Name))
	default:
		fmt.Fprintf(c.App.ErrWriter, "warning: the cluster does not know %s host %s; check the name and --role\n"+
			"If either is wrong, the host that you meant has kept its key. Both can be right if the host never joined with a token, like the first controller.\n",
			req.Role, printable(req.Name))
	}
}

func enableUser(c *cli.Context) error {
	req := &api.RevokeRequest{Role: job.RoleUser, Name: c.Args().First(), Enable: true}
	if err := invoke(api.MethodRevoke, req, new(api.RevokeReply)); err != nil {
		return err
	}
	_, err := fmt.Fprintf(c.App.Writer, "Enabled user %s.\n", printable(req.Name))
	return err
}

// printRevocation prints what came from a revoked host or user.
func printRevocation(p *linePrinter, req *api.RevokeRequest, reply *api.RevokeReply) {
	if req.Role == job.RoleUser {
		p.printf("Revoked the tokens, service keys and sessions of user %s.", printable(req.Name))
	} else {
		p.printf("Revoked %s host %s.", req.Role, req.Name)
	}
	for _, host := range reply.Hosts {
		p.printf("Revoked %s host %s, which joined through %s.", host.Role, host.Name, req.Name)
	}
	for _, t := range reply.Tokens {
		p.printf("Dropped %s token %016x of %s.", t.Role, t.ID, printable(t.By))
	}
	if req.Disable {
		printStopped(p, printable(req.Name), reply)
	} else if req.Role == job.RoleUser {
		p.printf("The user can still submit jobs and get new tokens. To stop everything, repeat the command with --disable.")
	}
	for _, name := range reply.Services {
		p.printf("Service %s keeps running, without the keys and sharing that came from %s. Review it with muster service show --user.",
			printable(name), printable(req.Name))
	}
	if len(reply.Jobs) == 0 {
		return
	}
	if req.Hold {
		p.printf("Held these jobs, which were submitted through %s. Running jobs continue until you cancel them.", req.Name)
	} else {
		p.printf("These jobs were submitted through %s and can still run. To hold them, repeat the command with --hold.", req.Name)
	}
	printSubmittedJobs(p, reply.Jobs, reply.MoreJobs)
}

// printStopped prints what disabling a user has stopped.
func printStopped(p *linePrinter, user string, reply *api.RevokeReply) {
	p.printf("Disabled user %s. To undo that, run muster certs enable %[1]s.", user)
	for _, name := range reply.DeletedServices {
		p.printf("Deleted service %s.", printable(name))
	}
	for _, name := range reply.Reservations {
		p.printf("Reservation %s names the user, and still holds its resources. If nobody else needs it, run scontrol delete ReservationName=%[1]s.", printable(name))
	}
	if len(reply.Canceled) == 0 {
		p.printf("The user has no jobs or crontab entries.")
		return
	}
	p.printf("Canceled these jobs and crontab entries. Repeat the command to check that they have ended.")
	printSubmittedJobs(p, reply.Canceled, reply.MoreCanceled)
}

func printSubmittedJobs(p *linePrinter, jobs []api.SubmittedJob, more uint32) {
	t := table.NewWriter(p.out, 1)
	t.Row("JOBID", "USER", "STATE", "CRONTAB", "NAME")
	for _, j := range jobs {
		t.Row(fmt.Sprint(j.ID), printable(j.User), fmt.Sprint(j.State), printable(cmp.Or(j.Cron, "-")), printable(j.Name))
	}
	p.err = cmp.Or(p.err, t.Flush())
	if more > 0 {
		p.printf("and %d more", more)
	}
}

func listRevoked(c *cli.Context) error {
	reply, err := callTokens(&api.TokenRequest{Verb: "list"})
	if err != nil {
		return err
	}
	if c.Bool("json") {
		var list []v1.Revocation
		for _, r := range reply.Revocations {
			list = append(list, v1.Revocation{Role: r.Role, Name: r.Name, RevokeTime: convert.Time(r.Through), Disabled: r.IsDisabled,
				KeyOnly: r.IsKeyOnly, Rejoined: r.HasRejoined})
		}
		return cmdline.PrintJSON(c, v1.NewList(list))
	}
	t := table.NewWriter(c.App.Writer, 2)
	t.Row("ROLE", "NAME", "REVOKED")
	for _, r := range reply.Revocations {
		revoked := r.Through.Std().Local().Format("2006-01-02T15:04:05")
		if r.IsDisabled {
			revoked += " (disabled)"
		}
		if r.IsKeyOnly {
			revoked += " (key only)"
		}
		if r.HasRejoined {
			revoked += " (has joined again)"
		}
		t.Row(r.Role, printable(r.Name), revoked)
	}
	return t.Flush()
}
