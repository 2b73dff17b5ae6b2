package pilot

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/test/robustness/pilot/check"
)

// collect gathers the proof and Muster's reports at the end of a run.
func (d *driver) collect() error {
	r := &d.run
	for _, j := range d.jobs {
		r.Jobs = append(r.Jobs, j.plan)
	}
	var errs [10]error
	r.Queue, errs[0] = d.queue()
	d.await(cleanUpPatience, func() bool {
		r.OutOfService, errs[1] = d.outOfService()
		r.Leftovers, errs[2] = d.leftovers()
		return len(r.OutOfService) == 0 && (len(r.Leftovers) == 0 || len(r.Queue) > 0)
	})
	r.Proof, errs[3] = d.readProof()
	r.Records, errs[4] = d.records()
	r.Incidents, errs[5] = d.incidents()
	r.Usage = map[string]map[string]float64{}
	r.Usage["sshare"], errs[6] = d.usage("sshare -a -n -P -o Account,User,RawUsage")
	r.Usage["sreport"], errs[7] = d.usage("sreport -n -P -t seconds cluster AccountUtilizationByUser start=now-1days end=now+1hours format=Account,Login,Used")
	r.Usage["REST"], errs[8] = d.usageFromREST()
	r.LostResults, errs[9] = d.lostResults()
	return errors.Join(errs[:]...)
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

// queue returns the state and reason of the pilot's jobs that have not ended.
func (d *driver) queue() (map[string]string, error) {
	rows, err := d.rows(2, "squeue -h -o '%j|%T %r'")
	queue := map[string]string{}
	for _, row := range rows {
		if d.job(row[0]) != nil {
			queue[row[0]] = row[1]
		}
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
find ${scratch%%/*} -maxdepth 2 -path "$scratch/*"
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

var (
	jobIDPattern    = regexp.MustCompile(`^\d+(?:_(\d+)|\+(\d+))?$`)
	nodeListPattern = regexp.MustCompile(`(\d)(?:-(\d))?`)
)

// records returns the accounting records of the pilot's jobs that were given nodes.
func (d *driver) records() ([]check.Record, error) {
	rows, err := d.rows(10, "sacct -a -D -X -n -P -S now-1days -o JobName,JobID,JobIDRaw,Account,State,NodeList,Start,End,CPUTimeRaw,SystemComment")
	var records []check.Record
	for _, row := range rows {
		if d.job(row[0]) == nil || row[5] == "None assigned" {
			continue
		}
		id := jobIDPattern.FindStringSubmatch(row[1])
		start, startErr := strconv.ParseInt(row[6], 10, 64)
		seconds, secondsErr := strconv.ParseFloat(row[8], 64)
		if id == nil || startErr != nil || secondsErr != nil {
			return nil, fmt.Errorf("cannot parse this record of sacct: %q", row)
		}
		r := check.Record{Job: row[0], ID: row[2], Account: row[3], State: row[4], Start: time.Unix(start, 0), CPUSeconds: seconds, Comment: row[9]}
		r.Task, _ = strconv.Atoi(id[1]) // 0 if absent
		r.Component, _ = strconv.Atoi(id[2])
		if end, err := strconv.ParseInt(row[7], 10, 64); err == nil { // otherwise it is running
			r.End = time.Unix(end, 0)
		}
		for _, span := range nodeListPattern.FindAllStringSubmatch(row[5], -1) {
			r.Nodes = append(r.Nodes, nodes[span[1][0]-'1':max(span[1], span[2])[0]-'0']...)
		}
		records = append(records, r)
	}
	slices.SortStableFunc(records, func(a, b check.Record) int { return a.Start.Compare(b.Start) })
	return records, err
}

func (d *driver) incidents() ([]check.Incident, error) {
	out, err := d.output(adminHost, "root", "muster incidents --json")
	if err != nil {
		return nil, err
	}
	var document struct {
		Incidents []struct {
			JobID json.Number `json:"job_id"`
			Node  string
		}
	}
	err = json.Unmarshal([]byte(out), &document)
	var incidents []check.Incident
	for _, i := range document.Incidents {
		incidents = append(incidents, check.Incident{JobID: i.JobID.String(), Node: i.Node})
	}
	return incidents, err
}

// usage returns the CPU seconds of each account, from a command that prints the account, the user and the usage.
func (d *driver) usage(command string) (map[string]float64, error) {
	rows, err := d.rows(3, command)
	if err != nil {
		return nil, err
	}
	usage := map[string]float64{}
	for _, row := range rows {
		if row[1] != "" {
			continue
		}
		if usage[row[0]], err = strconv.ParseFloat(row[2], 64); err != nil {
			return nil, fmt.Errorf("%s: %w", command, err)
		}
	}
	return usage, nil
}

func (d *driver) usageFromREST() (map[string]float64, error) {
	out, err := d.as(d.layout.Users[0], `export $(scontrol token)
curl -fsSk -H "X-SLURM-USER-TOKEN: $SLURM_JWT" '%s/slurmdb/v0.0.44/jobs?show_duplicates=true&skip_steps=true'`, d.layout.URL)
	if err != nil {
		return nil, err
	}
	var document struct {
		Jobs []struct {
			Account string
			Time    struct{ Elapsed float64 }
			TRES    struct {
				Allocated []struct {
					Type  string
					Count float64
				}
			}
		}
	}
	err = json.Unmarshal([]byte(out), &document)
	usage := map[string]float64{}
	for _, j := range document.Jobs {
		for _, tres := range j.TRES.Allocated {
			if tres.Type == "cpu" {
				usage[j.Account] += tres.Count * j.Time.Elapsed
			}
		}
	}
	return usage, err
}
