package dataparser

import (
	"cmp"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
)

// AccountingTables holds the data for sacctmgr show --json: the same tables that the text output
// is printed from. Tables that were not requested are nil.
type AccountingTables struct {
	Accounts, Users, Assocs, Clusters, QOS, TRES, WCKeys *api.Table
}

// Write writes the list of one entity kind: account, user, association, cluster, qos, tre or
// wckey. It returns false for any other kind.
func (b *AccountingTables) Write(w *Writer, kind string) bool {
	list := func(name string, t *api.Table, row func(w *Writer, r record)) bool {
		w.List(name, func() {
			for r := range records(t) {
				w.Map("", func() { row(w, r) })
			}
		})
		return true
	}
	switch kind {
	case "account":
		associations := groupRecords(b.Assocs, "account")
		return list("accounts", b.Accounts, func(w *Writer, r record) { b.writeAccount(w, r, associations[r["account"]]) })
	case "user":
		associations := groupRecords(b.Assocs, "user")
		wckeys := groupRecords(b.WCKeys, "user")
		return list("users", b.Users, func(w *Writer, r record) { b.writeUser(w, r, associations[r["user"]], wckeys[r["user"]]) })
	case "association":
		return list("associations", b.Assocs, b.writeAssociation)
	case "cluster":
		return list("clusters", b.Clusters, b.writeCluster)
	case "qos":
		return list("qos", b.QOS, b.writeQOS)
	case "tre":
		b.WriteTRES(w, "TRES")
		return true
	case "wckey":
		return list("wckeys", b.WCKeys, writeWCKey)
	}
	return false
}

// WriteTRES writes the list of TRES under a key.
func (b *AccountingTables) WriteTRES(w *Writer, key string) {
	w.List(key, func() {
		for r := range records(b.TRES) {
			w.Map("", func() { writeTRES(w, r["type"], r["name"], r["id"], "0") })
		}
	})
}

// record is one table row, keyed by column name.
type record map[string]string

func records(t *api.Table) func(yield func(record) bool) {
	return func(yield func(record) bool) {
		for i := range t.Rows {
			r := record{}
			for n, field := range t.Fields {
				r[field] = t.Rows[i].Values[n]
			}
			if !yield(r) {
				return
			}
		}
	}
}

func splitList(list string) []string {
	if list == "" {
		return nil
	}
	return strings.Split(list, ",")
}

func (b *AccountingTables) writeAccount(w *Writer, r record, associations []record) {
	b.writeAssociationRefs(w, associations)
	writeCoordinators(w, r["coord"])
	w.String("description", r["descr"])
	w.String("name", r["account"])
	w.String("organization", r["org"])
	w.Strings("flags", splitList(r["flags"]))
}

func (b *AccountingTables) writeUser(w *Writer, r record, associations, wckeys []record) {
	w.Strings("administrator_level", []string{r["adminlevel"]})
	b.writeAssociationRefs(w, associations)
	writeCoordinators(w, r["coord"])
	w.Map("default", func() {
		w.Int("qos", 0)
		w.String("account", r["defaccount"])
		w.String("wckey", r["defwckey"])
	})
	w.Strings("flags", []string{"NONE"})
	w.String("name", r["user"])
	w.String("old_name", "")
	w.List("wckeys", func() {
		for _, key := range wckeys {
			w.Map("", func() { writeWCKey(w, key) })
		}
	})
}

func writeCoordinators(w *Writer, list string) {
	w.List("coordinators", func() {
		for _, name := range splitList(list) {
			w.Map("", func() {
				w.String("name", name)
				w.Bool("direct", true)
			})
		}
	})
}

// writeAssociationRefs writes the list of associations of an account or user.
func (b *AccountingTables) writeAssociationRefs(w *Writer, associations []record) {
	w.List("associations", func() {
		for _, r := range associations {
			w.Map("", func() { b.writeAssociationRef(w, r) })
		}
	})
}

