package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"

	"muster/api/laptop"
	"muster/cmd/muster-laptop/folder"
	"muster/internal/codesnap"
	"muster/internal/english"
	"muster/internal/progress"
)

func (c *cluster) findFolder() (*folder.Folder, error) {
	workDir, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	return folder.Find(c.dir, c.login.Host, workDir)
}

// withFolder calls do with the current project, which no other command sends or fetches meanwhile.
func withFolder(f *folder.Folder, do func() error) error {
	unlock, err := f.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	if err := f.Load(); err != nil {
		return err
	}
	return do()
}

// parseFlags accepts options before and after the paths.
func parseFlags(flags *flag.FlagSet, args []string) (paths []string, err error) {
	flags.SetOutput(io.Discard)
	for len(args) > 0 {
		if err := flags.Parse(args); err != nil {
			return nil, fmt.Errorf("%w; see muster --help", err)
		}
		if args = flags.Args(); len(args) > 0 {
			paths = append(paths, args[0])
			args = args[1:]
		}
	}
	return paths, nil
}

// transfer calls do with the current project, the paths among args, and a channel.
func (c *cluster) transfer(flags *flag.FlagSet, args []string, do func(*folder.Folder, []string, folder.Channel) error) error {
	args, err := parseFlags(flags, args)
	if err != nil {
		return err
	}
	f, err := c.findFolder()
	if err != nil {
		return err
	}
	paths, err := f.Paths(args)
	if err != nil {
		return err
	}
	command, err := c.open()
	if err != nil {
		return err
	}
	defer command.Client.Close()
	// An interrupted transfer removes its temporary file, and remembers those that have arrived.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	context.AfterFunc(ctx, func() {
		stop()
		command.Client.Close()
	})
	err = withFolder(f, func() error { return do(f, paths, folder.Channel{In: bufio.NewReader(command), Out: command}) })
	switch {
	case !errors.Is(err, folder.ErrLost):
		return err
	case ctx.Err() != nil:
		return &statusError{status: 130, err: errors.New("interrupted")}
	}
	return c.lost("; run the command again")
}

func (c *cluster) lost(advice string) error {
	return &statusError{status: connectionFailure, err: fmt.Errorf("lost the connection to %s%s", c.login.Host, advice)}
}

func (c *cluster) push(args []string) error {
	send := new(laptop.Send)
	flags := flag.NewFlagSet("push", flag.ContinueOnError)
	flags.BoolVar(&send.Force, "force", false, "")
	flags.BoolVar(&send.TakeOver, "take-over", false, "")
	to := flags.String("to", "", "")
	return c.transfer(flags, args, func(f *folder.Folder, paths []string, channel folder.Channel) error {
		if send.Force && len(paths) == 0 {
			return errors.New("--force needs the files whose edits on the cluster it may replace")
		}
		if *to != "" {
			f.MoveCopy(*to)
		}
		send.Named = paths
		sent, err := f.Send(context.Background(), channel, &laptop.Request{Send: send})
		if err != nil {
			return err
		}
		if sent.IsApplied && sent.Changes == 0 && len(sent.Edited) == 0 && len(sent.Outdated) == 0 {
			fmt.Fprintf(os.Stderr, "%s is up to date.\n", f.Copy())
		}
		return reportSent(f, sent, false)
	})
}

// resultAdvice is for a file that differs on the cluster because it is a result.
const resultAdvice = "If jobs write the file, run git rm --cached FILE and add it to .gitignore; each side then keeps its version."

