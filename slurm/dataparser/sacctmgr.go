package dataparser

import (
	"cmp"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/slurm"
)

// WriteRecords writes one part of l in the format of sacctmgr show --json: accounts, users,
// associations, clusters, QOS, TRES or WCKeys. Accounts and users embed the associations and WCKeys
// that l has. The IDs of TRES come from l.TRES.
func WriteRecords(w *Writer, l *api.AccountingList, kind api.ListKinds) {
	b := accountingWriter{l}
	switch kind {
	case api.ListAccounts:
		associations := groupBy(l.Associations, func(a *api.AssociationRecord) string { return a.Account })
		writeRecords(w, "accounts", l.Accounts, func(w *Writer, a *api.AccountRecord) { b.writeAccount(w, a, associations[a.Name]) })
	case api.ListUsers:
		associations := groupBy(l.Associations, func(a *api.AssociationRecord) string { return a.User })
		wckeys := groupBy(l.WCKeys, func(k *api.WCKeyRecord) string { return k.User })
		writeRecords(w, "users", l.Users, func(w *Writer, u *api.UserRecord) { b.writeUser(w, u, associations[u.Name], wckeys[u.Name]) })
	case api.ListAssociations:
		writeRecords(w, "associations", l.Associations, b.writeAssociation)
	case api.ListClusters:
		writeRecords(w, "clusters", l.Clusters, b.writeCluster)
	case api.ListQOS:
		writeRecords(w, "qos", l.QOS, b.writeQOS)
	case api.ListTRES:
		WriteTRES(w, "TRES", l.TRES, l.TRES)
	case api.ListWCKeys:
		writeRecords(w, "wckeys", l.WCKeys, b.writeWCKey)
	}
}

// WriteTRES writes the named TRES under a key. tracked lists all TRES of the cluster.
func WriteTRES(w *Writer, key string, names, tracked []string) {
	b := accountingWriter{&api.AccountingList{TRES: tracked}}
	writeRecords(w, key, names, func(w *Writer, name *string) { b.writeTRES(w, &accounting.TRESCount{Name: *name}) })
}

// accountingWriter writes records that refer to the cluster and the TRES of their list.
type accountingWriter struct{ list *api.AccountingList }

// writeRecords writes a list with one object for each record.
func writeRecords[R any](w *Writer, key string, records []R, write func(*Writer, *R)) {
	w.List(key, func() {
		for i := range records {
			w.Map("", func() { write(w, &records[i]) })
		}
	})
}

func groupBy[R any](records []R, key func(*R) string) map[string][]R {
	groups := map[string][]R{}
	for i := range records {
		k := key(&records[i])
		groups[k] = append(groups[k], records[i])
	}
	return groups
}

func (b accountingWriter) writeAccount(w *Writer, a *api.AccountRecord, associations []api.AssociationRecord) {
	writeRecords(w, "associations", associations, b.writeAssociationRef)
	writeRecords(w, "coordinators", a.Coordinators, writeCoordinator)
	w.String("description", a.Description)
	w.String("name", a.Name)
	w.String("organization", a.Organization)
	var flags []string
	if a.Deleted {
		flags = append(flags, "DELETED")
	}
	if a.UsersAreCoords {
		flags = append(flags, "UsersAreCoords")
	}
	w.Strings("flags", flags)
}

func (b accountingWriter) writeUser(w *Writer, u *api.UserRecord, associations []api.AssociationRecord, wckeys []api.WCKeyRecord) {
	w.Strings("administrator_level", []string{u.Admin.String()})
	writeRecords(w, "associations", associations, b.writeAssociationRef)
	writeRecords(w, "coordinators", u.Coordinates, writeCoordinator)
	w.Map("default", func() {
		if w.Version >= V44 {
			w.Int("qos", 0)
		}
		w.String("account", u.DefaultAccount)
		w.String("wckey", u.DefaultWCKey)
	})
	flag := "NONE"
	if u.Deleted {
		flag = "DELETED"
	}
	w.Strings("flags", []string{flag})
	w.String("name", u.Name)
	w.String("old_name", "")
	writeRecords(w, "wckeys", wckeys, b.writeWCKey)
}

func writeCoordinator(w *Writer, name *string) {
	w.String("name", *name)
	w.Bool("direct", true)
}

func (b accountingWriter) writeWCKey(w *Writer, k *api.WCKeyRecord) {
	w.List("accounting", func() {})
	w.String("cluster", b.list.Cluster)
	w.Int("id", slurm.RecordID("wckey", k.Name, k.User))
	w.String("name", k.Name)
	w.String("user", k.User)
	w.List("flags", func() {})
}

// writeAssociationRef writes the keys that identify an association.
func (b accountingWriter) writeAssociationRef(w *Writer, a *api.AssociationRecord) {
	w.String("account", a.Account)
	w.String("cluster", b.list.Cluster)
	w.String("partition", a.Partition)
	w.String("user", a.User)
	w.Int("id", slurm.AssociationID(a.Account, a.User, a.Partition))
}

func (b accountingWriter) writeCluster(w *Writer, c *api.ClusterRecord) {
	w.Map("controller", func() {
		w.String("host", c.Host)
		w.Int("port", int64(c.Port))
	})
	w.Strings("flags", nil)
	w.String("name", b.list.Cluster)
	w.String("nodes", c.Nodes)
	if w.Version <= V44 {
		w.String("select_plugin", "")
	}
	w.Map("associations", func() {
		root := &api.AssociationRecord{Association: accounting.Association{Account: accounting.RootAccount}}
		w.Map("root", func() { b.writeAssociationRef(w, root) })
	})
	w.Int("rpc_version", 0)
	writeRecords(w, "tres", c.TRES, b.writeTRES)
}

func (b accountingWriter) writeTRES(w *Writer, c *accounting.TRESCount) {
	kind, name, _ := strings.Cut(c.Name, "/")
	w.String("type", kind)
	w.String("name", name)
	w.Int("id", slurm.TRESID(b.list.TRES, c.Name))
	w.Int("count", int64(c.Count))
}

// The following functions return leaf writers.

// boundValue writes a limit, which is infinite if it is unset.
func boundValue(b accounting.Bound) func(*Writer, string) {
	return func(w *Writer, key string) {
		if n, ok := b.Get(); ok {
			w.SetNumber(key, int64(n))
		} else {
			w.Number(key, false, true, 0)
		}
	}
}

// decimalValue writes a number with the given digits, or infinity if there are none.
func decimalValue(digits string) func(*Writer, string) {
	return func(w *Writer, key string) {
		w.Map(key, func() {
			w.Bool("set", digits != "")
			w.Bool("infinite", digits == "")
			w.Decimal("number", cmp.Or(digits, "0.0"))
		})
	}
}

func intValue(n int64) func(*Writer, string) {
	return func(w *Writer, key string) { w.Int(key, n) }
}

func stringValue(s string) func(*Writer, string) {
	return func(w *Writer, key string) { w.String(key, s) }
}

func listValue(all []string) func(*Writer, string) {
	return func(w *Writer, key string) { w.Strings(key, all) }
}

func (b accountingWriter) tresValue(l accounting.TRESList) func(*Writer, string) {
	return func(w *Writer, key string) { writeRecords(w, key, slurm.SortTRESLimits(l), b.writeTRES) }
}
