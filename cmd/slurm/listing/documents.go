package listing

import (
	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/slurm/dataparser"
	"muster/slurm/format"
)

// printDocument prints the jobs as JSON or YAML.
func (o *squeueOptions) printDocument(in *cli.Invocation) int {
	o.query.Fields = api.JobAll &^ api.JobSteps
	chunks, head, code := o.fetchJobs(in)
	if code != 0 {
		return code
	}
	return in.PrintJobDocument(o.yaml, head.Cluster, func(w *dataparser.Writer) error { return dataparser.WriteJobChunks(w, chunks) })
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
