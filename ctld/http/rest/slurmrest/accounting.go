package slurmrest

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/slurm"
	"muster/slurm/dataparser"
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

var associationParameters = []string{
	"account", "cluster", "default_qos", "id", "parent_account", "partition", "qos", "user", paramDeletedAssociations,
	paramUsage, paramOnlyDefaults, paramRawQOS, paramSubaccounts, paramWithoutParent, paramWithoutParentLimits,
}

// accountingOperations returns the operations of /slurmdb that change nothing.
func accountingOperations() []operation {
	const get = http.MethodGet
	accounts := []string{"description", "DELETED", "WithAssociations", "WithCoordinators", "NoUsersAreCoords", "UsersAreCoords"}
	account := []string{"with_assocs", "with_coords", "with_deleted"}
	user := []string{"with_assocs", "with_coords", "with_deleted", "with_wckeys"}
	users := slices.Concat([]string{"admin_level", "default_account", "default_wckey", "without_defaults"}, user)
	qos := []string{"description", "id", "name", "preempt_mode", paramDeletedQOS}
	wckeys := []string{"cluster", "id", "name", "user", "only_defaults", "with_usage", "with_deleted"}
	return []operation{
		{method: get, path: "/slurmdb/ping", summary: "List the controllers, which also keep the accounting data", result: examplePing(dataparser.WriteAccountingPing), handle: getPing(dataparser.WriteAccountingPing)},
		{method: get, path: "/slurmdb/diag", summary: "Get the statistics of the accounting RPCs", result: exampleStats(dataparser.WriteAccountingStats), handle: getStats(dataparser.WriteAccountingStats)},
		{method: get, path: "/slurmdb/jobs", summary: "Search the job history", query: historyParameters(), result: exampleHistory, handle: getHistory},
		{method: get, path: "/slurmdb/job/{job_id}", summary: "Get all accounting records of a job", result: exampleHistory, handle: getJobHistory},
		{method: get, path: "/slurmdb/accounts", summary: "List accounts", query: accounts, result: exampleRecords(api.ListAccounts), handle: getAccounts},
		{method: get, path: "/slurmdb/account/{account_name}", summary: "Get an account", query: account, result: exampleRecords(api.ListAccounts), handle: getAccounts},
		{method: get, path: "/slurmdb/users", summary: "List users", query: users, result: exampleRecords(api.ListUsers), handle: getUsers},
		{method: get, path: "/slurmdb/user/{name}", summary: "Get a user", query: user, result: exampleRecords(api.ListUsers), handle: getUsers},
		{method: get, path: "/slurmdb/associations", summary: "List associations", query: associationParameters, result: exampleRecords(api.ListAssociations), handle: getAssociations},
		{method: get, path: "/slurmdb/association", summary: "Get the only association that matches", query: associationParameters, result: exampleRecords(api.ListAssociations), handle: getAssociation},
		{method: get, path: "/slurmdb/qos", summary: "List QOS", query: qos, result: exampleRecords(api.ListQOS), handle: getQOS},
		{method: get, path: "/slurmdb/qos/{qos}", summary: "Get a QOS", query: []string{"with_deleted"}, result: exampleRecords(api.ListQOS), handle: getQOS},
		{method: get, path: "/slurmdb/tres", summary: "List TRES", result: exampleRecords(api.ListTRES), handle: getTRES},
		{method: get, path: "/slurmdb/clusters", summary: "List clusters", result: exampleRecords(api.ListClusters), handle: getClusters},
		{method: get, path: "/slurmdb/cluster/{cluster_name}", summary: "Get a cluster", result: exampleRecords(api.ListClusters), handle: getClusters},
		{method: get, path: "/slurmdb/wckeys", summary: "List WCKeys", query: wckeys, result: exampleRecords(api.ListWCKeys), handle: getWCKeys},
		{method: get, path: "/slurmdb/wckey/{id}", summary: "Get a WCKey", result: exampleRecords(api.ListWCKeys), handle: getWCKeys},
		{method: get, path: "/slurmdb/config", summary: "List all accounts, users, associations and limits", result: exampleConfig, handle: getAccountingConfig},
	}
}

// fetchAccounting returns the requested records, and the TRES that they refer to.
func (c *call) fetchAccounting(q api.AccountingListQuery) (*api.AccountingList, error) {
	q.Kinds |= api.ListTRES
	var list api.AccountingList
	if err := invoke(c, api.MethodAccountingList, &q, &list); err != nil {
		return nil, err
	}
	for i := range list.Associations {
		list.Associations[i].GuaranteedTRES = nil // not in Slurm's schema
	}
	return &list, nil
}

