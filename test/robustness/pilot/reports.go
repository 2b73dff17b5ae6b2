package pilot

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/test/robustness/pilot/check"
)

// fieldParser parses the fields of a report, and remembers those that are malformed.
type fieldParser struct{ err error }

func (p *fieldParser) fail(what, text string) {
	p.err = errors.Join(p.err, fmt.Errorf("%q is not %s", text, what))
}

func (p *fieldParser) number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		p.fail("a number", text)
	}
	return n
}

// time returns the zero time for the words with which sacct says that there is none.
func (p *fieldParser) time(text string) time.Time {
	if text == "Unknown" || text == "None" {
		return time.Time{}
	}
	return time.Unix(int64(p.number(text)), 0)
}

// tres parses a list such as cpu=2,mem=100M.
func (p *fieldParser) tres(list string) map[string]int {
	counts := map[string]int{}
	for item := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		name, count, _ := strings.Cut(item, "=")
		counts[name] = p.number(strings.TrimSuffix(count, "M"))
	}
	return counts
}

var nodeListPattern = regexp.MustCompile(`^n(?:(\d+)|\[(.+)\])$`)

func (p *fieldParser) nodes(list string) []string {
	match := nodeListPattern.FindStringSubmatch(list)
	if match == nil {
		if list != "None assigned" {
			p.fail("a list of nodes", list)
		}
		return nil
	}
	var names []string
	for span := range strings.SplitSeq(match[1]+match[2], ",") {
		first, last, isRange := strings.Cut(span, "-")
		for i := p.number(first); i <= p.number(either(isRange, last, first)); i++ {
			names = append(names, fmt.Sprint("n", i))
		}
	}
	return names
}

const recordFields = "JobName,JobID,JobIDRaw,Restarts,User,Account,State,NodeList,AllocTRES,Start,End,CPUTimeRaw,SystemComment"

// jobIDPattern also matches array tasks that never started, as in 7_[1-9].
var jobIDPattern = regexp.MustCompile(`^\d+(?:_(\d+)|\+(\d+)|_\[.*)?$`)

// parseRecord parses the recordFields of one line of sacct.
func parseRecord(row []string) (check.Record, error) {
	id := jobIDPattern.FindStringSubmatch(row[1])
	if id == nil {
		return check.Record{}, fmt.Errorf("%q is not a job ID", row[1])
	}
	var p fieldParser
	state, _, _ := strings.Cut(row[6], " by ")
	tres := p.tres(row[8])
	r := check.Record{
		Job: row[0], ID: row[2], Task: p.number(cmp.Or(id[1], "0")), Component: p.number(cmp.Or(id[2], "0")), Attempt: p.number(row[3]),
		User: row[4], Account: row[5], State: state, Nodes: p.nodes(row[7]),
		Allocated: check.Resources{CPUs: tres["cpu"], MemoryMB: tres["mem"], GPUs: tres["gres/gpu"], Shards: tres["gres/shard"]},
		Start:     p.time(row[9]), End: p.time(row[10]), CPUSeconds: float64(p.number(row[11])), Comment: row[12],
	}
	r.Spares = tres["node"] - len(r.Nodes)
	if r.Job == serviceName {
		r.Task = p.number(r.ID)
	}
	return r, p.err
}

// records returns all accounting records, except those of jobs that the driver cancels before they start: probes,
// floods, waiting replicas and the next runs of cron jobs.
func (d *driver) records() ([]check.Record, error) {
	rows, err := d.rows(strings.Count(recordFields, ",")+1, "sacct -a -D -X -n -P --noconvert -S now-1days -o "+recordFields)
	var records []check.Record
	for _, row := range rows {
		r, err := parseRecord(row)
		if err != nil {
			return nil, fmt.Errorf("record %q of sacct: %w", row, err)
		}
		neverRan := r.State == "CANCELLED" && r.Nodes == nil && r.CPUSeconds == 0
		if j := d.job(r.Job); !neverRan || j != nil && !j.combination.has(startsLate) {
			records = append(records, r)
		}
	}
	return records, err
}

func (d *driver) incidents() ([]check.Incident, error) {
	out, err := d.output(adminHost, "root", "muster incidents --json")
	if err != nil {
		return nil, err
	}
	var document struct {
		Items []struct {
			JobID       json.Number `json:"job_id"`
			Attempt     int         // from 1, unlike the restarts of sacct
			Cause, Node string
			OtherNodes  string    `json:"other_nodes"`
			DetectedAt  time.Time `json:"detect_time"`
			Open        bool
		}
	}
	err = json.Unmarshal([]byte(out), &document)
	var incidents []check.Incident
	var p fieldParser
	for _, i := range slices.Backward(document.Items) {
		var others []string
		if i.OtherNodes != "" {
			others = p.nodes(i.OtherNodes)
		}
		for _, node := range append(others, i.Node) {
			incidents = append(incidents, check.Incident{JobID: i.JobID.String(), Attempt: i.Attempt - 1, Cause: i.Cause, Node: node, At: i.DetectedAt, Open: i.Open})
		}
	}
	return incidents, errors.Join(err, p.err)
}

// charges adds up usage by account, so that a row that a report repeats counts twice.
type charges map[string]check.Charge

func (c charges) add(account, tres string, seconds int) {
	sum := c[account]
	switch tres {
	case "cpu":
		sum.CPUSeconds += float64(seconds)
	case "gres/gpu":
		sum.GPUSeconds += float64(seconds)
	}
	c[account] = sum
}

func (d *driver) usageFromSshare() (charges, error) {
	rows, err := d.rows(4, "sshare -a -n -P -o Account,User,RawUsage,GrpTRESRaw")
	var p fieldParser
	usage := charges{}
	for _, row := range rows {
		if row[1] == "" {
			usage.add(row[0], "cpu", p.number(row[2]))
			usage.add(row[0], "gres/gpu", 60*p.tres(row[3])["gres/gpu"])
		}
	}
	return usage, errors.Join(err, p.err)
}

func (d *driver) usageFromSreport() (charges, error) {
	rows, err := d.rows(4, "sreport -n -P -t seconds -T cpu,gres/gpu cluster AccountUtilizationByUser start=now-1days end=now+1hours format=Account,Login,TresName,Used")
	var p fieldParser
	usage := charges{}
	for _, row := range rows {
		if row[1] == "" {
			usage.add(row[0], row[2], p.number(row[3]))
		}
	}
	return usage, errors.Join(err, p.err)
}

func (d *driver) usageFromREST() (charges, error) {
	out, err := d.as(d.layout.Users[0], `export $(scontrol token)
curl -fsSk -H @<(echo "X-SLURM-USER-TOKEN: $SLURM_JWT") '%s/slurmdb/v0.0.44/jobs?show_duplicates=true&skip_steps=true'`, d.layout.URL)
	if err != nil {
		return nil, err
	}
	var document struct {
		Jobs []struct {
			Account string
			Time    struct{ Elapsed int }
			TRES    struct {
				Allocated []struct {
					Type, Name string
					Count      int
				}
			}
		}
	}
	err = json.Unmarshal([]byte(out), &document)
	usage := charges{}
	for _, j := range document.Jobs {
		for _, tres := range j.TRES.Allocated {
			usage.add(j.Account, path.Join(tres.Type, tres.Name), tres.Count*j.Time.Elapsed)
		}
	}
	return usage, err
}
