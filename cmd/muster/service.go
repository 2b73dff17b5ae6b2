package main

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/internal/english"
	"muster/internal/table"
	"muster/job"
	"muster/slurm"
)

func serviceCommand() *cli.Command {
	owner := &cli.StringFlag{Name: "user", Usage: "act on the service of `USER` instead of your own"}
	return &cli.Command{
		Name:  "service",
		Usage: "keep replicas of an HTTP server running behind one address",
		Subcommands: []*cli.Command{
			{
				Name: "create", Usage: "create a service",
				UsageText: "muster service create NAME [options] [SBATCH_OPTION...] SCRIPT [ARGUMENT...]",
				Description: "Each replica is a batch job that runs SCRIPT, which must listen on $MUSTER_PORT. Replicas are replaced\n" +
					"when they fail, and before a drain or their time limit. Options must precede SCRIPT.",
				Flags: serviceFlags(), SkipFlagParsing: true,
				Action: func(c *cli.Context) error { return submitService(c, true) },
			},
			{
				Name: "list", Usage: "list the services that you can see", UsageText: "muster service list [options]",
				Flags:  []cli.Flag{&cli.StringFlag{Name: "user", Usage: "list only the services of `USER`"}, cmdline.JSONFlag()},
				Action: cmdline.NoArgs(listServices),
			},
			{
				Name: "show", Usage: "show a service's address, options, replicas and problems", UsageText: "muster service show [options] NAME",
				Flags: []cli.Flag{owner, cmdline.JSONFlag()}, Action: cmdline.WithArgs(1, 1, "a service", showService),
			},
			{
				Name: "update", Usage: "change a service's script or settings",
				UsageText: "muster service update NAME [options] [SBATCH_OPTION...] [SCRIPT [ARGUMENT...]]",
				Description: "Changes what you give, and keeps the rest: the script, its arguments, the options, the directory and the\n" +
					"environment. SCRIPT, an option of sbatch, --ready and --startup-timeout start a new revision, whose\n" +
					"replicas replace the old ones as they become ready.",
				Flags: append(serviceFlags(), &cli.BoolFlag{
					Name: "reset", Usage: "with SCRIPT, drop the earlier arguments and options of sbatch, and use your current directory and environment",
				}),
				SkipFlagParsing: true,
				Action:          func(c *cli.Context) error { return submitService(c, false) },
			},
			{
				Name: "scale", Usage: "change the number of replicas; 0 stops the service, and 0-MAX runs it only while it has requests", UsageText: "muster service scale [options] NAME MIN[-MAX]",
				Flags:  []cli.Flag{&cli.StringFlag{Name: "replicas", Usage: "`MIN[-MAX]`, in place of the argument"}, owner, cmdline.JSONFlag()},
				Action: scaleService,
			},
			{
				Name: "delete", Usage: "delete a service and cancel its replicas at once", UsageText: "muster service delete [options] NAME",
				Flags: []cli.Flag{owner, cmdline.JSONFlag()}, Action: cmdline.WithArgs(1, 1, "a service", deleteService),
			},
			{
				Name: "key", Usage: "manage the keys with which clients call one service",
				Subcommands: []*cli.Command{
					{
						Name: "create", Usage: "print a new key, which cannot be shown again", UsageText: "muster service key create [options] NAME [KEY_NAME]",
						Flags: []cli.Flag{
							&cli.DurationFlag{Name: "lifetime", DefaultText: "366 days after its last use, or the cluster's max_token_lifespan", Usage: "`TIME` until the key expires, in s, m or h, such as 720h"},
							cmdline.JSONFlag(),
						},
						Action: cmdline.WithArgs(1, 2, "a service and, optionally, a name for the key", createServiceKey),
					},
					{
						Name: "revoke", Usage: "revoke a key; muster service show lists their names", UsageText: "muster service key revoke [options] NAME KEY_NAME",
						Flags: []cli.Flag{owner, cmdline.JSONFlag()}, Action: cmdline.WithArgs(2, 2, "a service and the name of a key", revokeServiceKey),
					},
				},
			},
		},
	}
}

