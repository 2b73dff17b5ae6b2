package accounts

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/job"
	"muster/slurm"
)

// runShow implements "sacctmgr show" and "sacctmgr list".
func runShow(in *cli.Invocation, list []string, o *tableOptions) int {
	entity := ""
	if len(list) > 0 {
		entity = parseEntity(list[0])
	}
	if entity == "coordinator" || entity == "job" { // coordinators are a column of accounts and users, and sacct lists jobs
		entity = ""
	}
	columns := defaultColumns(entity)
	switch {
	case o.isStructured() && entity != "" && !slices.Contains(structuredEntities(), entity):
		in.Errorf("show %s does not support JSON or YAML; use -P", list[0])
		return 1
	case entity == "configuration":
		return showConfiguration(in)
	case entity == "stat":
		return showStats(in)
	case entity == "runawayjob":
		// The accounting record is the job itself, so no record can stay running after its job has
		// ended.
		records, code := in.FetchAccounting(api.AccountingListQuery{})
		if code == 0 {
			fmt.Fprintln(in.Stdout, "Runaway Jobs: No runaway jobs found on cluster "+records.Cluster)
		}
		return code
	case columns == nil && entity != "":
		in.Errorf("show %s is not supported", list[0])
		return 1
	case columns == nil:
		fmt.Fprintln(in.Stderr, "No valid entity in list command\nInput line must include \"Account\", \"Association\", \"Cluster\", \"Configuration\",\n"+
			"\"Event\", \"Federation\", \"Problem\", \"QOS\", \"Resource\", \"Reservation\",\n\"RunAwayJobs\", \"Stats\", \"Transaction\", \"TRES\", \"User\", or \"WCKey\"")
		return 1
	}
	q := &showQuery{entity: entity, columns: columns, withAssoc: o.has("associations")}
	names, where, _ := parseArguments(list[1:])
	err := q.parse(names, where, o)
	if err == nil {
		if code := in.VerifyClusters(strings.Join(q.clusters, ",")); code != 0 {
			return code
		}
		err = q.setPeriod(in, q.start, q.end)
	}
	if err != nil {
		fmt.Fprintln(in.Stderr, err)
		return 1
	}
	if o.isStructured() {
		return showDocument(in, q, o.has("yaml"))
	}
	return showTable(in, q, o)
}

// showTable fetches the records for q, filters them and prints them.
func showTable(in *cli.Invocation, q *showQuery, o *tableOptions) int {
	list := &api.AccountingList{} // stays empty for federations and cloud instances
	if q.kind() != 0 {
		var code int
		if list, code = in.FetchAccounting(q.request()); code != 0 {
			return code
		}
	}
	times, err := slurm.NewTimeFormat(in.Env(slurm.TimeFormatEnv), in.Now())
	if err != nil {
		in.Errorf("%v", err)
	}
	selected, err := q.selectColumns(o)
	if err != nil {
		fmt.Fprintln(in.Stderr, err)
		return 1
	}
	printTable(in, selected, q.filter(list, times), o)
	return 0
}

// selectColumns returns the columns named by format=, or the default ones.
func (q *showQuery) selectColumns(o *tableOptions) ([]column, error) {
	if o.format != "" {
		return parseSacctmgrFormat(slices.Concat(q.columns, associationColumns(), optionalColumns()), o.format, q.tree)
	}
	if q.tree {
		for i := range q.columns {
			if q.columns[i].field == "account" {
				q.columns[i].width = -20
			}
		}
	}
	return q.columns, nil
}

// showQuery holds the parsed arguments of "sacctmgr show".
type showQuery struct {
	entity          string
	columns         []column
	names           []string
	users, accounts []string
	clusters        []string
	withAssoc, tree bool
	withCoord       bool
	withClusters    bool                // show the cluster's part of each resource
	ownLimits       bool                // show limits where they are set, without inheritance
	withoutParents  bool                // omit parent accounts
	withSubaccounts bool                // include all subaccounts
	withDeleted     bool                // include deleted records
	onlyDefaults    bool                // only users' default associations
	partitions      []string            // nil selects all
	conditions      map[string][]string // accepted values by column name
	start, end      string
	allTime         bool
	onlyOpen        bool // only events that have not ended
	from, to        job.Time
}

