package message

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/slurm/dataparser"
)

// Limits on a request that changes accounting records.
const (
	maxRecords     = 10_000
	maxRecordBytes = 16 << 20 // of the options of all associations that one template yields
)

// assocField maps a field of an association onto an option of sacctmgr.
type assocField struct {
	key     string // in an assoc
	option  string // also the key in an assoc_rec_set
	convert converter
}

var assocFields = []assocField{
	{"comment", "comment", text},
	{"default/qos", "defaultqos", clearableName},
	{"max/jobs/per/count", "grpjobs", limit},
	{"max/jobs/per/accruing", "grpjobsaccrue", limit},
	{"max/jobs/per/submitted", "grpsubmitjobs", limit},
	{"max/per/account/wall_clock", "grpwall", limit},
	{"max/jobs/active", "maxjobs", limit},
	{"max/jobs/accruing", "maxjobsaccrue", limit},
	{"max/jobs/total", "maxsubmitjobs", limit},
	{"max/jobs/per/wall_clock", "maxwalldurationperjob", limit},
	{"min/priority_threshold", "minpriothresh", limit},
	{"parent_account", "parent", name},
	{"priority", "priority", limit},
	{"qos", "qoslevel", csv},
	{"shares_raw", "fairshare", shares},
	{"max/tres/total", "grptres", tresLimits},
	{"max/tres/group/minutes", "grptresmins", tresLimits},
	{"max/tres/group/active", "grptresrunmins", tresLimits},
	{"max/tres/minutes/per/job", "maxtresminsperjob", tresLimits},
	{"max/tres/per/job", "maxtresperjob", tresLimits},
	{"max/tres/per/node", "maxtrespernode", tresLimits},
}

const noMaxTRESRunMins = "Muster has no MaxTRESRunMins for associations; use GrpTRESRunMins"

// readAssocFields returns the options for the fields of an assoc or, if isTemplate is set, an assoc_rec_set.
func readAssocFields(o *Object, isTemplate bool) []api.Pair {
	var pairs []api.Pair
	for _, f := range assocFields {
		key := f.key
		if isTemplate {
			key = f.option
		}
		pairs = append(pairs, readPairs(o, []field{{key, f.convert, f.option}})...)
	}
	return pairs
}

// readRecords converts the list of records in a body. read converts one record.
func readRecords(body *Object, key, entity string, read func(*Object) api.AccountingEdit) (*api.AccountingChange, error) {
	change := &api.AccountingChange{Verb: "modify", Entity: entity, Commit: true}
	if body.fields[key] == nil {
		body.failf(Invalid, key, "the list is required")
	}
	for _, o := range body.objects(key, maxRecords) {
		e := read(o)
		_ = o.finish() // the error is returned below
		change.Edits = append(change.Edits, e)
		if entity == "user" {
			change.Names = append(change.Names, e.User)
		}
	}
	skipEnvelope(body)
	return change, body.finish()
}

// require takes a name that must be present.
func (o *Object) require(key string) string {
	value := o.get(key, name)
	if value == "" {
		o.failf(Invalid, key, "the name is required")
	}
	return value
}

// checkClusters takes a field that may only name this cluster.
func checkClusters(o *Object, key string, convert converter, cluster string) {
	for _, given := range splitList(o.get(key, convert)) {
		if !strings.EqualFold(given, cluster) {
			o.failf(Invalid, key, "cluster %.40q does not exist; this is cluster %s", given, cluster)
		}
	}
}

// readFlags takes the flags of a record and returns those in known. It fails for any other flag that
// would have an effect.
func readFlags(o *Object, known ...string) []string {
	return slices.DeleteFunc(o.flags("flags"), func(flag string) bool {
		switch {
		case slices.Contains(known, flag):
			return false
		case flag == "DELETED":
			o.warnf("flags", "Ignoring request to set flag: DELETED")
		case !slices.Contains([]string{"NONE", "WITHASSOCIATIONS", "WITHCOORDINATORS", "PARTITION_QOS"}, flag):
			o.failf(Unsupported, "flags", "flag %.40q is unknown or not supported here", flag)
		}
		return true
	})
}

