package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/internal/nss"
	"muster/internal/table"
)

// Kinds of cache entries; see api.CacheEntry.
const (
	imageKind     = "image"
	datasetKind   = "dataset"
	containerKind = "container"
)

func cacheCommand() *cli.Command {
	filterFlags := func(extra ...cli.Flag) []cli.Flag {
		return append(extra,
			&cli.StringFlag{Name: "node", Aliases: []string{"w"}, Usage: "use only the nodes in `HOSTLIST`", DefaultText: "all"},
			&cli.StringFlag{Name: "user", Aliases: []string{"u"}, Usage: "select the entries of `USER` (operators only)"},
			&cli.StringFlag{Name: "kind", Usage: "select the entries of `KIND`: image, dataset or container"},
			&cli.DurationFlag{Name: "older-than", Usage: "select the entries that were last used at least `DURATION` ago, such as 72h", DefaultText: "none"},
			cmdline.JSONFlag(),
		)
	}
	return &cli.Command{
		Name:  "cache",
		Usage: "list, prune and warm the nodes' caches of images, named containers and datasets",
		Subcommands: []*cli.Command{
			{
				Name:      "list",
				Usage:     "list cache entries",
				UsageText: "muster cache list [OPTION]... [LABEL]...",
				Description: "Users see their own entries, and operators see all. A LABEL may omit its final @VERSION. A layer\n" +
					"that several images share is counted under the first. The exit status is 1 if a node did not respond.",
				Flags:  filterFlags(),
				Action: listCache,
			},
			{
				Name:      "prune",
				Usage:     "remove cache entries that are not in use",
				UsageText: "muster cache prune [OPTION]... [LABEL]...",
				Description: "Removes your images and datasets, or only the entries with the given labels. A named container is\n" +
					"removed only by its name, --kind=container or --all. The exit status is 1 if a node did not respond,\n" +
					"or if the given labels match nothing or an entry that is in use.",
				Flags: filterFlags(
					&cli.BoolFlag{Name: "all", Usage: "also remove named containers"},
					&cli.BoolFlag{Name: "all-users", Usage: "remove the entries of all users (operators only)"},
				),
				Action: pruneCache,
			},
			{
				Name:      "warm",
				Usage:     "copy an image or a dataset to the caches of nodes",
				UsageText: "muster cache warm [--node HOSTLIST] --image IMAGE | --dataset SOURCE[@VERSION] [-- SBATCH_OPTION...]",
				Description: "Runs a job with one CPU on each node and waits for it. Pass options such as --partition, --account\n" +
					"and --time after \"--\". Each user has separate entries, so warm the cache as the user of the later jobs.",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "node", Aliases: []string{"w"}, Usage: "warm the nodes in `HOSTLIST`", DefaultText: "the partition's nodes that have a free CPU"},
					&cli.StringFlag{Name: "image", Usage: "fetch `IMAGE`, as --container-image does"},
					&cli.StringFlag{Name: "dataset", Usage: "copy `SOURCE[@VERSION]`, as --stage-in-cached does"},
				},
				Action: warmCache,
			},
		},
	}
}

func listCache(c *cli.Context) error {
	request, err := parseCacheRequest(c)
	if err != nil {
		return err
	}
	request.Filter.AllUsers = !c.IsSet("user")
	_, err = showCacheEntries(c, api.MethodCacheList, request)
	return err
}

func pruneCache(c *cli.Context) error {
	request, err := parseCacheRequest(c)
	if err != nil {
		return err
	}
	if c.Bool("all-users") && c.IsSet("user") {
		return errors.New("--user and --all-users are mutually exclusive")
	}
	filter := &request.Filter
	filter.AllUsers = c.Bool("all-users")
	if len(filter.Kinds)+len(filter.Labels) == 0 && !c.Bool("all") {
		filter.Kinds = []string{imageKind, datasetKind}
	}
	rows, err := showCacheEntries(c, api.MethodCachePrune, request)
	switch {
	case err != nil || len(filter.Labels) == 0:
		return err
	case len(rows) == 0:
		return fmt.Errorf("no cache entry matches %s; see muster cache list", strings.Join(filter.Labels, " or "))
	case slices.ContainsFunc(rows, func(r v1.CacheEntry) bool { return r.InUse }):
		return errors.New("some entries are in use; prune them after their jobs have ended")
	}
	return nil
}

