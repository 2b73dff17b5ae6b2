package slurmrest

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/dataparser"
)

// Query parameters that Slurm's specification names by their description.
const (
	paramDeletedAssociations = "Include deleted associations"
	paramUsage               = "Include usage"
	paramOnlyDefaults        = "Filter to only defaults"
	paramRawQOS              = "Include the raw QOS or delta_qos"
	paramSubaccounts         = "Include sub acct information"
	paramWithoutParent       = "Exclude parent id/name"
	paramWithoutParentLimits = "Exclude limits from parents"
	paramDeletedQOS          = "Include deleted QOS"
)

// accountingOperations returns the operations of /slurmdb that change nothing.
func accountingOperations() []operation {
	const get = http.MethodGet
	associations := []string{
		"account", "cluster", "default_qos", "id", "parent_account", "partition", "qos", "user", paramDeletedAssociations,
		paramUsage, paramOnlyDefaults, paramRawQOS, paramSubaccounts, paramWithoutParent, paramWithoutParentLimits,
	}
	accounts := []string{"description", "DELETED", "WithAssociations", "WithCoordinators", "NoUsersAreCoords", "UsersAreCoords"}
	account := []string{"with_assocs", "with_coords", "with_deleted"}
	user := []string{"with_assocs", "with_coords", "with_deleted", "with_wckeys"}
	users := slices.Concat([]string{"admin_level", "default_account", "default_wckey", "without_defaults"}, user)
	qos := []string{"description", "id", "name", "preempt_mode", paramDeletedQOS}
	wckeys := []string{"cluster", "id", "name", "user", "only_defaults", "with_usage", "with_deleted"}
	config := listResult("clusters", "tres", "accounts", "users", "qos", "wckeys", "associations")
	return []operation{
		{method: get, path: "/slurmdb/ping", summary: "List the controllers, which also keep the accounting data", result: listResult("pings"), handle: getPing(dataparser.WriteAccountingPing)},
		{method: get, path: "/slurmdb/diag", summary: "Get the statistics of the accounting RPCs", result: map[string]string{"statistics": "object"}, handle: getStats(dataparser.WriteAccountingStats)},
		{method: get, path: "/slurmdb/jobs", summary: "Search the job history", query: historyParameters(), result: listResult("jobs"), handle: getHistory},
		{method: get, path: "/slurmdb/job/{job_id}", summary: "Get all accounting records of a job", result: listResult("jobs"), handle: getJobHistory},
		{method: get, path: "/slurmdb/accounts", summary: "List accounts", query: accounts, result: listResult("accounts"), handle: getAccounts},
		{method: get, path: "/slurmdb/account/{account_name}", summary: "Get an account", query: account, result: listResult("accounts"), handle: getAccounts},
		{method: get, path: "/slurmdb/users", summary: "List users", query: users, result: listResult("users"), handle: getUsers},
		{method: get, path: "/slurmdb/user/{name}", summary: "Get a user", query: user, result: listResult("users"), handle: getUsers},
		{method: get, path: "/slurmdb/associations", summary: "List associations", query: associations, result: listResult("associations"), handle: getAssociations},
		{method: get, path: "/slurmdb/association", summary: "Get the only association that matches", query: associations, result: listResult("associations"), handle: getAssociation},
		{method: get, path: "/slurmdb/qos", summary: "List QOS", query: qos, result: listResult("qos"), handle: getQOS},
		{method: get, path: "/slurmdb/qos/{qos}", summary: "Get a QOS", query: []string{"with_deleted"}, result: listResult("qos"), handle: getQOS},
		{method: get, path: "/slurmdb/tres", summary: "List TRES", result: listResult("TRES"), handle: getTRES},
		{method: get, path: "/slurmdb/clusters", summary: "List clusters", result: listResult("clusters"), handle: getClusters},
		{method: get, path: "/slurmdb/cluster/{cluster_name}", summary: "Get a cluster", result: listResult("clusters"), handle: getClusters},
		{method: get, path: "/slurmdb/wckeys", summary: "List WCKeys", query: wckeys, result: listResult("wckeys"), handle: getWCKeys},
		{method: get, path: "/slurmdb/wckey/{id}", summary: "Get a WCKey", result: listResult("wckeys"), handle: getWCKeys},
		{method: get, path: "/slurmdb/config", summary: "List all accounts, users, associations and limits", result: config, handle: getAccountingConfig},
	}
}

