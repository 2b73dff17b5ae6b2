package main

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/setup"
	"muster/internal/table"
)

const defaultPortalLifetime = 90 * 24 * time.Hour

func tokenCommand() *cli.Command {
	return &cli.Command{
		Name:  "token",
		Usage: "manage the join tokens with which hosts obtain certificates (see muster join), and the tokens of portals",
		Subcommands: []*cli.Command{
			{
				Name:  "create",
				Usage: "create a join or portal token and print it; it cannot be shown again",
				UsageText: "muster token create [--role compute|login|remote|controller] [--names gpu[001-128]] [--uses 1] [--lifetime 1h] [--subnet 10.1.0.0/16 …]\n" +
					"muster token create --dynamic [--names gpu[001-128]] [--features a,b] [--uses 0] [--lifetime 1h] [--subnet CIDR …]\n" +
					"muster token create --role portal --name NAME [--user USER …] [--privileged] [--lifetime 2160h] [--subnet CIDR …]",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "role", Value: "compute", Usage: "`ROLE` of the issued certificates: compute, login, controller (grants full control of the cluster; root only) or remote (a host whose users need their own scontrol token); or portal, for a service that acts for users in the REST API"},
					&cli.StringFlag{Name: "name", Usage: "`NAME` of the portal, as shown in the audit log"},
					&cli.StringSliceFlag{Name: "user", Usage: "`USER` for whom the portal may act; repeatable", DefaultText: "all except system accounts"},
					&cli.BoolFlag{Name: "privileged", Usage: "let the portal use the roles of its users, such as operator; needs --user"},
					&cli.StringFlag{Name: "names", Usage: "`HOSTLIST` of the hosts that may use the token; required if it can be used more than once, unless it is for dynamic nodes or controllers"},
					&cli.BoolFlag{Name: "dynamic", Usage: "make each host that joins a dynamic node, which cluster.toml need not declare"},
					&cli.StringFlag{Name: "features", Usage: "comma-separated `FEATURES` that dynamic nodes may claim, and get by default", DefaultText: "any"},
					&cli.UintFlag{Name: "uses", Value: 1, DefaultText: "1, or 0 with --dynamic", Usage: "allow `N` uses; 0 means unlimited, for diskless nodes that join at every boot"},
					&cli.DurationFlag{Name: "lifetime", Value: time.Hour, DefaultText: "1h, or 90 days for a portal", Usage: "`TIME` until the token expires, at most 366 days"},
					&cli.StringSliceFlag{Name: "subnet", Usage: "`CIDR` that hosts must connect from, as seen by the controller; repeatable"},
					cmdline.JSONFlag(),
				},
				Action: cmdline.NoArgs(createToken),
			},
			{Name: "list", Usage: "list valid tokens, without their secrets", UsageText: "muster token list [--json]", Flags: []cli.Flag{cmdline.JSONFlag()}, Action: cmdline.NoArgs(listTokens)},
			{Name: "revoke", Usage: "revoke a token", UsageText: "muster token revoke ID", Action: cmdline.WithArgs(1, 1, "a token ID", revokeToken)},
		},
	}
}

// callTokens sends one token RPC.
func callTokens(q *api.TokenRequest) (*api.TokenReply, error) {
	reply := new(api.TokenReply)
	return reply, invoke(api.MethodTokens, q, reply)
}