// parse applies the names, keywords and conditions of a show command.
func (q *showQuery) parse(names []string, where []api.Pair, o *tableOptions) error {
	// WithAssoc affects the meaning of other arguments wherever it appears, so find it first.
	for _, n := range names {
		q.withAssoc = q.withAssoc || len(n) >= 5 && strings.HasPrefix("withassociations", strings.ToLower(n))
	}
	for _, n := range names {
		switch w := strings.ToLower(n); {
		case len(w) >= 5 && strings.HasPrefix("withassociations", w):
		case w == "tree":
			q.tree = true
		case len(w) >= 5 && strings.HasPrefix("withcoordinators", w):
			q.withCoord = true
		case q.entity == "event" && len(w) >= 5 && strings.HasPrefix("all_time", w):
			q.allTime = true
		case q.entity == "resource" && len(w) >= 5 && strings.HasPrefix("withclusters", w):
			q.withClusters = true
		case q.applyAssociationKeyword(w):
		case len(w) >= 5 && strings.HasPrefix("withdeleted", w):
			q.withDeleted = true
		case strings.HasPrefix(w, "with"), strings.HasPrefix(w, "wo"):
			return q.unknownConditionError(n)
		case q.entity == "association": // associations have IDs, not names
			if err := q.addAssociationIDs(n); err != nil {
				return err
			}
		default:
			q.names = append(q.names, cli.SplitList(n)...)
		}
	}
	for _, p := range where {
		is := func(name string, minLen int) bool {
			w := strings.TrimSuffix(p.Name, "s")
			return len(w) >= minLen && strings.HasPrefix(name, w)
		}
		switch {
		case is("format", 1):
			o.format = p.Value
		case q.applyEntityCondition(&p, is):
		case is("partition", 4) && (q.entity == "association" || q.withAssoc):
			q.partitions = append([]string{}, cli.SplitList(strings.Trim(p.Value, `"'`))...)
		case is("name", 1):
			q.names = append(q.names, cli.SplitList(p.Value)...)
		case is("user", 1):
			q.users = append(q.users, splitOrEmpty(p.Value)...)
		case is("account", 1), is("acct", 4):
			q.accounts = append(q.accounts, cli.SplitList(p.Value)...)
		case is("cluster", 1):
			q.clusters = append(q.clusters, cli.SplitList(p.Value)...)
		default:
			return q.unknownConditionError(p.Name + "=" + p.Value)
		}
	}
	switch {
	case q.withAssoc && q.entity == "user":
		q.columns = userAssociationColumns()
	case q.withAssoc && q.entity == "account":
		q.columns = accountAssociationColumns()
	case q.entity == "resource" && (q.withClusters || len(q.clusters) > 0):
		q.withClusters = true
		q.columns = slices.Insert(q.columns, len(q.columns)-1, column{"Cluster", 10, "cluster", ""}, column{"Allowed", 8, "allowed", ""})
	}
	hasCoordinators := q.entity == "user" || q.entity == "account"
	if q.withCoord && !q.withAssoc && hasCoordinators {
		q.columns = append(slices.Clone(q.columns), column{"Coord Accounts", 20, "coord", "coordinators"})
	}
	return nil
}

// unknownConditionError returns Slurm's error for an invalid condition.
func (q *showQuery) unknownConditionError(condition string) error {
	text := " Unknown condition: " + condition
	if slices.Contains([]string{"account", "cluster", "qos", "reservation", "tre", "user"}, q.entity) {
		text += "\n Use keyword 'set' to modify value"
	}
	return errors.New(text)
}

// addAssociationIDs adds a comma-separated list of association IDs as a condition.
func (q *showQuery) addAssociationIDs(list string) error {
	for _, w := range cli.SplitList(list) {
		if _, err := strconv.ParseInt(w, 10, 64); err != nil {
			return fmt.Errorf("sacctmgr: error: Invalid value for AssocId (%s)", w)
		}
	}
	q.conditions = addCondition(q.conditions, "id", list)
	return nil
}

// splitOrEmpty splits a list of names. An empty list yields the empty name, which selects rows
// without a value.
func splitOrEmpty(list string) []string {
	if words := cli.SplitList(list); len(words) > 0 {
		return words
	}
	return []string{""}
}