func scaleService(c *cli.Context) error {
	text := c.String("replicas")
	want := 1
	if !c.IsSet("replicas") {
		text = c.Args().Get(1)
		want = 2
	}
	if err := cmdline.CheckArgs(c, want, want, "a service and a number of replicas"); err != nil {
		return err
	}
	replicas, err := parseReplicas(text)
	if err != nil {
		return err
	}
	return changeService(c, &api.ServiceRequest{Name: c.Args().First(), User: c.String("user"), Replicas: replicas}, nil, c.Bool("json"))
}

func deleteService(c *cli.Context) error {
	return changeService(c, &api.ServiceRequest{Name: c.Args().First(), User: c.String("user"), Delete: true}, nil, c.Bool("json"))
}

func revokeServiceKey(c *cli.Context) error {
	if c.Args().Get(1) == "" {
		return fmt.Errorf("the name of the key is empty; muster service show lists the keys")
	}
	return changeService(c, &api.ServiceRequest{Name: c.Args().First(), User: c.String("user"), RevokeKey: c.Args().Get(1)}, nil, c.Bool("json"))
}

// changeService sends a request and prints its outcome. The JSON repeats warnings, which the caller has printed.
func changeService(c *cli.Context, req *api.ServiceRequest, warnings []string, asJSON bool) error {
	var reply api.ServiceReply
	if err := invoke(api.MethodChangeService, req, &reply); err != nil {
		return err
	}
	for _, message := range reply.Messages {
		fmt.Fprintln(c.App.ErrWriter, "muster:", english.Printable(message))
	}
	out := &linePrinter{out: c.App.Writer}
	switch v := reply.Service; {
	case asJSON && v == nil:
		return cmdline.PrintJSON(c, v1.DeletedService{Name: req.Name})
	case asJSON:
		return cmdline.PrintJSON(c, convert.ChangedService(&reply, warnings))
	case v == nil:
		out.printf("Deleted service %s", req.Name)
	case req.Create && v.URL != "":
		out.printf("Created service %s at %s", v.Name, v.URL)
	case req.Create:
		out.printf("Created service %s", v.Name)
	case req.RevokeKey != "":
		out.printf("Revoked key %s of service %s", req.RevokeKey, v.Name)
	default:
		out.printf("Updated service %s: revision %d, replicas %s", v.Name, v.Revision, formatReplicas(v.Range))
	}
	return out.err
}

func createServiceKey(c *cli.Context) error {
	key := api.ServiceKeyPrefix + rand.Text()
	req := &api.ServiceKeyRequest{Service: c.Args().First(), Name: c.Args().Get(1), Hash: sha256.Sum256([]byte(key))}
	if req.Name == "" {
		req.Name = "key-" + strings.ToLower(rand.Text()[:6])
	}
	seconds := c.Duration("lifetime") / time.Second
	if c.IsSet("lifetime") && (seconds < 1 || seconds > math.MaxUint32) {
		return fmt.Errorf("--lifetime %s: want from a second to 366 days", c.Duration("lifetime"))
	}
	var reply api.UserTokenReply
	if err := invoke(api.MethodUserToken, &api.UserTokenRequest{Lifetime: uint32(seconds), Key: req}, &reply); err != nil {
		return err
	}
	if c.Bool("json") {
		return cmdline.PrintJSON(c, v1.CreatedServiceKey{Service: req.Service, Name: req.Name, Key: key, ExpireTime: convert.Time(reply.Expires)})
	}
	fmt.Fprintf(c.App.ErrWriter, "Created key %s of service %s, valid until %s. It cannot be shown again.\n",
		req.Name, req.Service, reply.Expires.Std().Local().Format(time.DateTime))
	_, err := fmt.Fprintln(c.App.Writer, key)
	return err
}

func formatReplicas(r api.ReplicaRange) string {
	if r.Min == r.Max {
		return fmt.Sprint(r.Min)
	}
	return fmt.Sprintf("%d-%d", r.Min, r.Max)
}

