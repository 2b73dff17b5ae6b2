package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/cmd/muster/cmdline"
	"muster/internal/atomicfile"
	"muster/internal/sharedpath"
)

// exporter copies a Slurm cluster into an archive.
type exporter struct {
	slurm    *slurmCommands
	archive  *Writer
	manifest Manifest
	settings Row // of scontrol show config
	tables   map[string][]Row
	scratch  *os.File // holds the output of one sacct
	records  int      // of jobs
}

// export writes the archive, which gets its name only when it is complete.
func export(ctx context.Context, slurm *slurmCommands, path string, out, progress io.Writer) error {
	scratch, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".scratch") // mode 0600
	if err != nil {
		return err
	}
	defer scratch.Close()
	if err := os.Remove(scratch.Name()); err != nil {
		return err
	}
	e := &exporter{slurm: slurm, scratch: scratch, tables: map[string][]Row{}}
	write := func(w io.Writer) error {
		meter := cmdline.NewMeter(progress, "exporting", 0)
		defer meter.Clear()
		e.archive = NewWriter(io.MultiWriter(w, meter))
		for _, part := range []func(context.Context) error{e.readSettings, e.exportConfig, e.exportReservations, e.exportAccounting} {
			if err := part(ctx); err != nil || ctx.Err() != nil {
				return cmp.Or(context.Cause(ctx), err)
			}
		}
		return e.archive.Close(e.manifest)
	}
	err = sharedpath.InParent(path, func(path string) error { return atomicfile.Stream(path, 0o600, write) })
	if err != nil {
		return fmt.Errorf("%w; no archive was written, and %s is unchanged", err, path)
	}
	fmt.Fprintf(out, "Exported cluster %s to %s: %d associations, %d QOS, %d resources, %d reservations, %d job records, %d node events.\n",
		e.manifest.Cluster, path, len(e.tables["associations"]), len(e.tables["qos"]), len(e.tables["resources"]), len(e.tables["reservations"]),
		e.records, len(e.tables["events"]))
	printList(out, "Not carried over", e.manifest.Omitted)
	return nil
}

func printList(out io.Writer, title string, items []string) {
	if len(items) > 0 {
		fmt.Fprintf(out, "%s:\n  %s\n", title, strings.Join(items, "\n  "))
	}
}

func (e *exporter) omit(format string, args ...any) {
	e.manifest.Omitted = append(e.manifest.Omitted, fmt.Sprintf(format, args...))
}

func (e *exporter) addTable(name string, rows []Row) error {
	e.tables[name] = rows
	return e.archive.AddTable(name, rows)
}

func (e *exporter) readSettings(ctx context.Context) error {
	text, err := e.slurm.output(ctx, "scontrol", "show", "config")
	if err != nil {
		return fmt.Errorf("%w; slurmctld must be running", err)
	}
	e.settings = Row{}
	for line := range strings.Lines(text) {
		if key, value, ok := strings.Cut(line, "="); ok {
			e.settings[strings.TrimSpace(key)] = strings.TrimSpace(value)
		}
	}
	e.manifest.Cluster = e.settings["ClusterName"]
	e.manifest.Time = time.Now().Truncate(time.Second)
	if e.manifest.Cluster == "" {
		return errors.New("scontrol show config printed no ClusterName")
	}
	e.omit("pending and running jobs, scrontab entries, triggers, and changes made to nodes and partitions with scontrol")
	return nil
}

// checkPrivileges returns an error unless slurmdbd shows everything to this user. It hides records
// from others without a message.
func (e *exporter) checkPrivileges() error {
	if uid := os.Getuid(); uid != 0 && !strings.HasSuffix(e.settings["SlurmUser"], fmt.Sprintf("(%d)", uid)) {
		return errors.New("Slurm may hide records from this user; run the export as root or SlurmUser")
	}
	return nil
}

// Columns that sacctmgr also accepts as options.
const (
	sharedLimits = "GrpJobs GrpJobsAccrue GrpSubmitJobs GrpTRES GrpTRESMins GrpTRESRunMins GrpWall " +
		"MaxTRESPerJob MaxTRESPerNode MaxTRESMinsPerJob MaxWallDurationPerJob MinPrioThreshold Priority "
	associationOptions = sharedLimits + "Fairshare MaxJobs MaxJobsAccrue MaxSubmitJobs QOS DefaultQOS"
	qosOptions         = sharedLimits + "Description* Flags GraceTime LimitFactor UsageFactor UsageThreshold Preempt PreemptMode PreemptExemptTime " +
		"MaxJobsPerAccount MaxJobsPerUser MaxJobsAccruePerAccount MaxJobsAccruePerUser MaxSubmitJobsPerAccount MaxSubmitJobsPerUser " +
		"MaxTRESPerAccount MaxTRESPerUser MaxTRESRunMinsPerAccount MaxTRESRunMinsPerUser MinTRESPerJob"
)