// applyAssociationKeyword applies a keyword that controls how associations are listed, such as
// WOLimits, and reports whether w was one.
func (q *showQuery) applyAssociationKeyword(w string) bool {
	is := func(name string, minLen int) bool { return len(w) >= minLen && strings.HasPrefix(name, w) }
	switch {
	case q.entity != "association" && !q.withAssoc:
		return false
	case is("wopinfo", 4):
		q.ownLimits = true
		q.withoutParents = true
	case is("woplimits", 4), is("wolimits", 3):
		q.ownLimits = true
		if q.entity == "association" {
			q.columns = q.columns[:4]
		}
	case is("withrawqoslevel", 5):
		q.ownLimits = true
	case is("withsubaccounts", 5):
		q.withSubaccounts = true
	case is("onlydefaults", 4):
		q.onlyDefaults = true
	default:
		return false
	}
	return true
}

// kind returns the records that the listing has a row for, or 0 if it is always empty.
func (q *showQuery) kind() api.ListKinds {
	if q.withAssoc && (q.entity == "account" || q.entity == "user") {
		return api.ListAssociations
	}
	return map[string]api.ListKinds{
		"account": api.ListAccounts, "user": api.ListUsers, "association": api.ListAssociations, "qos": api.ListQOS,
		"cluster": api.ListClusters, "tre": api.ListTRES, "wckey": api.ListWCKeys, "problem": api.ListEmptyAccounts,
		"event": api.ListEvents, "transaction": api.ListTransactions, "reservation": api.ListReservations, "resource": api.ListResources,
	}[q.entity]
}

// request returns the query for the records that filter needs.
func (q *showQuery) request() api.AccountingListQuery {
	r := api.AccountingListQuery{Kinds: q.kind(), From: q.from, To: q.to, Deleted: q.withDeleted, OwnLimits: q.ownLimits}
	switch {
	case q.entity == "account":
		r.Kinds |= api.ListAccounts
	case q.entity == "user" && len(q.accounts) > 0:
		r.Kinds |= api.ListAssociations
	case q.entity == "problem":
		r.Kinds |= api.ListUsers | api.ListAssociations
		r.Deleted = false
	}
	return r
}

// filter removes the records of q's kind that do not match from l, and returns the rows of the rest
// in the order of the listing. times formats the rows of the history.
func (q *showQuery) filter(l *api.AccountingList, times *slurm.TimeFormat) []row {
	switch q.kind() {
	case api.ListAccounts:
		return keep(&l.Accounts, accountRow, q.matcher("account", slices.Concat(q.names, q.accounts)))
	case api.ListUsers:
		if len(q.accounts) > 0 {
			members := map[string]bool{}
			for i := range l.Associations {
				if a := &l.Associations[i]; cli.Selects(q.accounts, a.Account) {
					members[a.User] = true
				}
			}
			l.Users = slices.DeleteFunc(l.Users, func(u api.UserRecord) bool { return !members[u.Name] })
		}
		return keep(&l.Users, userRow, q.matcher("user", slices.Concat(q.names, q.users)))
	case api.ListAssociations:
		return q.filterAssociations(l)
	case api.ListQOS:
		return keep(&l.QOS, qosRow, q.matcher("name", q.names))
	case api.ListResources:
		return keep(&l.Resources, func(r *accounting.Resource) row { return resourceRow(l.Cluster, r, q.withClusters) }, q.matcher("name", q.names))
	case api.ListClusters:
		return keep(&l.Clusters, func(c *api.ClusterRecord) row { return clusterRow(l.Cluster, c) }, q.matcher("cluster", q.names))
	case api.ListTRES:
		tracked := slices.Clone(l.TRES)
		return keep(&l.TRES, func(name *string) row { return tresRow(tracked, *name) }, q.matcher("", nil))
	case api.ListWCKeys:
		return keep(&l.WCKeys, func(k *api.WCKeyRecord) row {
			return textRow(map[string]string{"wckey": k.Name, "cluster": l.Cluster, "user": k.User})
		}, q.matcher("wckey", q.names))
	case api.ListEmptyAccounts:
		return slices.DeleteFunc(problemRows(l), func(r row) bool { return !cli.Selects(q.accounts, r("account")) || !cli.Selects(q.users, r("user")) })
	case api.ListEvents:
		if q.onlyOpen || q.start == "" && q.conditions["state"] != nil {
			l.Events = slices.DeleteFunc(l.Events, func(e api.NodeEvent) bool { return !e.Open })
		}
		withUID := uidAppender()
		return keep(&l.Events, func(e *api.NodeEvent) row { return eventRow(l.Cluster, e, times, withUID) }, q.matcher("nodename", q.names))
	case api.ListTransactions:
		return keep(&l.Transactions, func(t *api.TransactionRecord) row { return transactionRow(t, times) }, q.matcher("", nil))
	case api.ListReservations:
		return keep(&l.Reservations, func(p *api.ReservationPeriod) row { return reservationRow(l.Cluster, p, times) }, q.matcher("name", q.names))
	}
	return nil
}

