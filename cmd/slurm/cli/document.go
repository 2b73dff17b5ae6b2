package cli

import (
	"cmp"
	"context"
	"os"
	"strconv"

	"muster/internal/nss"
	"muster/slurm/dataparser"
)

// PrintDocument prints one JSON or YAML document: the content written by fill, followed by the
// metadata, errors and warnings that every document has. It returns exit code 1 if errors is not
// empty or writing fails.
func (in *Invocation) PrintDocument(yaml bool, cluster string, errors []string, fill func(*dataparser.Writer)) int {
	w := in.NewDocument(yaml)
	fill(w)
	return in.EndDocument(w, cluster, errors)
}

// NewDocument is the first part of PrintDocument.
func (in *Invocation) NewDocument(yaml bool) *dataparser.Writer {
	w := dataparser.NewWriter(in.Stdout, yaml)
	w.Version = cmp.Or(in.dataParser, w.Version)
	if in.Env("SLURM_JSON") == "compact" {
		w.Compact()
	}
	return w
}

// EndDocument is the last part of PrintDocument.
func (in *Invocation) EndDocument(w *dataparser.Writer, cluster string, errors []string) int {
	userName := in.Env("USER")
	if userName == "" {
		userName = strconv.Itoa(int(in.UID))
	}
	meta := dataparser.Meta{Cluster: cluster, User: userName, Group: currentGroupName(), Command: append([]string{in.Name}, in.Args...)}
	for _, text := range errors {
		meta.Errors = append(meta.Errors, dataparser.Error{Description: text, Number: 1, Text: text})
	}
	dataparser.WriteMeta(w, &meta)
	if err := w.Close(); err != nil {
		in.Errorf("write output: %v", err)
		return 1
	}
	if len(errors) > 0 {
		return 1
	}
	return 0
}

// currentGroupName returns the name of this process's group, or its numeric ID if the host has no
// name for it.
func currentGroupName() string {
	if g, err := (nss.System{}).GroupByID(context.Background(), uint32(os.Getgid())); err == nil {
		return g.Name
	}
	return strconv.Itoa(os.Getgid())
}