// reportSent says what a Send has done, and returns an error if that keeps the command from running.
func reportSent(f *folder.Folder, sent *folder.Sent, needsSameCode bool) error {
	if !sent.IsApplied {
		return fmt.Errorf("nothing was sent, because %s %s from the %s in %s.\n"+
			resultAdvice+"\nOtherwise, copy yours to another name, and fetch the cluster's with muster pull --force FILE.\n"+
			"To discard the cluster's version, run muster push --force FILE.",
			listPaths(f, sent.Conflicts), english.Choose(len(sent.Conflicts), "differs", "differ"),
			english.Choose(len(sent.Conflicts), "version that was made or edited", "versions that were made or edited"), f.Copy())
	}
	if sent.IsNewCopy {
		fmt.Fprintf(os.Stderr, "Created %s, a new copy of this folder.\n"+
			"If you have only renamed the folder, muster push --to OLD_COPY --take-over returns to its old copy.\n", f.Copy())
	}
	if sent.Deletions > 0 {
		fmt.Fprintf(os.Stderr, "Sent %s to %s, including %s.\n", english.Count(sent.Changes, "change"), f.Copy(), english.Count(sent.Deletions, "deletion"))
	} else if sent.Changes > 0 {
		fmt.Fprintf(os.Stderr, "Sent %s to %s.\n", english.Count(sent.Changes, "change"), f.Copy())
	}
	if len(sent.Retired) > 0 {
		warn("no longer sent as code, but kept on the cluster: %s", listPaths(f, sent.Retired))
	}
	if len(sent.Outdated) > 0 {
		warn("changed here but not sent, so jobs read the cluster's old version: %s; muster push FILE sends a file", listPaths(f, sent.Outdated))
	}
	reportUnfetched(f, sent.Unfetched, sent.AddedProblem)
	omitted := map[codesnap.Reason][]string{}
	for _, o := range sent.Omitted {
		omitted[o.Why] = append(omitted[o.Why], o.Path)
	}
	for _, group := range []struct {
		why    codesnap.Reason
		format string
	}{
		{codesnap.Unreadable, "not sent, because unreadable: %s"},
		{codesnap.TooLarge, "not sent, because too large for code: %s; muster push FILE sends a file"},
		{codesnap.NotSource, "not sent, because not code: %s; muster push FILE sends a file"},
	} {
		if names := omitted[group.why]; len(names) > 0 {
			warn(group.format, listPaths(f, names))
		}
	}
	if len(sent.Edited) == 0 {
		return nil
	}
	edited := fmt.Sprintf("%s %s edited in %s", listPaths(f, sent.Edited), english.Choose(len(sent.Edited), "was", "were"), f.Copy())
	if needsSameCode {
		return fmt.Errorf("nothing was submitted, because %s.\n"+
			"Fetch the edits with muster pull.\n"+resultAdvice+"\nTo discard the edits, run muster push --force FILE.", edited)
	}
	warn("%s; muster pull fetches the edits", edited)
	return nil
}

func reportUnfetched(f *folder.Folder, names []string, problem string) {
	if len(names) > 0 {
		warn("made on the cluster, and part of the code in snapshots: %s; muster pull FILE fetches a file", listPaths(f, names))
	}
	if problem != "" {
		warn("cannot look for code that was made on the cluster: %s", problem)
	}
}

func listPaths(f *folder.Folder, names []string) string {
	const maxListed = 8
	var words []string
	for _, name := range names[:min(len(names), maxListed)] {
		words = append(words, english.Printable(f.Relative(name)))
	}
	if len(names) > maxListed {
		return fmt.Sprintf("%s and %d more", strings.Join(words, ", "), len(names)-maxListed)
	}
	return english.List(words)
}

func (c *cluster) pull(args []string) error {
	flags := flag.NewFlagSet("pull", flag.ContinueOnError)
	force := flags.Bool("force", false, "")
	return c.transfer(flags, args, func(f *folder.Folder, paths []string, channel folder.Channel) error {
		pulled, err := f.Pull(channel, paths, *force)
		if err != nil {
			return err
		}
		switch {
		case pulled.Files > 0:
			fmt.Printf("Fetched %s (%s) from %s.\n", english.Count(pulled.Files, "file"), progress.Bytes(pulled.Bytes), f.Copy())
		case len(paths) == 0 && len(pulled.Kept) == 0 && len(pulled.Failed) == 0:
			fmt.Printf("The code that you sent has no new edits in %s. To fetch other files, name them, as in muster pull outputs.\n", f.Copy())
		default:
			fmt.Printf("Fetched nothing from %s.\n", f.Copy())
		}
		reportUnfetched(f, pulled.Unfetched, pulled.AddedProblem)
		if len(pulled.Skipped) > 0 {
			warn("left out, as virtual environments, links to folders or special files: %s", listPaths(f, pulled.Skipped))
		}
		if len(pulled.Kept) > 0 {
			kept := fmt.Errorf("kept your own version of %s; muster pull --force FILE replaces it", listPaths(f, pulled.Kept))
			return errors.Join(append(pulled.Failed, kept)...)
		}
		return errors.Join(pulled.Failed...)
	})
}