// readNames takes a list of records and returns their names. other lists their remaining keys.
func readNames(o *Object, key string, other ...string) (names string, isSet bool) {
	isSet = o.fields[key] != nil
	var list []string
	for _, item := range o.objects(key, maxRecords) {
		list = append(list, item.require("name"))
		for _, k := range other {
			item.take(k)
		}
		_ = item.finish() // the caller returns the error of the whole body
	}
	return strings.Join(list, ","), isSet
}

var accountFields = []field{{"description", text, "description"}, {"organization", text, "organization"}}

// Accounts converts a request to create or update accounts.
func Accounts(body *Object, _ string) (*api.AccountingChange, error) {
	return readRecords(body, "accounts", "account", func(o *Object) api.AccountingEdit {
		e := api.AccountingEdit{Account: o.require("name"), Set: readPairs(o, accountFields), IsListed: o.fields["associations"] != nil}
		for _, flag := range readFlags(o, "USERSARECOORDS", "NOUSERSARECOORDS") {
			e.Set = append(e.Set, api.Pair{Name: "flags", Value: flag})
		}
		if names, ok := readNames(o, "coordinators", "direct"); ok {
			e.Set = append(e.Set, api.Pair{Name: "coordinators", Value: names})
		}
		o.ignore("post them to associations", "associations")
		return e
	})
}

var adminLevel = choices(map[string]string{"NOT SET": "", "NONE": "None", "OPERATOR": "Operator", "ADMINISTRATOR": "Administrator"})

// readUserFields returns the options for the given keys of a user.
func readUserFields(o *Object, level, account, wckey string) []api.Pair {
	pairs := readPairs(o, []field{{level, adminLevel, "adminlevel"}, {account, name, "defaultaccount"}, {wckey, name, "defaultwckey"}})
	return slices.DeleteFunc(pairs, func(p api.Pair) bool { return p.Value == "" })
}

// Users converts a request to create, update or rename users.
func Users(body *Object, _ string) (*api.AccountingChange, error) {
	return readRecords(body, "users", "user", func(o *Object) api.AccountingEdit {
		e := api.AccountingEdit{User: o.require("name"), Set: readUserFields(o, "administrator_level", "default/account", "default/wckey")}
		if old := o.get("old_name", name); old != "" {
			e.Set = append(e.Set, api.Pair{Name: "oldname", Value: old})
		}
		if keys, _ := readNames(o, "wckeys", "accounting", "cluster", "flags", "id", "user"); keys != "" {
			e.Set = append(e.Set, api.Pair{Name: "wckeys", Value: keys})
		}
		readFlags(o)
		o.reject("set the default QOS of the user's associations", "default/qos")
		o.ignore("post them to associations", "associations")
		o.ignore("post them to accounts", "coordinators")
		return e
	})
}

// Associations converts a request to create or update associations.
func Associations(body *Object, cluster string) (*api.AccountingChange, error) {
	return readRecords(body, "associations", "association", func(o *Object) api.AccountingEdit {
		e := api.AccountingEdit{
			Account: o.require("account"), User: o.get("user", name), Partition: o.get("partition", name),
			Association: readAssocFields(o, false), IsDefault: o.get("is_default", boolean) == yes,
		}
		id := o.get("id", count)
		e.IsListed = o.get("lineage", text)+id != ""
		if e.User != "" { // a user's parent is the account
			e.Association = slices.DeleteFunc(e.Association, func(p api.Pair) bool { return p.Name == "parent" && p.Value == e.Account })
		}
		checkClusters(o, "cluster", text, cluster)
		readFlags(o)
		o.reject(noMaxTRESRunMins, "max/tres/minutes/total")
		o.ignore("usage is read-only", "accounting")
		return e
	})
}

// readCondition takes the association_condition of a request to add accounts or users. It returns that
// object, and the options for the new associations.
func readCondition(body *Object, cluster string) (*Object, []api.Pair) {
	const key = "association_condition"
	o := body.object(key)
	if o == nil {
		body.failf(Invalid, key, "the object is required")
		return body, nil
	}
	checkClusters(o, "clusters", csv, cluster)
	template := o.object("association")
	if template == nil {
		return o, nil
	}
	pairs := readAssocFields(template, true)
	template.reject(noMaxTRESRunMins, "maxtresrunmins")
	_ = template.finish() // the caller returns the error of the whole body
	return o, pairs
}

// names takes a list of names, in lower case.
func (o *Object) names(key string) []string { return splitList(strings.ToLower(o.get(key, csv))) }

