package dataparser

import (
	"cmp"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
)

// Book is what sacctmgr show --json is made from: the tables of the same names that
// sacctmgr show prints. Those that are not asked for are nil.
type Book struct {
	Accounts, Users, Assocs, Clusters, QOS, TRES, WCKeys *api.Table
}

// Write writes the listing of one kind: account, user, association, cluster, qos, tre or
// wckey; false if it has no such form.
func (b *Book) Write(w *Writer, kind string) bool {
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
		return list("accounts", b.Accounts, b.account)
	case "user":
		return list("users", b.Users, b.user)
	case "association":
		return list("associations", b.Assocs, b.association)
	case "cluster":
		return list("clusters", b.Clusters, b.cluster)
	case "qos":
		return list("qos", b.QOS, b.qos)
	case "tre":
		return list("TRES", b.TRES, func(w *Writer, r record) { writeTRES(w, r["type"], r["name"], r["id"], "0") })
	case "wckey":
		return list("wckeys", b.WCKeys, func(w *Writer, r record) {
			w.List("accounting", func() {})
			w.Text("cluster", r["cluster"])
			w.Int("id", slurm.RecordNumber("wckey", r["wckey"], r["user"]))
			w.Text("name", r["wckey"])
			w.Text("user", r["user"])
			w.List("flags", func() {})
		})
	}
	return false
}

// record is a row of a table by its fields.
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

func texts(list string) []string {
	if list == "" {
		return nil
	}
	return strings.Split(list, ",")
}

func (b *Book) account(w *Writer, r record) {
	b.associations(w, "account", r["account"])
	coordinators(w, r["coord"])
	w.Text("description", r["descr"])
	w.Text("name", r["account"])
	w.Text("organization", r["org"])
	w.List("flags", func() {})
}

func (b *Book) user(w *Writer, r record) {
	w.Texts("administrator_level", []string{r["adminlevel"]})
	b.associations(w, "user", r["user"])
	coordinators(w, r["coord"])
	w.Map("default", func() {
		w.Int("qos", 0)
		w.Text("account", r["defaccount"])
		w.Text("wckey", r["defwckey"])
	})
	w.Texts("flags", []string{"NONE"})
	w.Text("name", r["user"])
	w.Text("old_name", "")
	w.List("wckeys", func() {})
}

func coordinators(w *Writer, list string) {
	w.List("coordinators", func() {
		for _, name := range texts(list) {
			w.Map("", func() {
				w.Text("name", name)
				w.Bool("direct", true)
			})
		}
	})
}

// associations lists those whose user or account is the one given, if they were asked for.
func (b *Book) associations(w *Writer, field, name string) {
	w.List("associations", func() {
		if b.Assocs == nil {
			return
		}
		for r := range records(b.Assocs) {
			if r[field] == name {
				w.Map("", func() { b.brief(w, r) })
			}
		}
	})
}

// brief names an association.
func (b *Book) brief(w *Writer, r record) {
	w.Text("account", r["account"])
	w.Text("cluster", r["cluster"])
	w.Text("partition", r["partition"])
	w.Text("user", r["user"])
	w.Int("id", slurm.AssociationNumber(r["account"], r["user"], r["partition"]))
}

func (b *Book) cluster(w *Writer, r record) {
	w.Map("controller", func() {
		w.Text("host", r["controlhost"])
		w.Int("port", whole(r["controlport"]))
	})
	w.Texts("flags", nil)
	w.Text("name", r["cluster"])
	w.Text("nodes", r["nodes"])
	w.Map("associations", func() {
		w.Map("root", func() { b.brief(w, record{"account": "root", "cluster": r["cluster"]}) })
	})
	w.Int("rpc_version", 0)
	b.amounts(r["tres"])(w, "tres")
}

func writeTRES(w *Writer, kind, name, id, count string) {
	w.Text("type", kind)
	w.Text("name", name)
	w.Int("id", whole(id))
	w.Int("count", whole(count))
}

// whole reads a whole number; 0 if there is none.
func whole(s string) int64 {
	n, _ := strconv.ParseInt(s, 10, 64)
	return n
}

// seconds reads a time as 1-02:03:04.
func seconds(s string) int64 {
	n, _ := slurm.ParseSeconds(s)
	return int64(n)
}

// The following make values of texts as tables have them; an empty one is no limit.

func count(s string) func(*Writer, string) {
	n, err := strconv.ParseInt(s, 10, 64)
	return func(w *Writer, key string) { w.Number(key, err == nil, err != nil, n) }
}

func ratio(s string) func(*Writer, string) {
	return func(w *Writer, key string) {
		w.Map(key, func() {
			w.Bool("set", s != "" && s != "inf")
			w.Bool("infinite", s == "" || s == "inf")
			w.Decimal("number", strings.Replace(cmp.Or(s, "0.0"), "inf", "0.0", 1))
		})
	}
}

// lasting is a time in seconds or minutes.
func lasting(s string, unit int64) func(*Writer, string) {
	if s == "" {
		return count("")
	}
	return func(w *Writer, key string) { w.Set(key, seconds(s)/unit) }
}

func text(s string) func(*Writer, string) { return func(w *Writer, key string) { w.Text(key, s) } }

func list(all []string) func(*Writer, string) {
	return func(w *Writer, key string) { w.Texts(key, all) }
}

// amounts are resources with their numbers: cpu=4,gres/gpu=1.
func (b *Book) amounts(s string) func(*Writer, string) {
	return func(w *Writer, key string) {
		w.List(key, func() {
			for _, item := range texts(s) {
				full, n, _ := strings.Cut(item, "=")
				kind, name, _ := strings.Cut(full, "/")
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