// replyWithRecords responds with one part of a list, which has count records. As in slurmrestd, an
// empty list is a success with a warning.
func (c *call) replyWithRecords(list *api.AccountingList, kind api.ListKinds, count int) error {
	if count == 0 {
		c.warnf("", "The query found nothing")
	}
	c.reply(func(w *dataparser.Writer) { dataparser.WriteRecords(w, list, kind) })
	return nil
}

// matcher returns a predicate that reports whether any of its arguments is wanted, ignoring case. If
// nothing is wanted, it is always true.
func matcher(wanted []string) func(values ...string) bool {
	isWanted := map[string]bool{}
	for _, value := range wanted {
		isWanted[strings.ToLower(value)] = true
	}
	return func(values ...string) bool {
		return len(wanted) == 0 || slices.ContainsFunc(values, func(value string) bool { return isWanted[strings.ToLower(value)] })
	}
}

// keepMatches keeps the records whose value is wanted, or all if nothing is wanted.
func keepMatches[R any](records *[]R, wanted []string, value func(*R) string) {
	matches := matcher(wanted)
	*records = slices.DeleteFunc(*records, func(r R) bool { return !matches(value(&r)) })
}

// kindIf returns kind if isWanted is true, and otherwise no kind.
func kindIf(isWanted bool, kind api.ListKinds) api.ListKinds {
	if isWanted {
		return kind
	}
	return 0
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
	list, err := c.fetchAccounting(api.AccountingListQuery{Kinds: api.ListAccounts | kindIf(withAssociations, api.ListAssociations), Deleted: withDeleted})
	if err != nil {
		return err
	}
	keepMatches(&list.Accounts, c.namesInPath("account_name"), func(a *api.AccountRecord) string { return a.Name })
	keepMatches(&list.Accounts, p.list("description"), func(a *api.AccountRecord) string { return a.Description })
	list.Accounts = slices.DeleteFunc(list.Accounts, func(a api.AccountRecord) bool {
		return a.UsersAreCoords && onlyUncoordinated || !a.UsersAreCoords && onlyCoordinated
	})
	if !withCoordinators {
		for i := range list.Accounts {
			list.Accounts[i].Coordinators = nil
		}
	}
	return c.replyWithRecords(list, api.ListAccounts, len(list.Accounts))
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
	kinds := api.ListUsers | kindIf(withAssociations, api.ListAssociations) | kindIf(withWCKeys, api.ListWCKeys)
	list, err := c.fetchAccounting(api.AccountingListQuery{Kinds: kinds, Deleted: withDeleted})
	if err != nil {
		return err
	}
	keepMatches(&list.Users, c.namesInPath("name"), func(u *api.UserRecord) string { return u.Name })
	keepMatches(&list.Users, levels, func(u *api.UserRecord) string { return u.Admin.String() })
	keepMatches(&list.Users, p.list("default_account"), func(u *api.UserRecord) string { return u.DefaultAccount })
	keepMatches(&list.Users, p.list("default_wckey"), func(u *api.UserRecord) string { return u.DefaultWCKey })
	for i := range list.Users {
		u := &list.Users[i]
		if !withCoordinators {
			u.Coordinates = nil
		}
		if withoutDefaults {
			u.DefaultAccount = ""
			u.DefaultWCKey = ""
		}
	}
	return c.replyWithRecords(list, api.ListUsers, len(list.Users))
}

// findAssociations returns the associations that the query parameters select.
func (c *call) findAssociations() (*api.AccountingList, error) {
	p := queryParser{values: c.query}
	q := api.AccountingListQuery{Kinds: api.ListAssociations, OwnLimits: p.boolean(paramWithoutParentLimits), Deleted: p.boolean(paramDeletedAssociations)}
	onlyDefaults := p.boolean(paramOnlyDefaults)
	withSubaccounts := p.boolean(paramSubaccounts)
	withoutParent := p.boolean(paramWithoutParent)
	c.warnUnsupported(&p, paramUsage, paramRawQOS)
	if p.err != nil {
		return nil, p.err
	}
	list, err := c.fetchAccounting(q)
	if err != nil {
		return nil, err
	}
	accounts := p.list("account")
	if withSubaccounts {
		accounts = list.WithSubaccounts(accounts)
	}
	found := &list.Associations
	keepMatches(found, accounts, func(a *api.AssociationRecord) string { return a.Account })
	keepMatches(found, p.list("cluster"), func(*api.AssociationRecord) string { return list.Cluster })
	keepMatches(found, p.list("default_qos"), func(a *api.AssociationRecord) string { return a.DefaultQOS })
	keepMatches(found, p.list("parent_account"), func(a *api.AssociationRecord) string { return a.Parent })
	keepMatches(found, p.list("partition"), func(a *api.AssociationRecord) string { return a.Partition })
	keepMatches(found, p.list("user"), func(a *api.AssociationRecord) string { return a.User })
	keepMatches(found, p.list("id"), func(a *api.AssociationRecord) string {
		return formatID(slurm.AssociationID(a.Account, a.User, a.Partition))
	})
	matchesQOS := matcher(p.list("qos"))
	*found = slices.DeleteFunc(*found, func(a api.AssociationRecord) bool { return !matchesQOS(a.QOS...) || onlyDefaults && !a.IsDefault() })
	if withoutParent {
		for i := range list.Associations {
			list.Associations[i].Parent = ""
		}
	}
	return list, nil
}

