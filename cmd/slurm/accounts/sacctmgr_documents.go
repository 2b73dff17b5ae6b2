package accounts

import (
	"muster/api"
	"muster/api/slurm/dataparser"
	"muster/cmd/slurm/cli"
)

// structuredEntities returns the entities that sacctmgr can print as JSON or YAML.
func structuredEntities() []string {
	return []string{"account", "association", "cluster", "qos", "tre", "user", "wckey"}
}

// isStructured reports whether --json or --yaml was given.
func (o *tableOptions) isStructured() bool { return o.has("json") || o.has("yaml") }

// showDocument implements "sacctmgr show" with --json or --yaml.
func showDocument(in *cli.Invocation, q *showQuery, yaml bool) int {
	withAssoc := q.withAssoc
	q.withAssoc = false
	q.tree = false
	b := &dataparser.AccountingTables{}
	for _, want := range []struct {
		to     **api.Table
		entity string
		needed bool
	}{
		{&b.Accounts, "account", false}, {&b.Users, "user", false}, {&b.Assocs, "assoc", withAssoc}, {&b.Clusters, "cluster", false},
		{&b.QOS, "qos", false}, {&b.TRES, "tres", true}, {&b.WCKeys, "wckey", false},
	} {
		isListed := want.entity == q.tableName()
		if !isListed && !want.needed {
			continue
		}
		t, ok, code := in.FetchTable(want.entity)
		if !ok {
			return code
		}
		if isListed {
			q.filter(t)
		}
		*want.to = t
	}
	cluster, ok, code := in.FetchTable("cluster")
	if !ok {
		return code
	}
	return in.PrintDocument(yaml, clusterName(cluster), nil, func(w *dataparser.Writer) { b.Write(w, q.entity) })
}

// clusterName returns the cluster named in the first row of t, or "".
func clusterName(t *api.Table) string {
	if at := cli.ColumnIndex(t, "cluster"); at >= 0 && len(t.Rows) > 0 {
		return t.Rows[0].Values[at]
	}
	return ""
}
