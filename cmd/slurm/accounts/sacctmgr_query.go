package accounts

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/job"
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
		t, ok, code := in.FetchTable("cluster")
		if ok {
			fmt.Fprintln(in.Stdout, "Runaway Jobs: No runaway jobs found on cluster "+clusterName(t))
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

// showTable fetches the table for q, filters it and prints it.
func showTable(in *cli.Invocation, q *showQuery, o *tableOptions) int {
	t := &api.Table{} // stays empty for federations, cloud instances and remote resources
	if table := q.tableName(); table != "" {
		var ok bool
		var code int
		t, ok, code = in.QueryTable(&api.TableQuery{Entity: table, From: q.from, To: q.to, Deleted: q.withDeleted})
		if !ok {
			return code
		}
	}
	if q.entity == "problem" {
		if code := addUserProblems(in, t); code != 0 {
			return code
		}
	}
	addIDColumns(t)
	if q.entity == "user" && !q.withAssoc && len(q.accounts) > 0 {
		if code := q.selectAccountUsers(in); code != 0 {
			return code
		}
	}
	q.filter(t)
	addSingleTRESColumns(t)
	if q.withAssoc && q.entity == "account" {
		accounts, ok, code := in.FetchTable("account")
		if !ok {
			return code
		}
		addAccountDetails(t, accounts)
	}
	if q.entity == "event" {
		appendUIDs(t)
	}
	if err := formatTimes(in, t); err != nil {
		in.Errorf("%v", err)
	}
	selected, err := q.selectColumns(o)
	if err != nil {
		fmt.Fprintln(in.Stderr, err)
		return 1
	}
	printTable(in, selected, t, o)
	return 0
}

// selectAccountUsers restricts q to the users of the requested accounts. For such a listing
// without associations, Slurm first asks for confirmation and gives up if it is not run
// interactively.
func (q *showQuery) selectAccountUsers(in *cli.Invocation) int {
	t, ok, code := in.FetchTable("assoc")
	if !ok {
		return code
	}
	user := cli.ColumnIndex(t, "user")
	cli.FilterRows(t, "account", q.accounts)
	found := []string{""}
	for _, r := range t.Rows {
		name := r.Values[user]
		requested := len(q.users)+len(q.names) == 0 || slices.Contains(q.users, name) || slices.Contains(q.names, name)
		if name != "" && requested {
			found = append(found, name)
		}
	}
	q.users = found
	q.names = nil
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

// tableName returns the name of the table to fetch from the controller, or "" if the listing is
// always empty.
func (q *showQuery) tableName() string {
	switch q.entity {
	case "account", "user", "association":
		switch {
		case q.entity != "association" && !q.withAssoc:
		case q.ownLimits:
			return "ownassoc"
		default:
			return "assoc"
		}
	case "qos", "cluster", "tre", "problem", "event", "transaction", "wckey", "reservation":
	default:
		return ""
	}
	if q.entity == "tre" {
		return "tres"
	}
	return q.entity
}

// filter removes the rows that do not match the query, and sorts or indents the rest as the
// listing requires.
func (q *showQuery) filter(t *api.Table) {
	if q.withSubaccounts {
		q.accounts = withSubaccounts(t, q.accounts)
	}
	if q.partitions != nil {
		at := cli.ColumnIndex(t, "partition")
		t.Rows = slices.DeleteFunc(t.Rows, func(r api.TableRow) bool {
			if len(q.partitions) == 0 {
				return r.Values[at] != ""
			}
			return !slices.Contains(q.partitions, r.Values[at])
		})
	}
	if at := cli.ColumnIndex(t, "parentname"); q.withoutParents && at >= 0 {
		for i := range t.Rows {
			t.Rows[i].Values[at] = ""
		}
	}
	if q.onlyDefaults {
		account := cli.ColumnIndex(t, "account")
		def := cli.ColumnIndex(t, "defaccount")
		t.Rows = slices.DeleteFunc(t.Rows, func(r api.TableRow) bool { return r.Values[account] != r.Values[def] })
	}
	if slices.Contains([]string{"account", "user", "qos", "association"}, q.entity) {
		q.filterRecords(t)
	}
	switch q.entity {
	case "account":
		cli.FilterRows(t, "account", append(q.names, q.accounts...))
		if at := cli.ColumnIndex(t, "account"); q.withAssoc && !q.tree && at >= 0 {
			slices.SortStableFunc(t.Rows, func(a, b api.TableRow) int { return strings.Compare(a.Values[at], b.Values[at]) })
		}
	case "user":
		cli.FilterRows(t, "user", append(q.names, q.users...))
		cli.FilterRows(t, "account", q.accounts)
		if at := cli.ColumnIndex(t, "user"); at >= 0 {
			t.Rows = slices.DeleteFunc(t.Rows, func(r api.TableRow) bool { return r.Values[at] == "" })
			slices.SortStableFunc(t.Rows, func(a, b api.TableRow) int { return strings.Compare(a.Values[at], b.Values[at]) })
		}
	case "qos":
		cli.FilterRows(t, "name", q.names)
	case "cluster":
		cli.FilterRows(t, "cluster", q.names)
	case "event", "transaction", "wckey", "reservation", "tre":
		q.filterHistory(t)
	case "problem":
		cli.FilterRows(t, "account", q.accounts)
		cli.FilterRows(t, "user", q.users)
	case "association":
		cli.FilterRows(t, "user", q.users)
		cli.FilterRows(t, "account", q.accounts)
		if q.tree {
			indentAccounts(t)
		}
	}
}

// filterRecords applies q.conditions to accounts, users, QOS or associations. A QOS list matches
// if it contains one of the values, and an admin level matches by prefix.
func (q *showQuery) filterRecords(t *api.Table) {
	for field, values := range q.conditions {
		values = normalizeAdminLevels(field, values)
		if len(values) == 0 {
			continue
		}
		at := cli.ColumnIndex(t, field)
		if field != "qos" && field != "adminlevel" || at < 0 {
			cli.FilterRows(t, field, values)
			continue
		}
		t.Rows = slices.DeleteFunc(t.Rows, func(r api.TableRow) bool {
			return !slices.ContainsFunc(values, func(v string) bool {
				v, have := strings.ToLower(v), strings.ToLower(r.Values[at])
				if field == "qos" {
					return slices.Contains(cli.SplitList(have), v)
				}
				return strings.HasPrefix(have, v)
			})
		})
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

// withSubaccounts returns accounts extended by all their descendants in t.
func withSubaccounts(t *api.Table, accounts []string) []string {
	account := cli.ColumnIndex(t, "account")
	parent := cli.ColumnIndex(t, "parentname")
	for _, r := range t.Rows { // parents precede their children
		if slices.Contains(accounts, r.Values[parent]) && !slices.Contains(accounts, r.Values[account]) {
			accounts = append(accounts, r.Values[account])
		}
	}
	return accounts
}

// indentAccounts indents the account names in t by their depth in the tree.
func indentAccounts(t *api.Table) {
	account := cli.ColumnIndex(t, "account")
	depth := cli.ColumnIndex(t, "depth")
	depths := make([]int, len(t.Rows))
	for i := range t.Rows {
		depths[i], _ = strconv.Atoi(t.Rows[i].Values[depth])
	}
	if len(depths) == 0 {
		return
	}
	top := slices.Min(depths)
	for i := range t.Rows {
		v := t.Rows[i].Values
		v[account] = strings.Repeat(" ", depths[i]-top) + v[account]
	}
}