// parseCacheRequest converts the options that list and prune share.
func parseCacheRequest(c *cli.Context) (*api.CacheRequest, error) {
	request := &api.CacheRequest{Filter: api.CacheFilter{UID: uint32(os.Getuid()), Labels: c.Args().Slice()}}
	if c.IsSet("node") {
		nodes, err := expandCacheNodes(c)
		if err != nil {
			return nil, err
		}
		request.Nodes = nodes
	}
	if c.IsSet("user") {
		uid, err := resolveUID(c.Context, c.String("user"))
		if err != nil {
			return nil, fmt.Errorf("--user: %w", err)
		}
		request.Filter.UID = uid
	}
	if c.IsSet("kind") {
		kind := c.String("kind")
		if !slices.Contains([]string{imageKind, datasetKind, containerKind}, kind) {
			return nil, fmt.Errorf("--kind: got %q, want image, dataset or container", kind)
		}
		request.Filter.Kinds = []string{kind}
	}
	age := math.Ceil(c.Duration("older-than").Seconds())
	if age < 0 {
		return nil, errors.New("--older-than must not be negative")
	}
	request.Filter.MinIdleSec = uint32(min(age, math.MaxUint32))
	return request, nil
}

// resolveUID returns the ID of a user that is given by name or number.
func resolveUID(ctx context.Context, name string) (uint32, error) {
	user, err := nss.System{}.UserByName(ctx, name)
	if uid, parseErr := strconv.ParseUint(name, 10, 32); parseErr == nil && errors.Is(err, nss.ErrUnknown) {
		return uint32(uid), nil
	}
	return user.UID, err
}

func expandCacheNodes(c *cli.Context) ([]string, error) {
	nodes, err := hostlist.Expand(c.String("node"))
	if err != nil {
		return nil, fmt.Errorf("--node: %w", err)
	}
	if len(nodes) == 0 {
		return nil, errors.New("--node: the list is empty")
	}
	return slices.Compact(slices.Sorted(slices.Values(nodes))), nil
}

// showCacheEntries calls a cache RPC and prints its entries. It returns an error if any node has failed.
func showCacheEntries(c *cli.Context, method api.Method[*api.CacheRequest, *api.CacheReply], request *api.CacheRequest) ([]v1.CacheEntry, error) {
	var reply api.CacheReply
	if err := invoke(method, request, &reply); err != nil {
		return nil, err
	}
	var rows []v1.CacheEntry
	users := nss.NewResolver(nss.System{}, time.Now)
	defer users.Close()
	failures := 0
	for _, node := range reply.Nodes {
		if node.Error != "" {
			failures++
			fmt.Fprintln(c.App.ErrWriter, "muster:", printable(node.Error))
		}
		if node.Omitted > 0 {
			fmt.Fprintf(c.App.ErrWriter, "muster: %d smaller entries on node %s are not shown\n", node.Omitted, node.Node)
		}
		for _, e := range node.Entries {
			name := strconv.FormatUint(uint64(e.UID), 10)
			if user, err := users.User(c.Context, e.UID); err == nil {
				name = user.Name
			}
			rows = append(rows, v1.CacheEntry{
				Node: node.Node, User: name, UID: e.UID, Kind: e.Kind, Label: e.Label,
				Size: v1.Bytes(e.Bytes), LastUseTime: convert.Time(e.LastUse), InUse: e.InUse,
			})
		}
	}
	var err error
	switch {
	case c.Bool("json"):
		err = cmdline.PrintJSON(c, v1.NewList(rows))
	case method == api.MethodCachePrune:
		err = writeCacheTable(c.App.Writer, rows, "removed")
	default:
		err = writeCacheTable(c.App.Writer, rows, "unused")
	}
	if err == nil && failures > 0 {
		err = fmt.Errorf("the result is incomplete: %s failed", english.Count(failures, "node"))
	}
	return rows, err
}