func formatID(id int64) string { return strconv.FormatInt(id, 10) }

func getAssociations(c *call) error {
	list, err := c.findAssociations()
	if err != nil {
		return err
	}
	return c.replyWithRecords(list, api.ListAssociations, len(list.Associations))
}

func getAssociation(c *call) error {
	list, err := c.findAssociations()
	if err != nil {
		return err
	}
	if n := len(list.Associations); n > 1 {
		return errorf(api.CodeAmbiguousQuery, "", "%d associations match; add parameters such as account and user", n)
	}
	return c.replyWithRecords(list, api.ListAssociations, len(list.Associations))
}

func getQOS(c *call) error {
	p := queryParser{values: c.query}
	withDeleted := p.boolean(paramDeletedQOS) || p.boolean("with_deleted")
	if p.err != nil {
		return p.err
	}
	list, err := c.fetchAccounting(api.AccountingListQuery{Kinds: api.ListQOS, Deleted: withDeleted})
	if err != nil {
		return err
	}
	keepMatches(&list.QOS, c.namesInPath("qos"), func(q *api.QOSRecord) string { return q.Name })
	keepMatches(&list.QOS, p.list("name"), func(q *api.QOSRecord) string { return q.Name })
	keepMatches(&list.QOS, p.list("description"), func(q *api.QOSRecord) string { return q.Description })
	keepMatches(&list.QOS, p.list("id"), func(q *api.QOSRecord) string { return formatID(slurm.QOSID(q.Name)) })
	keepMatches(&list.QOS, p.list("preempt_mode"), func(q *api.QOSRecord) string { return dataparser.PreemptModeName(q.PreemptMode) })
	return c.replyWithRecords(list, api.ListQOS, len(list.QOS))
}

func getTRES(c *call) error {
	list, err := c.fetchAccounting(api.AccountingListQuery{})
	if err != nil {
		return err
	}
	return c.replyWithRecords(list, api.ListTRES, len(list.TRES))
}

func getClusters(c *call) error {
	list, err := c.fetchAccounting(api.AccountingListQuery{Kinds: api.ListClusters})
	if err != nil {
		return err
	}
	keepMatches(&list.Clusters, c.namesInPath("cluster_name"), func(*api.ClusterRecord) string { return list.Cluster })
	return c.replyWithRecords(list, api.ListClusters, len(list.Clusters))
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
	list, err := c.fetchAccounting(api.AccountingListQuery{Kinds: api.ListWCKeys})
	if err != nil {
		return err
	}
	id := func(k *api.WCKeyRecord) string { return formatID(slurm.RecordID("wckey", k.Name, k.User)) }
	keepMatches(&list.WCKeys, c.namesInPath("id"), id)
	keepMatches(&list.WCKeys, p.list("id"), id)
	keepMatches(&list.WCKeys, p.list("cluster"), func(*api.WCKeyRecord) string { return list.Cluster })
	keepMatches(&list.WCKeys, p.list("name"), func(k *api.WCKeyRecord) string { return k.Name })
	keepMatches(&list.WCKeys, p.list("user"), func(k *api.WCKeyRecord) string { return k.User })
	return c.replyWithRecords(list, api.ListWCKeys, len(list.WCKeys))
}

// configKinds lists the records of /slurmdb/config, apart from the TRES.
var configKinds = []api.ListKinds{api.ListClusters, api.ListAccounts, api.ListUsers, api.ListQOS, api.ListWCKeys, api.ListAssociations}

func getAccountingConfig(c *call) error {
	var q api.AccountingListQuery
	for _, kind := range configKinds {
		q.Kinds |= kind
	}
	list, err := c.fetchAccounting(q)
	if err != nil {
		return err
	}
	c.reply(func(w *dataparser.Writer) { writeAccountingConfig(w, list) })
	return nil
}

func writeAccountingConfig(w *dataparser.Writer, list *api.AccountingList) {
	dataparser.WriteTRES(w, "tres", list.TRES, list.TRES)
	for _, kind := range configKinds {
		dataparser.WriteRecords(w, list, kind)
	}
}
