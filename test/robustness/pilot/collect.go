package pilot

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"muster/test/robustness/pilot/check"
)

// collect gathers the proof and Muster's reports at the end of a run.
func (d *driver) collect() error {
	r := &d.run
	for _, j := range d.jobs {
		r.Jobs = append(r.Jobs, j.plan)
	}
	var errs [10]error
	d.await(cleanUpPatience, func() bool {
		r.Queue, errs[0] = d.queue()
		r.OutOfService, errs[1] = d.outOfService()
		r.Leftovers, errs[2] = d.leftovers()
		_, isServing := r.Queue[serviceName]
		return !isServing && len(r.OutOfService) == 0 && len(r.Leftovers) == 0
	})
	r.Proof, errs[3] = d.readProof()
	r.Records, errs[4] = d.records()
	r.Incidents, errs[5] = d.incidents()
	r.Usage = map[check.Source]map[string]check.Charge{}
	r.Usage[check.Sshare], errs[6] = d.usageFromSshare()
	r.Usage[check.Sreport], errs[7] = d.usageFromSreport()
	r.Usage[check.REST], errs[8] = d.usageFromREST()
	r.LostResults, errs[9] = d.lostResults()
	return errors.Join(errs[:]...)
}

// save writes the evidence, the jobs' output and the daemons' logs to a directory.
func (d *driver) save(dir string) error {
	var errs []error
	write := func(name string, data []byte, err error) {
		errs = append(errs, err, os.WriteFile(filepath.Join(dir, name), data, 0o644))
	}
	evidence, err := json.MarshalIndent(&d.run, "", "\t")
	write(evidenceFile, evidence, err)
	for _, user := range d.layout.Users {
		out, err := d.as(user, `find . -maxdepth 1 -user %s -name '*.out' | sort | xargs -r awk '$0 != "working" { print FILENAME ": " $0 }'`, user)
		write(user+".out", []byte(out), err)
	}
	for _, host := range slices.Concat(controllers, nodes) {
		log, err := d.backend.Log(host)
		write(host+".log", log, err)
	}
	return errors.Join(errs...)
}

// lostResults returns the IDs of the jobs that are COMPLETED although their results were not staged out.
func (d *driver) lostResults() ([]string, error) {
	out, err := d.output(nodes[0], d.layout.Users[0], `ls $dir/marks`)
	if err != nil {
		return nil, err
	}
	marks := strings.Fields(out)
	rows, err := d.rows(1, "sacct -a -X -n -P -S now-1days -E now -s COMPLETED -o JobIDRaw")
	var lost []string
	for _, row := range rows {
		if id := row[0]; slices.Contains(marks, id+".staged") && !slices.Contains(marks, id+".result") {
			lost = append(lost, id)
		}
	}
	return lost, err
}

// rows runs a command as the administrator, and splits its lines at "|" into n fields.
func (d *driver) rows(n int, command string) ([][]string, error) {
	out, err := d.output(adminHost, "root", command)
	var rows [][]string
	for line := range strings.Lines(out) {
		row := strings.SplitN(strings.TrimSpace(line), "|", n)
		if len(row) != n {
			return nil, fmt.Errorf("%s: want %d fields in %q", command, n, line)
		}
		rows = append(rows, row)
	}
	return rows, err
}

// queue returns the state and reason of the jobs that have not ended.
func (d *driver) queue() (map[string]string, error) {
	rows, err := d.rows(2, "squeue -h -o '%j|%T %r'")
	queue := map[string]string{}
	for _, row := range rows {
		queue[row[0]] = row[1]
	}
	return queue, err
}

var inService = regexp.MustCompile(`^(idle|mixed|allocated|completing|reserved|planned)[-+]?$`)

func (d *driver) outOfService() ([]string, error) {
	rows, err := d.rows(3, "sinfo -h -N -p main -o '%N|%T|%E'")
	if err == nil && len(rows) != len(nodes) {
		return nil, fmt.Errorf("sinfo lists the nodes %v", rows)
	}
	var out []string
	for _, row := range rows {
		if !inService.MatchString(row[1]) || row[2] != "none" {
			out = append(out, strings.Join(row, " "))
		}
	}
	return out, err
}

func (d *driver) allInService() bool {
	out, err := d.outOfService()
	return err == nil && len(out) == 0
}

func (d *driver) leftovers() ([]string, error) {
	var found []string
	for _, node := range nodes {
		out, err := d.output(node, "root", fmt.Sprintf(`scratch=%s/%s
pgrep -a -f "$dir/program[s]/" || :
grep -F "$scratch/" /proc/$noded/mounts || :
find ${scratch%%/*} -maxdepth 2 -path "$scratch/*" ! -name '*.left'
find $data/spool/ -mindepth 1 -maxdepth 1
find $(cut -d ' ' -f 2 $data/cgroups) -maxdepth 1 -name 'job_*'`, d.layout.Scratch, node))
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(out) {
			found = append(found, node+": "+strings.TrimSpace(line))
		}
	}
	return found, nil
}
