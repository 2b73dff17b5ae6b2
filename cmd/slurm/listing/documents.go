package listing

import (
	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/wire"
	"muster/slurm/dataparser"
	"muster/slurm/format"
)

// printDocument prints the jobs as JSON or YAML.
func (o *squeueOptions) printDocument(in *cli.Invocation) int {
	o.query.Fields = api.JobAll &^ api.JobSteps
	chunks, code := o.fetchChunks(in)
	if code != 0 {
		return code
	}
	var first api.JobList
	err := wire.Decode(chunks[0], &first)
	if err == nil && !o.clusters.Check(in, first.Cluster) {
		return 1
	}
	decodeChunk := func(i int) (*api.JobList, error) {
		if i == 0 {
			return &first, err
		}
		list := &api.JobList{}
		list.Grow(1, o.query.Fields)
		return list, wire.Decode(chunks[i], list)
	}
	code = in.PrintDocument(o.yaml, first.Cluster, nil, func(w *dataparser.Writer) { err = dataparser.WriteJobs(w, len(chunks), decodeChunk) })
	if err != nil {
		return in.ReportRPCError("slurm_load_jobs", err)
	}
	return code
}

// printDocument prints the nodes as JSON or YAML, grouped like the lines of sinfo's default table.
func (o *sinfoOptions) printDocument(in *cli.Invocation, list *api.NodeList) int {
	t := format.ParseNameFormat("partition,available,time,statelong", format.NodeFields())
	lines := o.groupNodes(in, list, &t)
	if bad, ok := format.SortGroups(lines, o.sort, o.byNode); !ok {
		in.Errorf("Invalid sort specification: %c", bad)
		return 1
	}
	return in.PrintDocument(o.yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.WriteNodeGroups(w, lines) })
}
