package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/api/why"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/laptopserver"
	"muster/cmd/muster/tunnel"
	"muster/conf"
	"muster/internal/english"
	"muster/internal/stdio"
	"muster/internal/table"
	"muster/job"
	"muster/slurm/opt"
	"muster/slurm/sbatch"
)

func openCommand() *cli.Command {
	return &cli.Command{
		Name:      "open",
		Usage:     "start a notebook, an editor or TensorBoard, and print its link",
		UsageText: "muster open [options] [TEMPLATE [SBATCH_OPTION...] [--] [ARGUMENT...]]",
		Description: "Submits the batch script TEMPLATE, shows why the job waits, and prints its link once it is ready, as in\n" +
			"muster open jupyter --gpus=1 -t 2:00:00. Without TEMPLATE, it lists the templates.\n\n" +
			"Until then, Ctrl-C cancels the new job. Afterwards, the job runs until scancel or its time limit.\n" +
			"If you already have that job, the command prints its link again; use --job-name to start another.\n\n" +
			"On a cluster without a gateway, the link works while the command keeps running, as with muster port-forward.\n" +
			"It then also prints the ssh command that makes the link work on your own computer. After muster login, it needs none.",
		Flags:           []cli.Flag{&cli.BoolFlag{Name: "print", Usage: "print the template's script instead of submitting it"}, cmdline.JSONFlag()},
		SkipFlagParsing: true,
		Action:          openTemplate,
	}
}

// openArgs is the command line of muster open.
type openArgs struct {
	asJSON, isHelp, isPrint bool
	options                 []opt.ParsedFlag // of sbatch
	argv                    []string         // the template's name and arguments
}

func parseOpenArgs(words []string, input *opt.Input) (*openArgs, error) {
	own := []opt.Flag{{Name: "json", Arg: opt.NoArg, Extension: true}, {Name: "print", Arg: opt.NoArg, Extension: true}}
	given, argv, err := opt.Getopt(words, slices.Concat(own, input.Flags()), false)
	if err != nil {
		return nil, err
	}
	args := &openArgs{argv: argv}
	for _, g := range given {
		switch g.Flag.Name {
		case "json":
			args.asJSON = true
		case "print":
			args.isPrint = true
		case "help", "usage":
			return &openArgs{isHelp: true}, nil
		default:
			args.options = append(args.options, g)
		}
	}
	switch {
	case len(argv) == 0 && (args.isPrint || len(args.options) > 0):
		return nil, errors.New("name a template, such as jupyter; muster open lists them")
	case args.isPrint && len(given)+len(argv) > 2:
		return nil, errors.New("--print takes only the name of a template")
	}
	return args, nil
}

func openTemplate(c *cli.Context) error {
	laptop := laptopserver.FindLaptop()
	var args *openArgs
	err := withSbatchInput(func(input *opt.Input) (err error) {
		args, err = parseOpenArgs(c.Args().Slice(), input)
		return err
	})
	if err != nil {
		return err
	}
	if args.isHelp {
		cli.HelpPrinter(c.App.Writer, cli.CommandHelpTemplate, c.Command)
		return nil
	}
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	choices, err := cmdline.ReadView(client, viewrpc.MethodSubmitChoices, &struct{}{})
	if err != nil {
		return err
	}
	if len(args.argv) == 0 {
		return listTemplates(c, choices.Templates, args.asJSON)
	}
	i := slices.IndexFunc(choices.Templates, func(t v1.JobTemplate) bool { return t.Name == args.argv[0] })
	switch {
	case i < 0:
		return fmt.Errorf("there is no template named %.64q; muster open lists them", args.argv[0])
	case args.isPrint:
		_, err := io.WriteString(c.App.Writer, choices.Templates[i].Script)
		return err
	}
	hasGateway := choices.TemplateProblem == ""
	ready, err := args.start(c, &choices.Templates[i])
	if err != nil {
		return err
	}
	if hasGateway && laptop == nil { // a laptop may reach nothing but the login host
		return printReadyJob(c, ready, args.asJSON)
	}
	return forwardApplication(c, &tunnel.Target{Job: ready, Socket: client.Socket()}, laptop, args.asJSON)
}