// replyWithRecords responds with the records of a kind that dataparser.AccountingTables.Write accepts.
// listed is their table. As in slurmrestd, an empty list is a success with a warning.
func (c *call) replyWithRecords(kind string, listed table, tables *dataparser.AccountingTables) error {
	tres, err := c.fetchTable("tres", false)
	if err != nil {
		return err
	}
	tables.TRES = tres.Table
	if len(listed.Rows) == 0 {
		c.warnf("", "The query found nothing")
	}
	c.reply(func(w *dataparser.Writer) { tables.Write(w, kind) })
	return nil
}

// fetchTableIf returns a table with records to embed in others, or nil if it is not wanted.
func (c *call) fetchTableIf(isWanted bool, entity string, withDeleted bool) (*api.Table, error) {
	if !isWanted {
		return nil, nil
	}
	t, err := c.fetchTable(entity, withDeleted)
	return t.Table, err
}

func getAccounts(c *call) error {
	p := queryParser{values: c.query}
	withDeleted := p.boolean("DELETED") || p.boolean("with_deleted")
	withAssociations := p.boolean("WithAssociations") || p.boolean("with_assocs")
	withCoordinators := p.boolean("WithCoordinators") || p.boolean("with_coords")
	onlyCoordinated := p.boolean("UsersAreCoords")
	onlyUncoordinated := p.boolean("NoUsersAreCoords")
	if p.err != nil {
		return p.err
	}
	accounts, err := c.fetchTable("account", withDeleted)
	if err != nil {
		return err
	}
	accounts.keepValues("account", c.namesInPath("account_name"))
	accounts.keepValues("descr", p.list("description"))
	accounts.keep(func(r row) bool {
		if r("flags") == "UsersAreCoords" {
			return !onlyUncoordinated
		}
		return !onlyCoordinated
	})
	if !withCoordinators {
		accounts.clearColumn("coord")
	}
	associations, err := c.fetchTableIf(withAssociations, "assoc", withDeleted)
	if err != nil {
		return err
	}
	return c.replyWithRecords("account", accounts, &dataparser.AccountingTables{Accounts: accounts.Table, Assocs: associations})
}

func getUsers(c *call) error {
	p := queryParser{values: c.query}
	withDeleted := p.boolean("with_deleted")
	withAssociations := p.boolean("with_assocs")
	withCoordinators := p.boolean("with_coords")
	withWCKeys := p.boolean("with_wckeys")
	withoutDefaults := p.boolean("without_defaults")
	levels := slices.DeleteFunc(p.list("admin_level"), func(level string) bool { return strings.EqualFold(level, "Not Set") })
	for _, level := range levels {
		if !slices.Contains([]string{"none", "operator", "administrator"}, strings.ToLower(level)) {
			p.reject("admin_level", "%q is not None, Operator or Administrator", level)
		}
	}
	if p.err != nil {
		return p.err
	}
	users, err := c.fetchTable("user", withDeleted)
	if err != nil {
		return err
	}
	users.keepValues("user", c.namesInPath("name"))
	users.keepValues("adminlevel", levels)
	users.keepValues("defaccount", p.list("default_account"))
	users.keepValues("defwckey", p.list("default_wckey"))
	if !withCoordinators {
		users.clearColumn("coord")
	}
	if withoutDefaults {
		users.clearColumn("defaccount")
		users.clearColumn("defwckey")
	}
	tables := &dataparser.AccountingTables{Users: users.Table}
	tables.Assocs, err = c.fetchTableIf(withAssociations, "assoc", withDeleted)
	if err != nil {
		return err
	}
	tables.WCKeys, err = c.fetchTableIf(withWCKeys, "wckey", false)
	if err != nil {
		return err
	}
	return c.replyWithRecords("user", users, tables)
}

// findAssociations returns the associations that the query parameters select.
func (c *call) findAssociations() (table, error) {
	p := queryParser{values: c.query}
	entity := "assoc"
	if p.boolean(paramWithoutParentLimits) {
		entity = "ownassoc"
	}
	withDeleted := p.boolean(paramDeletedAssociations)
	onlyDefaults := p.boolean(paramOnlyDefaults)
	withSubaccounts := p.boolean(paramSubaccounts)
	withoutParent := p.boolean(paramWithoutParent)
	c.warnUnsupported(&p, paramUsage, paramRawQOS)
	if p.err != nil {
		return table{}, p.err
	}
	t, err := c.fetchTable(entity, withDeleted)
	if err != nil {
		return t, err
	}
	accounts := p.list("account")
	if withSubaccounts {
		t.keep(func(r row) bool { // parents precede their children
			if r("user") == "" && slices.Contains(accounts, r("parentname")) {
				accounts = append(accounts, r("account"))
			}
			return true
		})
	}
	t.keepValues("account", accounts)
	t.keepValues("cluster", p.list("cluster"))
	t.keepValues("defaultqos", p.list("default_qos"))
	t.keepValues("parentname", p.list("parent_account"))
	t.keepValues("partition", p.list("partition"))
	t.keepValues("user", p.list("user"))
	t.keepMatches(p.list("qos"), func(r row) []string { return strings.Split(r("qos"), ",") })
	t.keepMatches(p.list("id"), func(r row) []string { return idValue(slurm.AssociationID(r("account"), r("user"), r("partition"))) })
	if onlyDefaults {
		t.keep(func(r row) bool { return r("account") == r("defaccount") })
	}
	if withoutParent {
		t.clearColumn("parentname")
	}
	t.clearColumn("guaranteedtres") // not in Slurm's schema
	return t, nil
}

