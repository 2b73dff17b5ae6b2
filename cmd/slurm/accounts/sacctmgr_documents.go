package accounts

import (
	"slices"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/slurm/dataparser"
)

// structuredEntities returns the entities that sacctmgr can print as JSON or YAML.
func structuredEntities() []string {
	return []string{"account", "association", "cluster", "qos", "tre", "user", "wckey"}
}

// isStructured reports whether --json or --yaml was given.
func (o *tableOptions) isStructured() bool { return o.has("json") || o.has("yaml") }

// showDocument implements "sacctmgr show" with --json or --yaml.
func showDocument(in *cli.Invocation, q *showQuery, yaml bool) int {
	embedsAssociations := q.withAssoc
	q.withAssoc = false
	request := q.request()
	request.Kinds |= api.ListTRES
	if embedsAssociations {
		request.Kinds |= api.ListAssociations
	}
	list, code := in.FetchAccounting(request)
	if code != 0 {
		return code
	}
	all := slices.Clone(list.TRES)
	q.filter(list, nil)
	if !embedsAssociations && q.kind() != api.ListAssociations {
		list.Associations = nil // fetched for the filter
	}
	return in.PrintDocument(yaml, list.Cluster, nil, func(w *dataparser.Writer) {
		if q.kind() == api.ListTRES {
			dataparser.WriteTRES(w, "TRES", list.TRES, all)
		} else {
			dataparser.WriteRecords(w, list, q.kind())
		}
	})
}