func listTemplates(c *cli.Context, templates []v1.JobTemplate, asJSON bool) error {
	if asJSON {
		return cmdline.PrintJSON(c, v1.NewList(templates))
	}
	text := "TEMPLATE\tDESCRIPTION\n"
	for _, t := range templates {
		text += t.Name + "\t" + t.Description + "\n"
	}
	_, err := io.WriteString(c.App.Writer, table.Format(text, table.Width(c.App.Writer), 1))
	return err
}

// start submits a template, unless the caller already has its job, and waits until the job is ready.
func (a *openArgs) start(c *cli.Context, t *v1.JobTemplate) (*api.JobRecord, error) {
	var request *api.SubmitRequest
	var warnings []string
	err := withSbatchInput(func(input *opt.Input) (err error) {
		sources := sbatch.Sources{Input: input, Script: []byte(t.Script), PreferCommandLine: true}
		request, warnings, err = newSubmitRequest(sources, t.Name, a.options, a.argv)
		return err
	})
	if err != nil {
		return nil, err
	}
	if request.TestOnly || request.Jobs[0].Array != "" {
		return nil, errors.New("muster open starts one job; remove --array and --test-only")
	}
	progress := c.App.ErrWriter
	existing, err := findExposedJob(&request.Jobs[0].Request)
	if err != nil {
		return nil, err
	}
	if existing != nil {
		fmt.Fprintf(progress, "You already have job %d, in %s.\n", existing.ID, english.Printable(existing.Request.Batch.WorkDir))
		return awaitReady(c.Context, progress, existing.ID)
	}

	ctx, stop := signal.NotifyContext(c.Context, os.Interrupt)
	defer stop()
	context.AfterFunc(ctx, stop) // a second Ctrl-C ends a command that cannot reach the cluster
	var reply api.SubmitReply
	if err := invoke(api.MethodSubmit, request, &reply); err != nil {
		return nil, err
	}
	for _, warning := range append(warnings, reply.Messages...) {
		fmt.Fprintln(progress, "muster:", english.Printable(warning))
	}
	id := reply.Jobs[0]
	fmt.Fprintf(progress, "Waiting for job %d. Ctrl-C cancels it.\n", id)
	ready, err := awaitReady(ctx, progress, id)
	if ctx.Err() != nil {
		return nil, cancelInterrupted(id)
	}
	return ready, err
}

// findExposedJob returns the caller's unfinished job with --expose that has the name of want, or nil. It is an error if the
// command line asks for something other than that job.
func findExposedJob(want *job.Request) (*api.JobRecord, error) {
	query := &api.JobQuery{
		Fields: api.JobRequest, Names: []string{want.Name}, Users: []string{strconv.Itoa(os.Getuid())},
		States: 1<<job.Pending | 1<<job.Running | 1<<job.Suspended,
	}
	var list api.JobList
	if err := invoke(api.MethodJobs, query, &list); err != nil {
		return nil, fmt.Errorf("look for your job %s: %w", want.Name, err)
	}
	i := slices.IndexFunc(list.Jobs, func(r api.JobRecord) bool { return r.Endpoint != nil && r.Endpoint.Revision == 0 && r.Array.JobID == 0 })
	if i < 0 {
		return nil, nil
	}
	r := &list.Jobs[i]
	if !satisfies(r.Request, want) {
		return nil, fmt.Errorf("you already have job %d named %s, which was started differently; end it with scancel %[1]d, or start another with --job-name",
			r.ID, english.Printable(r.Name))
	}
	return r, nil
}

// satisfies reports whether using the job have instead of submitting want ignores no part of the command line.
func satisfies(have, want *job.Request) bool {
	lacks := func(option string) bool {
		return !strings.HasPrefix(option, "--job-name=") && (have.Invocation == nil || !slices.Contains(have.Invocation.Options, option))
	}
	isSameScript := have.Batch.Command == want.Batch.Command || have.Batch.Command == "" // the submit form records none
	hasSameArgs := slices.Equal(have.Batch.Args, want.Batch.Args) && have.Batch.WorkDir == want.Batch.WorkDir
	return isSameScript && !slices.ContainsFunc(want.Invocation.Options, lacks) && (len(want.Batch.Args) == 0 || hasSameArgs)
}