// checkCopies reports whether a request may hold count copies of an edit, and fails if not.
func checkCopies(o *Object, e *api.AccountingEdit, count int) bool {
	size := 0
	for _, p := range slices.Concat(e.Set, e.Association) {
		size += len(p.Value)
	}
	if count > maxRecords || count*size > maxRecordBytes {
		o.failf(Invalid, "", "the request would add %d associations, which is too much; split it", count)
	}
	return o.report.err == nil
}

// AddAccounts converts a request to add accounts with their associations.
func AddAccounts(body *Object, cluster string) (*api.AccountingChange, error) {
	change := &api.AccountingChange{Verb: "add", Entity: "account", Commit: true}
	condition, pairs := readCondition(body, cluster)
	e := api.AccountingEdit{Association: pairs}
	if o := body.object("account"); o != nil {
		e.Set = readPairs(o, accountFields)
		_ = o.finish() // the error is returned below
	}
	accounts := condition.names("accounts")
	if len(accounts) == 0 {
		condition.failf(Invalid, "accounts", "at least one account is required")
	}
	if checkCopies(condition, &e, len(accounts)) {
		for _, e.Account = range accounts {
			change.Edits = append(change.Edits, e)
		}
	}
	_ = condition.finish() // the error is returned below
	skipEnvelope(body)
	return change, body.finish()
}

// AddUsers converts a request to add users to accounts.
func AddUsers(body *Object, cluster string) (*api.AccountingChange, error) {
	change := &api.AccountingChange{Verb: "add", Entity: "user", Commit: true}
	condition, pairs := readCondition(body, cluster)
	e := api.AccountingEdit{Association: pairs}
	if o := body.object("user"); o != nil {
		e.Set = readUserFields(o, "adminlevel", "defaultaccount", "defaultwckey")
		o.reject("set defaultqos in association_condition/association", "defaultqos")
		_ = o.finish() // the error is returned below
	}
	users := condition.names("users")
	accounts := condition.names("accounts")
	partitions := condition.names("partitions")
	if at := slices.IndexFunc(e.Set, func(p api.Pair) bool { return p.Name == "defaultaccount" }); at >= 0 && len(accounts) == 0 {
		accounts = []string{e.Set[at].Value}
	}
	keys := condition.get("wckeys", csv)
	if keys != "" {
		e.Set = append(e.Set, api.Pair{Name: "wckeys", Value: keys})
	}
	switch {
	case len(users) == 0:
		condition.failf(Invalid, "users", "at least one user is required")
	case len(accounts) == 0 && (keys == "" || len(pairs)+len(partitions) > 0):
		condition.failf(Invalid, "accounts", "at least one account is required")
	case len(accounts) == 0:
		accounts = []string{""}
	}
	if len(partitions) == 0 {
		partitions = []string{""}
	}
	if checkCopies(condition, &e, min(len(users)*len(accounts), maxRecords+1)*len(partitions)) {
		for _, e.User = range users {
			for _, e.Account = range accounts {
				for _, e.Partition = range partitions {
					change.Edits = append(change.Edits, e)
				}
			}
		}
	}
	_ = condition.finish() // the error is returned below
	skipEnvelope(body)
	return change, body.finish()
}