func createToken(c *cli.Context) error {
	lifetime := c.Duration("lifetime")
	if lifetime < time.Second || c.Uint("uses") > 1<<31 {
		return fmt.Errorf("muster token create: --lifetime %s --uses %d: want at least a second, and at most %d uses", lifetime, c.Uint("uses"), 1<<31)
	}
	req := &api.TokenRequest{
		Verb: "create", Role: c.String("role"), Names: c.String("names"), Uses: uint32(c.Uint("uses")),
		Lifetime: uint32(lifetime / time.Second), Subnets: c.StringSlice("subnet"),
		Portal: c.String("name"), Users: c.StringSlice("user"), Privileged: c.Bool("privileged"),
		Dynamic: c.Bool("dynamic"), LimitsFeatures: c.IsSet("features"),
		Features: strings.FieldsFunc(c.String("features"), func(r rune) bool { return r == ',' }),
	}
	if (req.Role == api.PortalRole || req.Dynamic) && !c.IsSet("uses") {
		req.Uses = 0
	}
	if req.Role == api.PortalRole && !c.IsSet("lifetime") {
		req.Lifetime = uint32(defaultPortalLifetime / time.Second)
	}
	reply, err := callTokens(req)
	if err != nil {
		return err
	}
	if c.Bool("json") {
		return cmdline.PrintJSON(c, setup.DescribeToken(reply))
	}
	if _, err := fmt.Fprintln(c.App.Writer, reply.Token); err != nil || req.Role == api.PortalRole {
		return err
	}
	_, err = fmt.Fprintf(c.App.ErrWriter, "Run as root on the new host, and paste the token when asked:\n  %s\n", setup.JoinCommand(reply.Controllers))
	return err
}

func listTokens(c *cli.Context) error {
	reply, err := callTokens(&api.TokenRequest{Verb: "list"})
	if err != nil {
		return err
	}
	if c.Bool("json") {
		return cmdline.PrintJSON(c, describeTokens(reply.Tokens))
	}
	w := table.NewWriter(c.App.Writer, 1)
	w.Row("ID", "ROLE", "USED", "EXPIRES", "BY", "NAMES", "SUBNETS", "ORIGIN")
	for _, t := range reply.Tokens {
		used := fmt.Sprintf("%d of %d", t.Used, t.Uses)
		if t.Uses == 0 {
			used = strconv.Itoa(int(t.Used))
		}
		names := orAny(t.Names)
		expires := t.Expires.Std().Local().Format("2006-01-02T15:04:05")
		if t.Expires == 0 { // a secret
			expires = "never"
			names = "declared"
		}
		if t.Dynamic {
			t.Role = "dynamic"
		}
		if t.LimitsFeatures {
			names += "(features=" + strings.Join(t.Features, ",") + ")"
		}
		if t.Role == api.PortalRole {
			used = "-"
			names = describePortal(&t)
		}
		w.Row(fmt.Sprintf("%016x", t.ID), t.Role, used, expires, cmp.Or(t.By, "-"),
			names, orAny(strings.Join(t.Subnets, ",")), printable(t.Origin.String()))
	}
	return w.Flush()
}

func describeTokens(tokens []api.TokenRecord) v1.List[v1.Token] {
	var list []v1.Token
	for _, t := range tokens {
		token := v1.Token{
			ID: fmt.Sprintf("%016x", t.ID), Role: t.Role, UseCount: t.Used, MaxUseCount: t.Uses,
			CreateTime: convert.Time(t.Created), ExpireTime: convert.Time(t.Expires), User: t.By, Origin: t.Origin.String(),
			Names: t.Names, Subnets: t.Subnets, Dynamic: t.Dynamic, Portal: t.Portal, Users: t.Users, Privileged: t.Privileged,
		}
		if t.LimitsFeatures {
			token.Features = cmdline.List(t.Features)
		}
		list = append(list, token)
	}
	return v1.NewList(list)
}

// describePortal returns a portal's name and users, such as slurm-web(alice,bob).
func describePortal(t *api.TokenRecord) string {
	text := t.Portal + "(" + orAny(strings.Join(t.Users, ",")) + ")"
	if t.Privileged {
		text += ",privileged"
	}
	return text
}

func orAny(s string) string {
	if s == "" {
		return "any"
	}
	return s
}

func revokeToken(c *cli.Context) error {
	id, err := strconv.ParseUint(c.Args().First(), 16, 64)
	if err != nil || id == 0 {
		return fmt.Errorf("muster token revoke: invalid token ID %q; want the 16 digits shown by `muster token list`", c.Args().First())
	}
	_, err = callTokens(&api.TokenRequest{Verb: "revoke", ID: id})
	return err
}