// awaitReady reports the progress of a job with --expose until it is ready. If the job ends first, it prints why.
func awaitReady(ctx context.Context, progress io.Writer, id job.ID) (*api.JobRecord, error) {
	ref := api.JobRef{ID: id}
	last := api.JobRecord{Endpoint: &api.JobEndpoint{}}
	var p poller
	defer p.close()
	for began := time.Now(); ; {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(min(250*time.Millisecond+time.Since(began)/20, 5*time.Second)):
		}
		var list api.JobList
		if err := poll(ctx, &p, api.MethodJobs, &api.JobQuery{Fields: api.JobRequest, Jobs: []api.JobRef{ref}, AnyState: true}, &list); err != nil {
			return nil, fmt.Errorf("wait for job %d: %w; the job was not canceled, so run the command again", id, err)
		}
		if len(list.Jobs) == 0 || list.Jobs[0].Endpoint == nil {
			return nil, fmt.Errorf("job %d has no address; see muster why %[1]d", id)
		}
		r := list.Jobs[0]
		switch {
		case r.Endpoint.IsReady:
			return &r, nil
		case r.Endpoint.HasEnded:
			return nil, errors.Join(printWhy(progress, ref), fmt.Errorf("job %d ended before it was ready", id))
		case r.State == job.Pending && r.Reason != last.Reason:
			if err := printWhy(progress, ref); err != nil {
				fmt.Fprintln(progress, "muster:", err)
			}
		case r.State.IsActive() && r.Endpoint.Status != last.Endpoint.Status:
			fmt.Fprintf(progress, "Job %d on %s is %s.\n", id, r.Nodes, r.Endpoint.Status)
		}
		last = r
	}
}

func printWhy(out io.Writer, ref api.JobRef) error {
	var reply api.WhyReply
	if err := invoke(api.MethodWhy, &api.WhyRequest{Job: ref, Zone: conf.HostZone()}, &reply); err != nil {
		return fmt.Errorf("explain job %d: %w", ref.ID, err)
	}
	reply.Endpoint = nil // the address is of no use yet
	_, err := io.WriteString(out, why.Format(&reply))
	return err
}

// cancelInterrupted cancels a job that would otherwise take its resources when nobody waits for it. It always returns an error.
func cancelInterrupted(id job.ID) error {
	var reply api.CancelReply
	err := invoke(api.MethodCancel, &api.CancelRequest{Jobs: []string{id.String()}}, &reply)
	for _, result := range reply.Jobs {
		if result.Failure != "" && !result.Finished {
			err = errors.New(result.Failure)
		}
	}
	if err != nil {
		return fmt.Errorf("cancel job %d: %w; run scancel %[1]d", id, err)
	}
	return &statusError{status: 128 + int(syscall.SIGINT), text: fmt.Sprintf("canceled job %d", id)}
}

func printReadyJob(c *cli.Context, r *api.JobRecord, asJSON bool) error {
	if asJSON {
		return cmdline.PrintJSON(c, v1.ReadyJob{ID: r.ID.String(), URL: r.Endpoint.URL})
	}
	fmt.Fprintf(c.App.ErrWriter, "Job %d is ready. When you are done, end it with scancel %[1]d.\n", r.ID)
	if _, err := fmt.Fprintln(c.App.Writer, r.Endpoint.URL); err != nil {
		return err
	}
	// A sign-in link opens the whole account, so it stays out of logs. Where the site refuses it, the address above
	// leads to the sign-in page.
	if stdio.IsTerminal(c.App.ErrWriter) {
		if link, err := newWebLink("", r.ID.String()); err == nil {
			fmt.Fprintf(c.App.ErrWriter, "\nIf your browser is not signed in, use this one-time link instead, and do not share it:\n%s\n", link)
		}
	}
	return nil
}
