package slurmrest

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"muster/api"
	"muster/slurm/dataparser"
	"muster/slurm/message"
)

// accountingConverter converts a body for the named cluster.
type accountingConverter func(body *message.Object, cluster string) (*api.AccountingChange, error)

// accountingWriteOperations returns the operations of /slurmdb that change records. Each is one
// transaction of the RPC that sacctmgr uses.
func accountingWriteOperations() []operation {
	post := func(path, summary string, convert accountingConverter, result string) operation {
		op := operation{method: http.MethodPost, path: "/slurmdb/" + path, summary: summary, handle: postRecords(convert, result)}
		op.body = func(o *message.Object) { _, _ = convert(o, "") } // only the reads matter
		if result != "" {
			op.unchanged = "All associations exist already"
			op.result = func(w *dataparser.Writer) { w.String(result, "") }
		}
		return op
	}
	remove := func(path, summary, result string, query []string, find func(*call) ([]string, error)) operation {
		return operation{
			method: http.MethodDelete, path: "/slurmdb/" + path, summary: summary, query: query, unchanged: "Nothing matches",
			result: func(w *dataparser.Writer) { w.Strings(result, nil) }, handle: deleteRecords(find, result),
		}
	}
	return []operation{
		post("accounts", "Create or update accounts", message.Accounts, ""),
		post("accounts_association", "Add accounts with their associations", message.AddAccounts, "added_accounts"),
		post("users", "Create, update or rename users", message.Users, ""),
		post("users_association", "Add users to accounts", message.AddUsers, "added_users"),
		post("associations", "Create or update associations", message.Associations, ""),
		post("qos", "Create or update QOS", message.QOS, ""),
		remove("account/{account_name}", "Delete an account and its sub-accounts", "removed_accounts", nil, deleteNamed("account", "account_name")),
		remove("user/{name}", "Delete a user", "removed_users", nil, deleteNamed("user", "name")),
		remove("qos/{qos}", "Delete a QOS", "removed_qos", nil, deleteNamed("qos", "qos")),
		remove("association", "Delete the only association that matches", "removed_associations", associationParameters, deleteAssociations(true)),
		remove("associations", "Delete the associations that match", "removed_associations", associationParameters, deleteAssociations(false)),
	}
}

// changeAccounting makes the RPC and adds its warnings to the response.
func (c *call) changeAccounting(change *api.AccountingChange) (*api.AccountingChangeReply, error) {
	var reply api.AccountingChangeReply
	err := invoke(c, api.MethodAccountingChange, change, &reply)
	if e, ok := errors.AsType[*api.Error](err); ok { // the texts are laid out for sacctmgr
		text := strings.ReplaceAll(cmp.Or(e.Text, e.Output), "sacctmgr: error: ", "")
		return nil, errorf(errorCode(e), "", "%s", strings.Join(strings.Fields(text), " "))
	}
	for line := range strings.Lines(reply.Warning) {
		c.warnf("", "%s", strings.TrimSpace(line))
	}
	return &reply, err
}

// postRecords returns a handler that converts the body and applies it. If result is not "", it is the key
// for the text that lists the new associations.
func postRecords(convert accountingConverter, result string) func(*call) error {
	return func(c *call) error {
		change, err := convertBody(c, func(body *message.Object) (*api.AccountingChange, error) { return convert(body, c.meta.Cluster) })
		if err != nil {
			return err
		}
		reply := &api.AccountingChangeReply{}
		if len(change.Edits) == 0 {
			c.warnf("", "The list is empty")
		} else if reply, err = c.changeAccounting(change); err != nil {
			return err
		}
		if result != "" && reply.UpToDate && reply.Text == "" { // all associations exist
			return c.replyNotModified()
		}
		c.reply(func(w *dataparser.Writer) {
			if result != "" {
				w.String(result, reply.Text)
			}
		})
		return nil
	}
}

func deleteRecords(remove func(*call) ([]string, error), result string) func(*call) error {
	return func(c *call) error {
		removed, err := remove(c)
		if err != nil {
			return err
		}
		if len(removed) == 0 {
			return c.replyNotModified()
		}
		c.reply(func(w *dataparser.Writer) { w.Strings(result, removed) })
		return nil
	}
}

// deleteNamed returns a function that deletes the record in a path parameter.
func deleteNamed(entity, parameter string) func(*call) ([]string, error) {
	return func(c *call) ([]string, error) {
		name := c.request.PathValue(parameter)
		if strings.Contains(name, ",") || strings.Trim(name, `"' `) != name { // the RPC would take it for other names
			return nil, errorf(api.CodeInvalidQuery, parameter, "%q is not the name of one %s", name, entity)
		}
		reply, err := c.changeAccounting(&api.AccountingChange{Verb: "delete", Entity: entity, Names: []string{name}, Commit: true})
		if err != nil || reply.NothingChanged {
			return nil, err
		}
		return []string{name}, nil
	}
}

// checkDeleteFilter refuses a filter that would select more associations than the client can have meant.
func (c *call) checkDeleteFilter() error {
	p := queryParser{values: c.query}
	narrowing := []string{"account", "default_qos", "id", "parent_account", "partition", "qos", "user"} // empty, they match everything
	for _, name := range slices.Sorted(maps.Keys(c.query)) {
		switch {
		case !slices.Contains(associationParameters, name):
			p.reject(name, "it is unknown")
		case slices.Contains(narrowing, name) && len(p.list(name)) == 0:
			p.reject(name, "it is empty")
		}
	}
	if len(slices.Concat(p.list("account"), p.list("user"), p.list("id"), p.list("parent_account"), p.list("partition"))) == 0 {
		p.reject("account", "give account, user, partition, parent_account or id to select the associations")
	}
	return p.err
}

func deleteAssociations(onlyOne bool) func(*call) ([]string, error) {
	return func(c *call) ([]string, error) {
		if err := c.checkDeleteFilter(); err != nil {
			return nil, err
		}
		list, err := c.findAssociations()
		if err != nil {
			return nil, err
		}
		change := &api.AccountingChange{Verb: "delete", Entity: "association", Commit: true}
		for i := range list.Associations {
			if a := &list.Associations[i]; !a.Deleted {
				change.Edits = append(change.Edits, api.AccountingEdit{Account: a.Account, User: a.User, Partition: a.Partition})
			}
		}
		switch n := len(change.Edits); {
		case n == 0:
			return nil, nil
		case n > 1 && onlyOne:
			return nil, errorf(api.CodeAmbiguousQuery, "", "%d associations match; add parameters such as account and user", n)
		}
		reply, err := c.changeAccounting(change)
		if err != nil {
			return nil, err
		}
		return strings.FieldsFunc(reply.Text, func(r rune) bool { return r == '\n' }), nil
	}
}
