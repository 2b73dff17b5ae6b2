package dataparser

import (
	"strings"

	"muster/api"
	"muster/api/slurm"
)

// WriteShares writes the fair share table t in the format of sshare --json.
func WriteShares(w *Writer, t *api.Table) {
	w.Map("shares", func() {
		w.List("shares", func() {
			for r := range records(t) {
				w.Map("", func() { writeShare(w, r) })
			}
		})
		w.Int("total_shares", 0)
	})
}

func writeShare(w *Writer, r record) {
	name := r["account"]
	parent := r["parentname"]
	kind := "ASSOCIATION"
	if r["user"] != "" {
		name = r["user"]
		parent = r["account"]
		kind = "USER"
	}
	w.Int("id", slurm.AssociationID(r["account"], r["user"], r["partition"]))
	w.String("cluster", r["cluster"])
	w.String("name", name)
	w.String("parent", parent)
	w.String("partition", r["partition"])
	floatValue(r["normshares"])(w, "shares_normalized")
	raw := r["rawshares"]
	w.Number("shares", raw != "" && raw != "parent", raw == "parent", parseIntOrZero(raw))
	w.Map("tres", func() {
		writeList := func(key, amounts string, value func(n string)) {
			w.List(key, func() {
				for _, item := range splitList(amounts) {
					name, n, _ := strings.Cut(item, "=")
					w.Map("", func() {
						w.String("name", name)
						value(n)
					})
				}
			})
		}
		limits := "," + r["grptresmins"]
		writeList("run_seconds", r["tresrunseconds"], func(n string) { countValue(n)(w, "value") })
		w.List("group_minutes", func() {
			for _, item := range splitList(r["tresseconds"]) {
				name, _, _ := strings.Cut(item, "=")
				_, limit, _ := strings.Cut(limits, ","+name+"=")
				limit, _, _ = strings.Cut(limit, ",")
				w.Map("", func() {
					w.String("name", name)
					countValue(limit)(w, "value")
				})
			}
		})
		writeList("usage", r["tresseconds"], func(n string) { w.Decimal("value", n+".0") })
	})
	floatValue(r["effectvusage"])(w, "effective_usage")
	floatValue(r["normusage"])(w, "usage_normalized")
	w.Int("usage", parseIntOrZero(r["rawusage"]))
	w.Map("fairshare", func() {
		floatValue(r["fairshare"])(w, "factor")
		floatValue(r["levelfs"])(w, "level")
	})
	w.Strings("type", []string{kind})
}
