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
		if sent.Changes == 0 && len(sent.Edited) == 0 {
			fmt.Fprintf(os.Stderr, "%s is up to date.\n", f.Copy())
		}
		return reportSent(f, sent, false)
	})
}

// reportSent says what a Send has done, and returns an error if that keeps the command from running.
func reportSent(f *folder.Folder, sent *folder.Sent, needsSameCode bool) error {
	if !sent.IsApplied {
		return fmt.Errorf("nothing was sent, because %s %s from the %s in %s.\n"+
			"Keep yours with muster push --force FILE, or take the cluster's with muster pull --force FILE.",
			listPaths(f, sent.Conflicts), english.Choose(len(sent.Conflicts), "differs", "differ"),
			english.Choose(len(sent.Conflicts), "version that was made or edited", "versions that were made or edited"), f.Copy())
	}
	if sent.Changes > 0 {
		fmt.Fprintf(os.Stderr, "Sent %s to %s.\n", english.Count(sent.Changes, "change"), f.Copy())
	}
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
		{codesnap.NotSource, "not sent, because neither tracked nor source code: %s; muster push FILE sends a file"},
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
		return fmt.Errorf("nothing was submitted, because %s.\nFetch the edits with muster pull, or discard them with muster push --force FILE.", edited)
	}
	warn("%s; muster pull fetches the edits", edited)
	return nil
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
		if pulled.Files == 0 {
			fmt.Printf("Fetched nothing from %s.\n", f.Copy())
		} else {
			fmt.Printf("Fetched %s (%.1f MB) from %s.\n", english.Count(pulled.Files, "file"), max(0.1, float64(pulled.Bytes)/(1<<20)), f.Copy())
		}
		if len(paths) == 0 && pulled.Files == 0 && len(pulled.Kept) == 0 {
			fmt.Println("To fetch results, name them, as in muster pull outputs.")
		}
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