func (e *exporter) exportAccounting(ctx context.Context) error {
	if !strings.Contains(e.settings["AccountingStorageType"], "slurmdbd") {
		e.omit("accounts and history: the cluster does not use slurmdbd")
		return nil
	}
	if err := e.checkPrivileges(); err != nil {
		return err
	}
	associations := "ID Account* User* Partition* ParentName* MaxTRESRunMins " + associationOptions
	resources := "Name* Server* ServerType* Description* Count Flags Cluster Allowed"
	if e.settings["SLURM_VERSION"] >= "23.02" {
		associations += " Comment*"
		resources += " LastConsumed"
	}
	cluster := "cluster=" + e.manifest.Cluster
	for _, t := range []struct{ name, query, columns string }{
		{"associations", "association woplimits withrawqoslevel " + cluster, associations},
		{"limits", "association " + cluster, associations}, // with inherited values
		{"qos", "qos", "ID Name* " + qosOptions},
		{"accounts", "account withcoord", "Account* Description* Organization* Coordinators Flags"},
		{"users", "user", "User* DefaultAccount* DefaultWCKey* AdminLevel"},
		{"wckeys", "wckey " + cluster, "WCKey* User*"},
		{"resources", "resource withclusters", resources},
		{"events", "event all_time " + cluster, "Cluster NodeName TimeStart TimeEnd State Reason* User TRES"},
	} {
		args := slices.Concat([]string{"--noheader", "--readonly", "show"}, strings.Fields(t.query), []string{"format="})
		rows, err := e.slurm.list(ctx, parseColumns(t.columns), "sacctmgr", args...)
		if err == nil {
			err = e.addTable(t.name, rows)
		}
		if err != nil {
			return err
		}
	}
	e.omit("Slurm's transaction log and past reservations; the IDs of associations and QOS")
	e.omit("of finished jobs: scripts, environments, and the usage of steps other than CPU time and peak memory")
	e.manifest.Time = time.Now().Truncate(time.Second)
	if e.settings["PriorityType"] == "priority/multifactor" {
		if err := e.exportUsage(ctx); err != nil {
			return err
		}
	}
	return e.exportHistory(ctx)
}

// usageRE matches the ID and the usage of an association or QOS in scontrol show assoc_mgr.
var usageRE = regexp.MustCompile(`(?: ID=(\d+)\n +SharesRaw.*\n +UsageRaw/Norm/Efctv|\nQOS=.*\((\d+)\)\n +UsageRaw)=([\d.]+)` +
	`(?s:.*?) GrpWall=\w+\(([\d.]+)\)\n.*\n +GrpTRESMins=(.*)\n`)

// exportUsage exports slurmctld's decayed usage, and the fair shares that it has computed from that.
// Replaying the history would not give the same figures after a reset, a purge or a deletion.
func (e *exporter) exportUsage(ctx context.Context) error {
	text, err := e.slurm.output(ctx, "scontrol", "show", "assoc_mgr", "flags=assoc,qos")
	if err != nil {
		return err
	}
	var rows []Row
	seen := map[[2]string]bool{}
	for _, m := range usageRE.FindAllStringSubmatch(text, -1) {
		if seen[[2]string{m[1], m[2]}] {
			return fmt.Errorf("scontrol show assoc_mgr lists ID %s%s twice; check whether the comment of an association imitates its output", m[1], m[2])
		}
		seen[[2]string{m[1], m[2]}] = true
		rows = append(rows, Row{"association": m[1], "qos": m[2], "raw": m[3], "wall": m[4], "tres": m[5]})
	}
	if len(rows) == 0 {
		return errors.New("scontrol show assoc_mgr printed no usage in a known format")
	}
	if err := e.addTable("usage", rows); err != nil {
		return err
	}
	columns := parseColumns("ID NormUsage NormShares FairShare LevelFS")
	if strings.Contains(e.settings["PriorityFlags"], "NO_FAIR_TREE") || strings.Contains(e.settings["PriorityFlags"], "DEPTH_OBLIVIOUS") {
		columns = columns[:4]
	}
	if rows, err = e.slurm.list(ctx, columns, "sshare", "--noheader", "--all", "--format="); err != nil {
		return err
	}
	return e.addTable("shares", rows)
}

// reservationKeyRE matches the keys in a line of scontrol show reservation.
var reservationKeyRE = regexp.MustCompile(`(?:^| +)([A-Z][A-Za-z]+)=`)

// exportReservations asks for each reservation by name, because a comment can contain anything.
func (e *exporter) exportReservations(ctx context.Context) error {
	all, err := e.slurm.output(ctx, "scontrol", "--oneliner", "show", "reservation")
	if err != nil {
		return err
	}
	rows := []Row{}
	for _, m := range regexp.MustCompile(`(?m)^ReservationName=(.*?) StartTime=`).FindAllStringSubmatch(all, -1) {
		text, err := e.slurm.output(ctx, "scontrol", "--oneliner", "show", "reservation", m[1])
		if err != nil || !strings.HasPrefix(text, m[0]) {
			e.omit("reservation %q, which scontrol no longer shows", m[1])
			continue
		}
		rows = append(rows, parseReservation(strings.TrimSuffix(text, "\n")))
	}
	return e.addTable("reservations", rows)
}

func parseReservation(text string) Row {
	text, comment, _ := strings.Cut(text, " Comment=")
	r := Row{"comment": comment}
	keys := reservationKeyRE.FindAllStringSubmatchIndex(text, -1)
	for i, at := range keys {
		end := len(text)
		if i+1 < len(keys) {
			end = keys[i+1][0]
		}
		if value := strings.TrimSpace(text[at[1]:end]); value != "(null)" && value != "n/a" {
			r[strings.ToLower(text[at[2]:at[3]])] = value
		}
	}
	return r
}

// firstEvent returns the time at which the cluster is first known to have existed, in Unix seconds.
func (e *exporter) firstEvent() int64 {
	first := e.manifest.Time.Unix()
	for _, r := range e.tables["events"] {
		if start, err := strconv.ParseInt(r["timestart"], 10, 64); err == nil {
			first = min(first, start)
		}
	}
	return first
}