var qosFields = []field{
	{"description", text, "description"},
	{"limits/factor", factor, "limitfactor"},
	{"limits/grace_time", limit, "gracetime"},
	{"limits/max/accruing/per/account", limit, "maxjobsaccrueperaccount"},
	{"limits/max/accruing/per/user", limit, "maxjobsaccrueperuser"},
	{"limits/max/active_jobs/accruing", limit, "grpjobsaccrue"},
	{"limits/max/active_jobs/count", limit, "grpjobs"},
	{"limits/max/jobs/active_jobs/per/account", limit, "maxjobsperaccount"},
	{"limits/max/jobs/active_jobs/per/user", limit, "maxjobsperuser"},
	{"limits/max/jobs/count", limit, "grpsubmitjobs"},
	{"limits/max/jobs/per/account", limit, "maxsubmitjobsperaccount"},
	{"limits/max/jobs/per/user", limit, "maxsubmitjobsperuser"},
	{"limits/max/tres/minutes/per/account", tresLimits, "maxtresrunminsperaccount"},
	{"limits/max/tres/minutes/per/job", tresLimits, "maxtresminsperjob"},
	{"limits/max/tres/minutes/per/qos", tresLimits, "grptresrunmins"},
	{"limits/max/tres/minutes/per/user", tresLimits, "maxtresrunminsperuser"},
	{"limits/max/tres/minutes/total", tresLimits, "grptresmins"},
	{"limits/max/tres/per/account", tresLimits, "maxtresperaccount"},
	{"limits/max/tres/per/job", tresLimits, "maxtresperjob"},
	{"limits/max/tres/per/node", tresLimits, "maxtrespernode"},
	{"limits/max/tres/per/user", tresLimits, "maxtresperuser"},
	{"limits/max/tres/total", tresLimits, "grptres"},
	{"limits/max/wall_clock/per/job", limit, "maxwalldurationperjob"},
	{"limits/max/wall_clock/per/qos", limit, "grpwall"},
	{"limits/min/priority_threshold", limit, "minpriothreshold"},
	{"limits/min/tres/per/job", tresLimits, "mintresperjob"},
	{"preempt/exempt_time", limitSeconds, "preemptexempttime"},
	{"preempt/list", csv, "preempt"},
	{"preempt/mode", choices(map[string]string{"DISABLED": "OFF", "CANCEL": "CANCEL", "REQUEUE": "REQUEUE", "SUSPEND": "SUSPEND"}), "preemptmode"},
	{"priority", limit, "priority"},
	{"usage_factor", factor, "usagefactor"},
	{"usage_threshold", factor, "usagethreshold"},
}

// QOS converts a request to create or update QOS.
func QOS(body *Object, _ string) (*api.AccountingChange, error) {
	return readRecords(body, "qos", "qos", func(o *Object) api.AccountingEdit {
		e := api.AccountingEdit{QOS: o.require("name")}
		// As in slurmdbd, a TRES list changes only the TRES that it names.
		e.Set = slices.DeleteFunc(readPairs(o, qosFields), func(p api.Pair) bool { return p.Value == "" && strings.Contains(p.Name, "tres") })
		e.Set = append(e.Set, readQOSFlags(o)...)
		o.get("id", count) // follows from the name
		return e
	})
}

// readQOSFlags returns the option that replaces the flags of a QOS or, with ADD or REMOVE, edits them.
func readQOSFlags(o *Object) []api.Pair {
	known := map[string]accounting.QOSFlags{"ADD": 0, "REMOVE": 0, "NOT_SET": 0}
	for flag, name := range dataparser.QOSFlagNames() {
		known[name] = flag
	}
	isSet := o.fields["flags"] != nil
	p := api.Pair{Name: "flags"}
	var flags accounting.QOSFlags
	for _, name := range readFlags(o, slices.Collect(maps.Keys(known))...) {
		flags |= known[name]
		switch name {
		case "ADD":
			p.Op = "+"
		case "REMOVE":
			p.Op = "-"
		case "NOT_SET":
			isSet = false
		}
	}
	if !isSet && flags == 0 {
		return nil
	}
	p.Value = flags.String()
	return []api.Pair{p}
}

// noLimit is the value with which sacctmgr removes a setting.
const noLimit = "-1"

// name converts a name to lower case, as Slurm stores it. The empty name means that it is not set.
func name(value any) (string, error) {
	s, err := text(value)
	if s == "" && err == nil {
		return "", errUnset
	}
	return strings.ToLower(s), err
}

// clearableName is a name that the empty string removes.
func clearableName(value any) (string, error) {
	if value == "" {
		return noLimit, nil
	}
	return name(value)
}

// limit is an integer for which zero is a limit, and infinity or -1 removes the limit.
func limit(value any) (string, error) {
	n, err := integer(value)
	if n == unlimited {
		return noLimit, nil
	}
	return n, err
}

// limitSeconds is a limit in seconds, for an option in which a bare number would mean minutes.
func limitSeconds(value any) (string, error) {
	n, err := limit(value)
	if err != nil || n == noLimit {
		return n, err
	}
	return "0:" + n, nil
}

func shares(value any) (string, error) {
	n, err := limit(value)
	if value == "parent" || n == strconv.Itoa(int(accounting.SharesOfParent)) {
		return "parent", nil
	}
	return n, err
}