func idValue(id int64) []string { return []string{strconv.FormatInt(id, 10)} }

func getAssociations(c *call) error {
	t, err := c.findAssociations()
	if err != nil {
		return err
	}
	return c.replyWithRecords("association", t, &dataparser.AccountingTables{Assocs: t.Table})
}

func getAssociation(c *call) error {
	t, err := c.findAssociations()
	if err != nil {
		return err
	}
	if len(t.Rows) > 1 {
		return errorf(errnoAmbiguousQuery, "", "%d associations match; add parameters such as account and user", len(t.Rows))
	}
	return c.replyWithRecords("association", t, &dataparser.AccountingTables{Assocs: t.Table})
}

func getQOS(c *call) error {
	p := queryParser{values: c.query}
	withDeleted := p.boolean(paramDeletedQOS) || p.boolean("with_deleted")
	if p.err != nil {
		return p.err
	}
	t, err := c.fetchTable("qos", withDeleted)
	if err != nil {
		return err
	}
	t.keepValues("name", c.namesInPath("qos"))
	t.keepValues("name", p.list("name"))
	t.keepValues("description", p.list("description"))
	t.keepMatches(p.list("id"), func(r row) []string { return idValue(slurm.QOSID(r("name"))) })
	t.keepMatches(p.list("preempt_mode"), func(r row) []string { return dataparser.PreemptModes(r("preemptmode")) })
	return c.replyWithRecords("qos", t, &dataparser.AccountingTables{QOS: t.Table})
}

func getTRES(c *call) error {
	t, err := c.fetchTable("tres", false)
	if err != nil {
		return err
	}
	c.reply(func(w *dataparser.Writer) { (&dataparser.AccountingTables{TRES: t.Table}).WriteTRES(w, "TRES") })
	return nil
}

func getClusters(c *call) error {
	t, err := c.fetchTable("cluster", false)
	if err != nil {
		return err
	}
	t.keepValues("cluster", c.namesInPath("cluster_name"))
	return c.replyWithRecords("cluster", t, &dataparser.AccountingTables{Clusters: t.Table})
}

func getWCKeys(c *call) error {
	p := queryParser{values: c.query}
	if p.boolean("only_defaults") {
		p.rejectFilter("only_defaults")
	}
	c.warnUnsupported(&p, "with_usage", "with_deleted")
	if p.err != nil {
		return p.err
	}
	t, err := c.fetchTable("wckey", false)
	if err != nil {
		return err
	}
	id := func(r row) []string { return idValue(slurm.RecordID("wckey", r("wckey"), r("user"))) }
	t.keepMatches(c.namesInPath("id"), id)
	t.keepMatches(p.list("id"), id)
	t.keepValues("cluster", p.list("cluster"))
	t.keepValues("wckey", p.list("name"))
	t.keepValues("user", p.list("user"))
	return c.replyWithRecords("wckey", t, &dataparser.AccountingTables{WCKeys: t.Table})
}

func getAccountingConfig(c *call) error {
	var tables dataparser.AccountingTables
	for entity, field := range map[string]**api.Table{
		"cluster": &tables.Clusters, "tres": &tables.TRES, "account": &tables.Accounts, "user": &tables.Users,
		"qos": &tables.QOS, "wckey": &tables.WCKeys, "assoc": &tables.Assocs,
	} {
		t, err := c.fetchTable(entity, false)
		if err != nil {
			return err
		}
		*field = t.Table
	}
	table{tables.Assocs}.clearColumn("guaranteedtres") // not in Slurm's schema
	c.reply(func(w *dataparser.Writer) {
		tables.WriteTRES(w, "tres")
		for _, kind := range []string{"cluster", "account", "user", "qos", "wckey", "association"} {
			tables.Write(w, kind)
		}
	})
	return nil
}