// writeCacheTable prints entries. unusedState is the state of the entries that are not in use.
func writeCacheTable(w io.Writer, rows []v1.CacheEntry, unusedState string) error {
	t := table.NewWriter(w, 1)
	fmt.Fprintln(t, "NODE\tUSER\tKIND\tSIZE\tLAST USE\tSTATE\tLABEL")
	for _, r := range rows {
		state := unusedState
		if r.InUse {
			state = "in-use"
		}
		lastUse := r.LastUseTime.Local().Format("2006-01-02T15:04:05")
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", r.Node, r.User, printable(r.Kind), formatBytes(uint64(r.Size)), lastUse, state, printable(r.Label))
	}
	return t.Flush()
}

// formatBytes formats a size with a binary unit, such as 1.5G.
func formatBytes(bytes uint64) string {
	const units = "KMGTP"
	size := float64(bytes) / 1024
	unit := 0
	for size >= 1024 && unit < len(units)-1 {
		size /= 1024
		unit++
	}
	return fmt.Sprintf("%.1f%c", size, units[unit])
}

// containerProbe is a command that succeeds in every container, whatever the image holds. The directory
// is noded/container.BinDir.
var containerProbe = []string{"/.muster/bin/muster-shepherd", "probe"}

// warmCache runs a job that only fills the cache, so that the copy is scheduled, confined and accounted for
// like any other work of the user.
func warmCache(c *cli.Context) error {
	if c.IsSet("image") == c.IsSet("dataset") {
		return errors.New("give either --image or --dataset")
	}
	args := []string{"--job-name=cache-warm", "--ntasks-per-node=1", "--nodes=1-" + strconv.Itoa(math.MaxUint16)}
	listing := &api.CacheRequest{Filter: api.CacheFilter{UID: uint32(os.Getuid())}}
	if c.IsSet("node") {
		nodes, err := expandCacheNodes(c)
		if err != nil {
			return err
		}
		listing.Nodes = nodes
		args = append(args, "--nodes="+strconv.Itoa(len(nodes)), "--nodelist="+c.String("node"))
	}
	defer cmdline.CatchInterrupts(c)() // to stop srun or sbatch
	var err error
	if c.IsSet("image") {
		listing.Filter.Kinds = []string{imageKind}
		args = append(args, "--container-image="+c.String("image"), "--no-container-mount-home", "--no-container-entrypoint")
		_, err = runSlurmCommand(c, "srun", slices.Concat(args, c.Args().Slice(), containerProbe))
	} else {
		listing.Filter.Kinds = []string{datasetKind}
		err = warmDataset(c, args)
	}
	if err != nil {
		return fmt.Errorf("warm the cache: %w", err)
	}
	_, err = showCacheEntries(c, api.MethodCacheList, listing)
	return err
}

// warmDataset runs an empty batch job with the dataset and the given options. The job has no output, so
// the reason for a failure comes from its record.
func warmDataset(c *cli.Context, args []string) error {
	args = append(args, "--stage-in-cached="+c.String("dataset"), "--wait", "--parsable", "--no-requeue", "--output=/dev/null", "--wrap=true")
	id, err := runSlurmCommand(c, "sbatch", append(args, c.Args().Slice()...))
	if err == nil || id == "" {
		return err
	}
	if c.Context.Err() != nil {
		return fmt.Errorf("interrupted; job %s continues unless you cancel it", id)
	}
	reason, _ := runSlurmCommand(c, "sacct", []string{"-nXP", "--jobs=" + id, "--format=State,SystemComment", "--delimiter=: "})
	return fmt.Errorf("job %s: %s", id, printable(cmp.Or(reason, err.Error())))
}

// runSlurmCommand runs a command that is installed next to this program, and returns its output.
func runSlurmCommand(c *cli.Context, name string, args []string) (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	path, err := exec.LookPath(filepath.Join(filepath.Dir(self), name))
	if err != nil {
		path = name
	}
	cmd := exec.CommandContext(c.Context, path, args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Stderr = c.App.ErrWriter
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w", name, err)
	}
	return strings.TrimSpace(string(out)), err
}
