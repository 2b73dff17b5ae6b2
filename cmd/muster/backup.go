package main

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/ctld/recovery"
	"muster/internal/durable"
	"muster/internal/wire"
)

func backupCommand() *cli.Command {
	return &cli.Command{
		Name:  "backup",
		Usage: "back up a running cluster: jobs, scripts, accounts, history, configuration and certificate authority",
		UsageText: "muster backup --certs DIR FILE\n\n" +
			"Run as root on a controller's host. The backup is a consistent snapshot that includes every\n" +
			"acknowledged change. It contains the certificate authority's private key, so keep it secret.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "certs", Usage: "the controller's certificate `DIR`, which holds ca.pem and ca-key.pem"},
			&cli.BoolFlag{Name: "no-certs", Usage: "omit the certificate authority from the backup"},
		},
		Action: backup,
	}
}

func backup(c *cli.Context) error {
	if err := checkArgs(c, 1, 1, "the file to write"); err != nil {
		return err
	}
	if (c.String("certs") == "") != c.Bool("no-certs") {
		return errors.New("muster backup: give either --certs with the directory of ca.pem and ca-key.pem, or --no-certs")
	}
	path := c.Args().First()
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s already exists", path)
	}
	// Create a new file with an unpredictable name, so that in a shared directory another user's
	// file cannot receive the CA key.
	out, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".")
	if err != nil {
		return err
	}
	tmp := out.Name()
	err = writeBackup(c, out)
	err = errors.Join(err, out.Sync(), out.Close())
	if err == nil {
		err = os.Rename(tmp, path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(tmp))
	}
	return durable.SyncDir(filepath.Dir(path))
}

// writeBackup streams a backup from the leader to out. An interrupted stream is an error and is
// not retried.
func writeBackup(c *cli.Context, out *os.File) error {
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	w, err := recovery.NewWriter(out)
	if err != nil {
		return err
	}
	var head *api.BackupPart
	_, err = client.Do(&api.Call{Method: api.MethodBackup}, func(part []byte) error {
		if head == nil {
			head = new(api.BackupPart)
			if err := wire.Decode(part, head); err != nil {
				return err
			}
		}
		return w.Add(part)
	})
	if err != nil {
		return err
	}
	if head == nil {
		return errors.New("the controller sent an empty backup")
	}
	if dir := c.String("certs"); dir != "" {
		for _, name := range []string{"ca.pem", "ca-key.pem"} {
			data, err := os.ReadFile(filepath.Join(dir, name))
			if err != nil {
				return fmt.Errorf("read certificate authority: %w", err)
			}
			if err := w.Add(wire.Encode(nil, &api.BackupPart{Kind: api.BackupFile, Name: name, Data: data})); err != nil {
				return err
			}
		}
	}
	if err := w.Close(); err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.App.Writer, "backup of cluster %s as of index %d\n", head.Name, head.First)
	return err
}

func restoreCommand() *cli.Command {
	return &cli.Command{
		Name:  "restore",
		Usage: "restore a backup into the directory of a new cluster's first controller",
		UsageText: "muster restore --dir DIR --name NAME FILE\n\n" +
			"Stop all controllers of the old cluster first. Start the new one with --data DIR/data,\n" +
			"--config DIR/cluster.toml and --certs DIR/certs, then start the others with --join and add them.\n" +
			"Jobs that were running at backup time are requeued if allowed, and otherwise end as NODE_FAIL.\n" +
			"Jobs submitted after the backup are lost. Once the nodes have reconnected and terminated their\n" +
			"old jobs, restart their daemons, which still remember the old job IDs.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "dir", Usage: "`DIR` to create for the restored controller", Required: true},
			&cli.StringFlag{Name: "name", Usage: "`NAME` of the controller, as listed in the backup's cluster.toml", Required: true},
		},
		Action: func(c *cli.Context) error {
			if err := checkArgs(c, 1, 1, "the backup"); err != nil {
				return err
			}
			in, err := os.Open(c.Args().First())
			if err != nil {
				return err
			}
			defer in.Close()
			log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
			r, err := recovery.Restore(in, filepath.Clean(c.String("dir")), c.String("name"), log)
			if err != nil {
				return fmt.Errorf("%s: %w", c.Args().First(), err)
			}
			_, err = fmt.Fprintf(c.App.Writer, "cluster %s as of index %d: restored %d jobs, of which %d were running and have been ended, and %d job, node and audit records\n",
				r.Cluster, r.Index, r.Jobs, r.Terminated, r.Records)
			return err
		},
	}
}