func listServices(c *cli.Context) error {
	var list api.ServiceList
	if err := invoke(api.MethodServices, &api.ServiceQuery{User: c.String("user")}, &list); err != nil {
		return err
	}
	if c.Bool("json") {
		return cmdline.PrintJSON(c, convert.Services(list.Services))
	}
	w := table.NewWriter(c.App.Writer, 2)
	w.Row("NAME", "USER", "READY", "REPLICAS", "REVISION", "URL")
	for _, v := range list.Services {
		w.Row(v.Name, english.Printable(v.User), fmt.Sprintf("%d/%d", v.Ready, v.Desired), formatReplicas(v.Range), fmt.Sprint(v.Revision), v.URL)
	}
	return w.Flush()
}

func showService(c *cli.Context) error {
	query := &api.ServiceQuery{Name: c.Args().First(), User: c.String("user"), IsOwn: c.String("user") == ""}
	var list api.ServiceList
	if err := invoke(api.MethodServices, query, &list); err != nil {
		return err
	}
	if len(list.Services) == 0 || query.Name == "" {
		return fmt.Errorf("service %q does not exist; see muster service list, and add --user for another user's service", query.Name)
	}
	v := &list.Services[0]
	if c.Bool("json") {
		return cmdline.PrintJSON(c, convert.Service(v))
	}
	printService(&linePrinter{out: c.App.Writer}, v)
	w := table.NewWriter(c.App.Writer, 1)
	w.Row("JOB", "REVISION", "NODES", "CPUS", "MEM", "GPUS", "TIME_LIMIT", "STATUS")
	for _, r := range v.Replicas {
		limit := "none"
		if r.TimeLimitMS > 0 {
			limit = (time.Duration(r.TimeLimitMS) * time.Millisecond).String()
		}
		w.Row(r.Job.String(), fmt.Sprint(r.Revision), r.Nodes, fmt.Sprint(r.CPUs), slurm.FormatTRESCount("mem", r.MemoryMB), fmt.Sprint(r.GPUs), limit, r.Status)
	}
	return w.Flush()
}

func printService(out *linePrinter, v *api.ServiceRecord) {
	field := func(name, value string) {
		if value != "" {
			out.printf("%-17s%s", name+":", english.Printable(value))
		}
	}
	replicas := fmt.Sprintf("%d of %d ready", v.Ready, v.Desired)
	if v.IsIdle {
		replicas = "none while idle, until the next request"
	}
	if v.Range.Min < v.Range.Max {
		replicas += fmt.Sprintf("; %s, for %s each", formatReplicas(v.Range), english.Count(v.Target, "open request"))
	}
	var keys []string
	for _, k := range v.Keys {
		keys = append(keys, describeKey(&k, job.NewTime(time.Now())))
	}
	field("Name", v.Name)
	field("User", v.User)
	field("URL", v.URL)
	field("Revision", fmt.Sprint(v.Revision))
	field("Replicas", replicas)
	field("Command", strings.Join(v.Command, " "))
	field("Options", strings.Join(v.Options, " "))
	field("Directory", v.WorkDir)
	if v.HasAffinity {
		field("Affinity", "caller")
	}
	field("Ready path", v.ReadyPath)
	field("Startup timeout", (time.Duration(v.StartupTimeoutMS) * time.Millisecond).String())
	field("Shared users", strings.Join(v.Users, ","))
	field("Shared accounts", strings.Join(v.Accounts, ","))
	field("Keys", strings.Join(keys, ", "))
	for _, note := range v.Notes {
		field("Note", note)
	}
	out.printf("")
}

func describeKey(k *api.ServiceKeyRecord, now job.Time) string {
	until := "until "
	switch {
	case k.HasExpired(now):
		until = "EXPIRED "
	case k.ExpiresSoon(now):
		until = "EXPIRES SOON, "
	}
	until += k.Expires.Std().Local().Format(time.DateTime)
	if k.IsRenewable && !k.HasExpired(now) {
		until += "; use renews it"
	}
	return k.Name + " (" + until + ")"
}
