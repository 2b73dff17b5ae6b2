package migration

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/slurm"
	"muster/slurm/dumpfile"
)

// dumpWriter converts the tables of an archive to a file for sacctmgr load with api.LoadReplace.
type dumpWriter struct {
	*archive
	text        strings.Builder
	omitted     []string
	accounts    map[string]Row
	users       map[string]Row      // those not written yet
	children    map[string][]Row    // associations by the account above them
	memberOf    map[string][]string // accounts by user
	coordinates map[string][]string // accounts by user
	wckeys      map[string][]string // by user
}

// dump returns the archive's accounts, users, QOS and resources with the associations of the named
// table, and what it had to change.
func (a *archive) dump(table string) (text string, omitted []string) {
	w := &dumpWriter{
		archive: a, accounts: indexBy(a.tables["accounts"], "account"), users: indexBy(a.tables["users"], "user"),
		children: map[string][]Row{}, memberOf: map[string][]string{}, coordinates: map[string][]string{}, wckeys: map[string][]string{},
	}
	for _, r := range a.tables["wckeys"] {
		if r["wckey"] != "" && r["wckey"][0] != '*' { // Slurm adds those itself, for jobs that name no key
			w.wckeys[r["user"]] = append(w.wckeys[r["user"]], r["wckey"])
		}
	}
	var root Row
	for _, r := range a.tables[table] {
		if limit := r["maxtresrunmins"]; limit != "" {
			w.omitted = append(w.omitted, fmt.Sprintf("%s: MaxTRESRunMins=%s, which Slurm does not enforce either; use GrpTRESRunMins", associationKey(r), limit))
		}
		switch {
		case r["user"] != "":
			w.children[r["account"]] = append(w.children[r["account"]], r)
			w.memberOf[r["user"]] = append(w.memberOf[r["user"]], r["account"])
		case r["account"] == accounting.RootAccount:
			root = r
		default:
			w.children[r["parentname"]] = append(w.children[r["parentname"]], r)
		}
	}
	w.findCoordinators(accounting.RootAccount, nil)
	w.writeQOS()
	w.writeResources()
	w.writeAccount("Cluster", root)
	w.writeChildren(accounting.RootAccount)
	for _, r := range a.tables["users"] {
		if w.users[r["user"]] != nil {
			w.writeUser(Row{"user": r["user"], "association": "none"})
		}
	}
	for _, r := range a.tables["accounts"] {
		if w.accounts[r["account"]] != nil {
			w.omitted = append(w.omitted, fmt.Sprintf("account %q, which has no association in this cluster", r["account"]))
		}
	}
	return w.text.String(), w.omitted
}

func indexBy(rows []Row, column string) map[string]Row {
	index := make(map[string]Row, len(rows))
	for _, r := range rows {
		index[r[column]] = r
	}
	return index
}

// findCoordinators finds who was made coordinator of account or a sub-account. Slurm also lists those
// who inherit the role, or have it from UsersAreCoords.
func (w *dumpWriter) findCoordinators(account string, inherited []string) {
	r := w.accounts[account]
	for user := range strings.SplitSeq(r["coordinators"], ",") {
		byFlag := usersAreCoords(r) && slices.Contains(w.memberOf[user], account)
		if w.users[user] != nil && !byFlag && !slices.Contains(inherited, user) {
			w.coordinates[user] = append(w.coordinates[user], account)
		}
	}
	inherited = slices.Concat(inherited, strings.Split(r["coordinators"], ","))
	for _, child := range w.children[account] {
		if child["user"] == "" {
			w.findCoordinators(child["account"], inherited)
		}
	}
}

func usersAreCoords(account Row) bool {
	return slices.Contains(strings.Split(account["flags"], ","), "UsersAreCoords")
}

// write writes line with the given columns of r as further options.
func (w *dumpWriter) write(line *dumpfile.Line, r Row, columns string) {
	for _, c := range parseColumns(columns) {
		line.Add(c.name, r[strings.ToLower(c.name)])
	}
	w.text.WriteString(line.String() + "\n")
}

func (w *dumpWriter) writeQOS() {
	for _, r := range w.tables["qos"] {
		if seconds, err := slurm.ParseSeconds(r["gracetime"]); err == nil && strings.Contains(r["gracetime"], ":") {
			r["gracetime"] = fmt.Sprint(seconds)
		}
		for _, name := range []string{"usagefactor", "limitfactor"} {
			exact, err := strconv.ParseFloat(r[name], 64)
			if rounded := fmt.Sprintf("%.3f", exact); err == nil && rounded+"000" != r[name] && rounded != r[name] {
				w.omitted = append(w.omitted, fmt.Sprintf("QOS %s: %s %s is rounded to %s", r["name"], name, r[name], rounded))
				r[name] = rounded
			}
		}
		w.write(&dumpfile.Line{Kind: "QOS", Name: r["name"]}, r, qosOptions)
	}
}

// writeResources writes each resource once. Slurm has a row for each cluster that has a part of it.
func (w *dumpWriter) writeResources() {
	done := map[[2]string]bool{}
	for _, ours := range []bool{true, false} {
		for _, r := range w.tables["resources"] {
			key := [2]string{r["name"], r["server"]}
			if done[key] || ours != (r["cluster"] == w.Cluster) {
				continue
			}
			done[key] = true
			line := &dumpfile.Line{Kind: "Resource", Name: r["name"]}
			if ours {
				line.Add("Allowed", r["allowed"])
			}
			w.write(line, r, "Server ServerType Description Count LastConsumed Flags")
		}
	}
}

func (w *dumpWriter) writeChildren(account string) {
	w.write(&dumpfile.Line{Kind: "Parent", Name: account}, nil, "")
	for _, r := range w.children[account] {
		if r["user"] == "" {
			w.writeAccount("Account", r)
		} else {
			w.writeUser(r)
		}
	}
	for _, r := range w.children[account] {
		if r["user"] == "" {
			w.writeChildren(r["account"])
		}
	}
}

func (w *dumpWriter) writeAccount(kind string, association Row) {
	line := &dumpfile.Line{Kind: kind, Name: association["account"]}
	account := w.accounts[line.Name]
	delete(w.accounts, line.Name)
	line.Add("Description", account["description"])
	line.Add("Organization", account["organization"])
	if usersAreCoords(account) {
		line.Add("Flags", "UsersAreCoords")
	}
	w.write(line, association, associationOptions+" Comment")
}

// writeUser writes an association, and with the first one the settings of its user.
func (w *dumpWriter) writeUser(association Row) {
	name := association["user"]
	line := &dumpfile.Line{Kind: "User", Name: name}
	if user := w.users[name]; user != nil {
		delete(w.users, name)
		if accounts := w.memberOf[name]; slices.Contains(accounts, user["defaultaccount"]) {
			line.Add("DefaultAccount", user["defaultaccount"])
		} else if len(accounts) > 0 {
			w.omitted = append(w.omitted, fmt.Sprintf("user %q has no default account in this cluster, and gets %q", name, association["account"]))
		}
		line.Add("AdminLevel", cmp.Or(strings.TrimPrefix(user["adminlevel"], "Not Set"), "None"))
		line.Add("DefaultWCKey", user["defaultwckey"])
		for _, key := range w.wckeys[name] {
			line.Add("WCKey", key)
		}
		for _, account := range w.coordinates[name] {
			line.Add("Coordinator", account)
		}
	}
	w.write(line, association, "Association Partition Comment "+associationOptions)
}