// groupRecords groups the rows of t, which may be nil, by their value in a column.
func groupRecords(t *api.Table, column string) map[string][]record {
	groups := map[string][]record{}
	if t == nil {
		return groups
	}
	for r := range records(t) {
		groups[r[column]] = append(groups[r[column]], r)
	}
	return groups
}

func writeWCKey(w *Writer, r record) {
	w.List("accounting", func() {})
	w.String("cluster", r["cluster"])
	w.Int("id", slurm.RecordID("wckey", r["wckey"], r["user"]))
	w.String("name", r["wckey"])
	w.String("user", r["user"])
	w.List("flags", func() {})
}

// writeAssociationRef writes the keys that identify an association.
func (b *AccountingTables) writeAssociationRef(w *Writer, r record) {
	w.String("account", r["account"])
	w.String("cluster", r["cluster"])
	w.String("partition", r["partition"])
	w.String("user", r["user"])
	w.Int("id", slurm.AssociationID(r["account"], r["user"], r["partition"]))
}

func (b *AccountingTables) writeCluster(w *Writer, r record) {
	w.Map("controller", func() {
		w.String("host", r["controlhost"])
		w.Int("port", parseIntOrZero(r["controlport"]))
	})
	w.Strings("flags", nil)
	w.String("name", r["cluster"])
	w.String("nodes", r["nodes"])
	if w.Version == V44 {
		w.String("select_plugin", "")
	}
	w.Map("associations", func() {
		w.Map("root", func() { b.writeAssociationRef(w, record{"account": "root", "cluster": r["cluster"]}) })
	})
	w.Int("rpc_version", 0)
	b.tresValue(r["tres"])(w, "tres")
}

func writeTRES(w *Writer, kind, name, id, count string) {
	w.String("type", kind)
	w.String("name", name)
	w.Int("id", parseIntOrZero(id))
	w.Int("count", parseIntOrZero(count))
}

// parseIntOrZero parses an integer, returning 0 if s is not one.
func parseIntOrZero(s string) int64 {
	n, _ := strconv.ParseInt(s, 10, 64)
	return n
}

// parseSeconds converts a duration such as 1-02:03:04 to seconds.
func parseSeconds(s string) int64 {
	n, _ := slurm.ParseSeconds(s)
	return int64(n)
}

// The following functions turn table cells into leaf writers. An empty cell means no limit.

func countValue(s string) func(*Writer, string) {
	n, err := strconv.ParseInt(s, 10, 64)
	return func(w *Writer, key string) { w.Number(key, err == nil, err != nil, n) }
}

func floatValue(s string) func(*Writer, string) {
	return func(w *Writer, key string) {
		w.Map(key, func() {
			w.Bool("set", s != "" && s != "inf")
			w.Bool("infinite", s == "" || s == "inf")
			w.Decimal("number", strings.Replace(cmp.Or(s, "0.0"), "inf", "0.0", 1))
		})
	}
}

// durationValue writes a duration as a number of units, where unit is in seconds.
func durationValue(s string, unit int64) func(*Writer, string) {
	if s == "" {
		return countValue("")
	}
	return func(w *Writer, key string) { w.SetNumber(key, parseSeconds(s)/unit) }
}

func stringValue(s string) func(*Writer, string) {
	return func(w *Writer, key string) { w.String(key, s) }
}

func listValue(all []string) func(*Writer, string) {
	return func(w *Writer, key string) { w.Strings(key, all) }
}

// tresValue writes a TRES list such as cpu=4,gres/gpu=1, adding each TRES's ID.
func (b *AccountingTables) tresValue(s string) func(*Writer, string) {
	return func(w *Writer, key string) {
		w.List(key, func() {
			for _, item := range splitList(s) {
				full, n, _ := strings.Cut(item, "=")
				kind, name, _ := strings.Cut(full, "/")
				if megabytes, err := slurm.ParseSize(n, slurm.Mega); kind == "mem" && err == nil {
					n = decimal(megabytes)
				}
				id := ""
				for r := range records(b.TRES) {
					if r["type"] == kind && r["name"] == name {
						id = r["id"]
					}
				}
				w.Map("", func() { writeTRES(w, kind, name, id, n) })
			}
		})
	}
}
