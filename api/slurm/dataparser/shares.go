package dataparser

import (
	"strings"

	"muster/api"
	"muster/api/slurm"
)

// Shares writes fair shares as sshare --json does, from the table that sshare prints.
func Shares(w *Writer, t *api.Table) {
	w.Map("shares", func() {
		w.List("shares", func() {
			for r := range records(t) {
				w.Map("", func() { shareRecord(w, r) })
			}
		})
		w.Int("total_shares", 0)
	})
}

func shareRecord(w *Writer, r record) {
	name := r["account"]
	parent := r["parentname"]
	kind := "ASSOCIATION"
	if r["user"] != "" {
		name = r["user"]
		parent = r["account"]
		kind = "USER"
	}
	w.Int("id", slurm.AssociationNumber(r["account"], r["user"], r["partition"]))
	w.Text("cluster", r["cluster"])
	w.Text("name", name)
	w.Text("parent", parent)
	w.Text("partition", r["partition"])
	ratio(r["normshares"])(w, "shares_normalized")
	raw := r["rawshares"]
	w.Number("shares", raw != "" && raw != "parent", raw == "parent", whole(raw))
	w.Map("tres", func() {
		each := func(key, amounts string, value func(n string)) {
			w.List(key, func() {
				for _, item := range texts(amounts) {
					name, n, _ := strings.Cut(item, "=")
					w.Map("", func() {
						w.Text("name", name)
						value(n)
					})
				}
			})
		}
		limits := "," + r["grptresmins"]
		each("run_seconds", r["tresrunseconds"], func(n string) { count(n)(w, "value") })
		w.List("group_minutes", func() {
			for _, item := range texts(r["tresseconds"]) {
				name, _, _ := strings.Cut(item, "=")
				_, limit, _ := strings.Cut(limits, ","+name+"=")
				limit, _, _ = strings.Cut(limit, ",")
				w.Map("", func() {
					w.Text("name", name)
					count(limit)(w, "value")
				})
			}
		})
		each("usage", r["tresseconds"], func(n string) { w.Decimal("value", n+".0") })
	})
	ratio(r["effectvusage"])(w, "effective_usage")
	ratio(r["normusage"])(w, "usage_normalized")
	w.Int("usage", whole(r["rawusage"]))
	w.Map("fairshare", func() {
		ratio(r["fairshare"])(w, "factor")
		ratio(r["levelfs"])(w, "level")
	})
	w.Texts("type", []string{kind})
}