// keep removes the records whose row does not match, and returns the rows of the rest.
func keep[R any](records *[]R, newRow func(*R) row, matches func(row) bool) []row {
	*records = slices.DeleteFunc(*records, func(r R) bool { return !matches(newRow(&r)) })
	rows := make([]row, len(*records))
	for i := range rows {
		rows[i] = newRow(&(*records)[i])
	}
	return rows
}

// filterAssociations is filter for associations, and for accounts and users with their associations.
func (q *showQuery) filterAssociations(l *api.AccountingList) []row {
	accounts, users := q.accounts, q.users
	if q.withSubaccounts {
		accounts = l.WithSubaccounts(accounts)
	}
	switch q.entity {
	case "account":
		accounts, users = slices.Concat(q.names, accounts), nil
	case "user":
		users = slices.Concat(q.names, users)
	}
	l.Associations = slices.DeleteFunc(l.Associations, func(a api.AssociationRecord) bool {
		inPartition := q.partitions == nil || slices.Contains(q.partitions, a.Partition) || len(q.partitions) == 0 && a.Partition == ""
		hasQOS := len(q.conditions["qos"]) == 0 || slices.ContainsFunc(a.QOS, func(name string) bool { return cli.Selects(q.conditions["qos"], name) })
		hasUser := cli.Selects(users, a.User) && (a.User != "" || q.entity != "user")
		return !inPartition || !hasQOS || !hasUser || q.onlyDefaults && !a.IsDefault()
	})
	switch {
	case q.entity == "user":
		slices.SortStableFunc(l.Associations, func(a, b api.AssociationRecord) int { return strings.Compare(a.User, b.User) })
	case q.entity == "account" && !q.tree:
		slices.SortStableFunc(l.Associations, func(a, b api.AssociationRecord) int { return strings.Compare(a.Account, b.Account) })
	}
	details := map[string]*api.AccountRecord{}
	for i := range l.Accounts {
		details[l.Accounts[i].Name] = &l.Accounts[i]
	}
	if q.withoutParents {
		for i := range l.Associations {
			l.Associations[i].Parent = ""
		}
	}
	newRow := func(a *api.AssociationRecord) row { return associationRow(l.Cluster, a, details[a.Account]) }
	rows := keep(&l.Associations, newRow, q.matcher("account", accounts))
	if q.tree && q.entity == "association" {
		indentAccounts(l.Associations, rows)
	}
	return rows
}

// indentAccounts indents the account in the row of each association by its depth in the tree.
func indentAccounts(associations []api.AssociationRecord, rows []row) {
	top := uint32(math.MaxUint32)
	for i := range associations {
		top = min(top, associations[i].Depth)
	}
	for i, plain := range rows {
		rows[i] = func(field string) string {
			if field == "account" {
				return strings.Repeat(" ", int(associations[i].Depth-top)) + plain(field)
			}
			return plain(field)
		}
	}
}

// matcher returns a predicate that reports whether a row meets q.conditions and has one of the names,
// if there are any, in nameField. Reasons and actions match by substring.
func (q *showQuery) matcher(nameField string, names []string) func(row) bool {
	normalize := func(s string) string { return strings.ToLower(strings.ReplaceAll(s, " ", "")) }
	return func(r row) bool {
		for field, values := range q.conditions {
			switch field {
			case "qos": // a list; see filterAssociations
			case "reason", "action":
				if !slices.ContainsFunc(values, func(v string) bool { return strings.Contains(normalize(r(field)), normalize(v)) }) {
					return false
				}
			default:
				if !cli.Selects(normalizeAdminLevels(field, values), r(field)) {
					return false
				}
			}
		}
		return cli.Selects(names, r(nameField))
	}
}

// normalizeAdminLevels maps words to admin levels by their first letter and drops unknown ones. It
// returns words unchanged unless field is "adminlevel".
func normalizeAdminLevels(field string, words []string) []string {
	if field != "adminlevel" {
		return words
	}
	var out []string
	for _, w := range words {
		switch strings.ToLower(w)[0] {
		case 'n':
			out = append(out, "none")
		case 'o':
			out = append(out, "operator")
		case 'a', 's':
			out = append(out, "administrator")
		}
	}
	return out
}
