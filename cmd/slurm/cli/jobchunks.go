package cli

import (
	"muster/api"
	"muster/internal/gctune"
	"muster/internal/wire"
	"muster/slurm/dataparser"
)

// JobChunks is a complete response of api.MethodJobs. Commands decode it a few jobs at a time, because a decoded job takes
// about ten times as much memory. They receive all of it first, so that neither a failover nor a pager cuts a listing short.
type JobChunks [][]byte

// By default, garbage could double the memory that a large response takes. Collecting more often costs little, because chunks
// hold no pointers.
const (
	largeResponseBytes     = 16 << 20
	largeResponseGCPercent = 20
)

// FetchJobs connects to the cluster and returns the jobs that a query selects.
func (in *Invocation) FetchJobs(query *api.JobQuery) (JobChunks, error) {
	c, err := in.Connect()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	chunks, _, err := c.ReadAll(api.MethodJobs.NewCall(query))
	size := 0
	for _, chunk := range chunks {
		size += len(chunk)
	}
	if size > largeResponseBytes {
		gctune.SetPercent(largeResponseGCPercent)
	}
	return chunks, err
}

// Read passes each chunk to onChunk. It is an argument for api.DecodeJobs.
func (c JobChunks) Read(onChunk func([]byte) error) error {
	for _, chunk := range c {
		if err := onChunk(chunk); err != nil {
			return err
		}
	}
	return nil
}

// Drain is like Read, but releases each chunk, so that nothing can read it again.
func (c JobChunks) Drain(onChunk func([]byte) error) error {
	for i, chunk := range c {
		c[i] = nil
		if err := onChunk(chunk); err != nil {
			return err
		}
	}
	return nil
}

// Head returns the time and the cluster of the response, with its first few jobs.
func (c JobChunks) Head() (*api.JobList, error) {
	list := new(api.JobList)
	return list, c[:min(len(c), 1)].Read(func(chunk []byte) error { return wire.Decode(chunk, list) })
}

// PrintJobDocument prints a document that write fills from a response, and returns the exit code. If write fails, the
// document is invalid, so that no program mistakes a part for the whole.
func (in *Invocation) PrintJobDocument(yaml bool, cluster string, write func(*dataparser.Writer) error) int {
	w := in.NewDocument(yaml)
	if err := write(w); err != nil {
		in.Stdout.WriteString(dataparser.Incomplete)
		return in.ReportRPCError("slurm_load_jobs", err)
	}
	return in.EndDocument(w, cluster, nil)
}
