package migrate

import (
	"errors"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"muster/slurm/slurmconf"
)

// importSlurmdbdConf converts slurmdbd.conf(5). Its PrivateData is merged with that of slurm.conf.
// Parameters without a rule are not quoted, because the file contains the database password.
func (m *migration) importSlurmdbdConf() error {
	const name = "slurmdbd.conf"
	params, err := m.readParams(name)
	usesDBD := pluginName(m.slurm.Get("AccountingStorageType").Value) == "slurmdbd"
	switch {
	case errors.Is(err, fs.ErrPermission):
		m.noteAccess(m.wholeFile(name), "permission denied, so its PrivateData and purge settings are missing; run the import as root")
	case err != nil:
		return err
	case len(params) > 0:
		m.noteUnneeded(m.wholeFile(name), "the settings of the daemon and its database: accounting is built into the controllers")
	case usesDBD:
		m.noteLost(m.wholeFile(name), "not found; if it has PrivateData or purge settings, copy it here from the database host and repeat the import")
	}
	m.importPrivateData(m.slurm.Get("PrivateData"), params.Get("PrivateData"))
	m.importRetention(params, "keep_jobs", "Job")
	m.importRetention(params, "keep_steps", "Step")
	m.importRetention(params, "keep_events", "Event", "Resv", "TXN")
	m.importRetention(params, "keep_usage", "Usage")
	rules := []rule{
		{"DisableCoordDBD", notEnforced("coordinators can change their accounts with sacctmgr; remove the coordinators to prevent that")},
		{"MaxQueryTimeRange", changed("queries can cover any period")},
		{"DefaultQOS", changed("set it with sacctmgr modify cluster, unless the accounts that you import have it")},
		{"AllowNoDefAcct", changed("users need a default account")},
		{"PurgeJobScriptAfter PurgeJobEnvAfter PurgeSuspendAfter", changed("these records have no retention period of their own")},
	}
	for _, p := range params {
		if convert := findRule(rules, p.Name); convert != nil {
			convert(m, p)
		}
	}
	return nil
}

// importPrivateData writes the union of both PrivateData parameters, because Muster has a single
// setting for the queue and for accounting.
func (m *migration) importPrivateData(controller, dbd slurmconf.Param) {
	var private, onlyInDBD []string
	for _, category := range []string{"accounts", "events", "jobs", "nodes", "partitions", "reservations", "usage", "users"} {
		switch {
		case hidesCategory(controller, category):
			private = append(private, category)
		case hidesCategory(dbd, category) && category != "nodes" && category != "partitions":
			private = append(private, category)
			onlyInDBD = append(onlyInDBD, category)
		}
	}
	if len(private) > 0 {
		m.section("policy").setList("private_data", private)
	}
	if slices.Contains(onlyInDBD, "jobs") || slices.Contains(onlyInDBD, "reservations") || slices.Contains(onlyInDBD, "usage") {
		m.noteLost(dbd, "imported as private_data, which hides these records from squeue, scontrol and sshare as well as from sacct and sreport")
	}
	if hidesCategory(controller, "jobs") && !hidesCategory(dbd, "jobs") {
		m.noteCarried(controller, "private_data also applies to sacct and sreport")
	}
	if hasItem(controller, "cloud") {
		m.noteUnneeded(controller.WithValue("cloud"), "cloud nodes are always listed")
	}
}

// hidesCategory reports whether a PrivateData value includes a category. Slurm searches the value for
// the singular of each category, and for "all".
func hidesCategory(p slurmconf.Param, category string) bool {
	value := strings.ToLower(p.Value)
	return strings.Contains(value, "all") || strings.Contains(value, strings.TrimSuffix(category, "s"))
}

// importRetention converts the purge times of the record kinds that share a key. Muster deletes records
// permanently, so the key is written only if slurmdbd deletes all these kinds without archiving them.
func (m *migration) importRetention(params slurmconf.Line, key string, kinds ...string) {
	var purges []slurmconf.Param
	var months int64
	isArchived := false
	for _, kind := range kinds {
		p := params.Get("Purge" + kind + "After")
		n, ok := parseMonths(p.Value)
		switch {
		case ok && n > 0:
			purges = append(purges, p)
			months = max(months, n)
			isArchived = isArchived || params.Get("Archive"+kind).Bool() || params.Get("Archive"+kind+"s").Bool()
		case !isNone(p.Value):
			m.noteLost(p, "not imported: invalid duration")
		}
	}
	for _, p := range purges {
		switch {
		case isArchived || params.Get("ArchiveScript").Value != "":
			m.noteLost(p, "the records are kept and compressed instead of being moved to an archive; "+key+" in [limits] would delete them permanently")
		case len(purges) < len(kinds):
			m.noteLost(p, "the records are kept, because "+key+" in [limits] would purge node events, reservations and the audit log together")
		default:
			m.section("limits").setInt(key, months)
			m.noteCarried(p, "imported as "+key+" = "+strconv.FormatInt(months, 10)+", in whole months; this also purges the history that you import")
		}
	}
}

// parseMonths parses a purge time such as 12, 12months, 90days or 2000hours into months, rounding
// up.
func parseMonths(s string) (int64, bool) {
	s = strings.ToLower(s)
	digits := strings.TrimRight(s, "abcdefghijklmnopqrstuvwxyz")
	n, err := strconv.ParseInt(digits, 10, 32)
	switch unit := s[len(digits):]; {
	case strings.HasPrefix(unit, "h"):
		n = (n + 719) / 720
	case strings.HasPrefix(unit, "d"):
		n = (n + 29) / 30
	case unit != "" && !strings.HasPrefix(unit, "m"):
		return 0, false
	}
	return n, err == nil
}
