package main

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/identity"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/setup"
)

func secretsCommand() *cli.Command {
	return &cli.Command{
		Name:  "secrets",
		Usage: "generate and replace the secrets for muster up",
		Subcommands: []*cli.Command{
			{
				Name:        "generate",
				Usage:       "write controller.secret, compute.secret and login.secret; needs no cluster",
				UsageText:   "muster secrets generate --cluster NAME [--ca DIR] [--replace ROLE] [--json] DIR",
				Description: "It keeps existing files. controller.secret holds the CA key, and so grants full control of the cluster.",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "cluster", Required: true, Usage: "cluster `NAME`, as in cluster.toml"},
					&cli.StringFlag{Name: "ca", DefaultText: "a new CA", Usage: "use the CA in `DIR`, such as " + defaultCertsDir + " on a controller of an existing cluster"},
					&cli.StringSliceFlag{Name: "replace", Usage: "replace the secret of `ROLE`, which takes effect with muster secrets apply; repeatable"},
					cmdline.JSONFlag(),
				},
				Action: cmdline.WithArgs(1, 1, "a directory", generateSecrets),
			},
			{
				Name:        "apply",
				Usage:       "make the three secrets that controller.secret describes the cluster's current ones",
				UsageText:   "muster secrets apply [--dry-run] [--json] FILE",
				Description: "Run as root on a controller. Hosts that have joined stay. muster token lists and revokes secrets too.",
				Flags:       []cli.Flag{&cli.BoolFlag{Name: "dry-run", Usage: "list the changes without making them"}, cmdline.JSONFlag()},
				Action:      cmdline.WithArgs(1, 1, "the file controller.secret", applySecrets),
			},
		},
	}
}

func generateSecrets(c *cli.Context) (err error) {
	var ca *identity.Authority
	if c.IsSet("ca") {
		ca, err = identity.LoadAuthority(c.String("ca"))
		if err != nil {
			return err
		}
	}
	paths, err := setup.GenerateSecrets(c.Args().First(), c.String("cluster"), ca, toRoles(c.StringSlice("replace")), time.Now())
	if err != nil {
		return err
	}
	var changes []string
	for _, path := range paths {
		changes = append(changes, "Wrote "+path+".")
	}
	return printSecretChanges(c, changes)
}

func applySecrets(c *cli.Context) error {
	secret, err := setup.ReadSecret(c.Args().First(), identity.Controller)
	if err != nil {
		return err
	}
	if secret.Authority == nil {
		return fmt.Errorf("%s holds only a token; want the whole controller.secret from muster secrets generate", c.Args().First())
	}
	reply, err := callTokens(&api.TokenRequest{Verb: "apply", Secrets: secret.Set, DryRun: c.Bool("dry-run")})
	if err != nil {
		return err
	}
	verb := "Applied"
	if c.Bool("dry-run") {
		verb = "Would apply"
	}
	var changes []string
	for _, t := range reply.Tokens {
		changes = append(changes, fmt.Sprintf("%s the %s secret %016x.", verb, t.Role, t.ID))
	}
	return printSecretChanges(c, changes)
}

func printSecretChanges(c *cli.Context, changes []string) error {
	if c.Bool("json") {
		return cmdline.PrintJSON(c, v1.SetupResult{Changed: len(changes) > 0, Changes: cmdline.List(changes)})
	}
	_, err := fmt.Fprintln(c.App.Writer, cmp.Or(strings.Join(changes, "\n"), "No changes."))
	return err
}
