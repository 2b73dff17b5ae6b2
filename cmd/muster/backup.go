package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/dev"
	"muster/ctld/store/restore"
	"muster/internal/atomicfile"
	"muster/internal/sharedpath"
	"muster/internal/wire"
)

// The paths that the systemd units use.
const (
	defaultCertsDir   = "/etc/muster/certs"
	defaultConfigFile = "/etc/muster/cluster.toml"
)

func backupCommand() *cli.Command {
	return &cli.Command{
		Name:  "backup",
		Usage: "back up a running cluster: jobs, scripts, accounts, history, configuration and certificate authority",
		UsageText: "muster backup [--certs DIR | --no-certs] [--force] FILE\n\n" +
			"Run as root on a controller's host. The backup is a consistent snapshot that includes every\n" +
			"acknowledged change. It contains the certificate authority's private key, so keep it secret.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "certs", DefaultText: defaultCertsDir + ", or that of a development cluster", Usage: "the controller's certificate `DIR`, which holds ca.pem and ca-key.pem"},
			&cli.BoolFlag{Name: "no-certs", Usage: "omit the certificate authority from the backup"},
			&cli.BoolFlag{Name: "force", Usage: "replace FILE if it exists; the old file stays intact until the new backup is complete and verified"},
		},
		Action: cmdline.WithArgs(1, 1, "the file to write", backup),
	}
}

func backup(c *cli.Context) error {
	if c.IsSet("certs") && c.Bool("no-certs") {
		return errors.New("--certs and --no-certs cannot be used together")
	}
	path := c.Args().First()
	switch info, err := os.Lstat(path); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s already exists and is not a regular file", path)
	case !c.Bool("force"):
		return fmt.Errorf("%s already exists; use --force to replace it", path)
	}
	var head api.BackupPart
	meter := cmdline.NewMeter(c.App.ErrWriter, "backing up", 0) // it stays while the file is synced
	defer meter.Clear()
	write := func(w io.Writer) error {
		return cmdline.Await(c.Context, func() error { return writeBackup(c, w, meter, &head) })
	}
	verify := func(f *os.File) error {
		meter.Clear()
		if err := readBackup(c, f, "verifying", restore.Verify); err != nil {
			return fmt.Errorf("verify the new backup: %w", err)
		}
		return nil
	}
	defer cmdline.CatchInterrupts(c)() // to remove the temporary file
	save := func(path string) error { return atomicfile.StreamVerified(path, 0o600, write, verify) }
	if err := sharedpath.InParent(path, save); err != nil {
		return explainFullDisk(fmt.Errorf("%w; no backup was written, and %s is unchanged", err, path))
	}
	if head.Version >= 2 {
		record := func() error { return invoke(api.MethodRecordBackup, &api.Empty{}, &api.Empty{}) }
		if err := cmdline.Await(c.Context, record); err != nil {
			fmt.Fprintf(c.App.ErrWriter, "muster: warning: %s is complete, but the cluster has not recorded it, and may report that a backup is overdue: %v\n", path, err)
		}
	}
	_, err := fmt.Fprintf(c.App.Writer, "backup of cluster %s as of index %d\n", head.Name, head.First)
	return err
}

// readBackup passes f to read, and shows the progress of that task. An interrupt makes reading fail.
func readBackup(c *cli.Context, f *os.File, task string, read func(context.Context, io.Reader) error) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	defer context.AfterFunc(c.Context, func() { f.Close() })() // it may be a pipe that has stalled
	meter := cmdline.NewMeter(c.App.ErrWriter, task, info.Size())
	defer meter.Clear()
	return read(c.Context, io.TeeReader(f, meter))
}

// explainFullDisk adds the remedy to an error that a lack of space has caused.
func explainFullDisk(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w; free some disk space or use another file system", err)
	}
	return err
}

// writeBackup streams a backup from the leader to out, and decodes its header into head. An interrupted stream is an error and is
// not retried.
func writeBackup(c *cli.Context, out io.Writer, meter *cmdline.Meter, head *api.BackupPart) error {
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	client.HideProgress()
	w, err := restore.NewWriter(io.MultiWriter(out, meter))
	if err != nil {
		return err
	}
	_, err = client.Do(api.MethodBackup.NewCall(nil), func(part []byte) error {
		var p api.BackupPart
		if err := wire.Decode(part, &p); err != nil {
			return err
		}
		switch {
		case head.Kind == "":
			*head = p
		case p.Kind == api.BackupOmitted:
			defer meter.Hide()()
			fmt.Fprintf(c.App.ErrWriter, "muster: warning: the backup lacks %d of the scripts and environments of finished jobs, which an unreachable "+
				"controller may have; see muster controllers list, and back up again when it has returned\n", p.First)
			return nil
		}
		return w.Add(part)
	})
	if err != nil {
		return err
	}
	if head.Kind == "" {
		return errors.New("the controller sent an empty backup")
	}
	if !c.Bool("no-certs") {
		dir := cmp.Or(c.String("certs"), devAuthorityDir(), defaultCertsDir)
		for _, name := range []string{"ca.pem", "ca-key.pem"} {
			data, err := os.ReadFile(filepath.Join(dir, name))
			if err != nil {
				return fmt.Errorf("read certificate authority: %w; name its directory with --certs, or use --no-certs", err)
			}
			if err := w.Add(wire.Encode(nil, &api.BackupPart{Kind: api.BackupFile, Name: name, Data: data})); err != nil {
				return err
			}
		}
	}
	return w.Close()
}

// devAuthorityDir returns the directory of the certificate authority if commands reach a development cluster, and
// otherwise "". The socket decides, because a stale variable must not put another cluster's key into a backup.
func devAuthorityDir() string {
	socket, err := os.Stat(cmp.Or(os.Getenv(api.SocketEnv), api.DefaultSocket))
	if err != nil {
		return ""
	}
	for _, dir := range []string{os.Getenv(api.DevDirEnv), filepath.Dir(os.Getenv(api.ConfEnv))} {
		if !filepath.IsAbs(dir) { // an unset variable would name the current directory
			continue
		}
		cluster, err := dev.Read(dir)
		if err != nil {
			continue
		}
		if login, err := os.Stat(cluster.LoginSocket()); err == nil && os.SameFile(socket, login) {
			return cluster.AuthorityDir()
		}
	}
	return ""
}
