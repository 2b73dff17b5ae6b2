package rest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"muster/test/framework/poll"

	"github.com/getkin/kin-openapi/openapi3"
)

// slurmReply holds the keys of the responses to Slurm's write operations.
type slurmReply struct {
	JobID  int `json:"job_id"`
	Errors []struct {
		Description string
		Number      int `json:"error_number"`
	}
	Warnings     []struct{ Description string }
	Status       []json.RawMessage
	Reservations []struct{ Name string }
}

// slurmWriter makes requests of Slurm's API and validates the responses against OpenAPI descriptions.
type slurmWriter struct {
	*client
	descriptions []*openapi3.T
}

// writeDescriptions returns the controller's description and, if MUSTER_SLURM_OPENAPI is set, Slurm's.
func writeDescriptions(c *client) []*openapi3.T {
	descriptions := []*openapi3.T{c.ownDescription()}
	if dir := os.Getenv("MUSTER_SLURM_OPENAPI"); dir != "" {
		for _, version := range slurmVersions {
			descriptions = append(descriptions, loadSlurmSpecification(c.t, dir, version))
		}
	}
	return descriptions
}

// validate checks a response against each description that has its operation.
func (c *slurmWriter) validate(status int, method, url string, body []byte) {
	c.t.Helper()
	var document any
	if err := json.Unmarshal(body, &document); err != nil {
		c.t.Fatalf("%s %s: %v", method, url, err)
	}
	url, _, _ = strings.Cut(url, "?")
	url = strings.TrimSuffix(url, "/")
	for _, description := range c.descriptions {
		for _, template := range description.Paths.InMatchingOrder() {
			op := description.Paths.Value(template).GetOperation(method)
			pattern := pathParameter.ReplaceAllString(strings.TrimSuffix(template, "/"), "*")
			if matches, _ := path.Match(pattern, url); !matches || op == nil {
				continue
			}
			response := cmp.Or(op.Responses.Status(status), op.Responses.Default())
			if err := response.Value.Content.Get("application/json").Schema.Value.VisitJSON(document); err != nil {
				c.t.Errorf("%s %s: status %d contradicts %q: %.300v", method, url, status, description.Info.Title, err)
			}
			break
		}
	}
}

var pathParameter = regexp.MustCompile(`\{\w+\}`)

// write makes a request and checks its status. path starts with the version's last number.
func (c *slurmWriter) write(status int, method, path string, body any) slurmReply {
	c.t.Helper()
	url := "/slurm/v0.0." + path
	data := c.expect(status, method, url, body)
	c.validate(status, method, url, data)
	var reply slurmReply
	if err := json.Unmarshal(data, &reply); err != nil {
		c.t.Fatalf("%s %s: %v", method, path, err)
	}
	if hasErrors := len(reply.Errors) > 0; hasErrors == (status == http.StatusOK) {
		c.t.Errorf("%s %s: status %d with errors %+v", method, path, status, reply.Errors)
	}
	return reply
}

// expectShown checks that scontrol shows all words for an object.
func (c *client) expectShown(entity, name string, words ...string) {
	c.t.Helper()
	shown := c.run("scontrol", "show", entity, name)
	for _, word := range words {
		if !strings.Contains(shown, word) {
			c.t.Errorf("%s %s lacks %s:\n%s", entity, name, word, shown)
		}
	}
}

type object = map[string]any

// jobDesc returns a job that sleeps, with further fields.
func (s *site) jobDesc(fields object) object {
	desc := object{"script": "#!/bin/sh\nsleep 600\n", "environment": []string{"PATH=/usr/bin:/bin"}, "current_working_directory": s.dir}
	maps.Copy(desc, fields)
	return desc
}

func (c *slurmWriter) submitDesc(version string, fields object) string {
	c.t.Helper()
	return fmt.Sprint(c.write(200, "POST", version+"/job/submit", object{"job": c.site.jobDesc(fields)}).JobID)
}

func TestSlurmWrites(t *testing.T) {
	t.Parallel()
	s := newSite(t, `preempt = "qos"`)
	descriptions := writeDescriptions(s.admin)
	for name, test := range map[string]func(*testing.T, *site, *slurmWriter){
		"jobs": testJobWrites, "signal": testJobSignal, "cluster": testClusterWrites, "bad input": testBadWrites, "denied": testDeniedWrites,
		"accounting": testAccountingWrites, "string forms": testStringForms,
	} {
		t.Run(name, func(t *testing.T) {
			c := *s.admin
			c.t = t
			test(t, s, &slurmWriter{&c, descriptions})
		})
	}
}

func testJobWrites(t *testing.T, s *site, c *slurmWriter) {
	for _, version := range []string{"44", "45"} {
		id := c.submitDesc(version, object{
			"name": "rest", "hold": true, "tasks": 2, "time_limit": object{"set": true, "number": 30},
			"memory_per_node": 100, "tres_per_node": "gres/gpu=1",
		})
		c.expectShown("job", id, "JobName=rest", "Reason=JobHeld", "NumTasks=2", "TimeLimit=00:30:00", "MinMemoryNode=100M", "TresPerNode=gres/gpu=1")
		c.write(200, "POST", version+"/job/"+id, object{"comment": "updated", "time_limit": 20, "hold": false})
		c.awaitState(id, "RUNNING")
		c.expectShown("job", id, "Comment=updated", "TimeLimit=00:20:00")
		c.write(422, "POST", version+"/job/"+id, object{"tasks": 3})
		c.write(200, "DELETE", version+"/job/"+id, nil)
		c.awaitState(id, "CANCELLED")
		if reply := c.write(200, "DELETE", version+"/job/"+id, nil); len(reply.Status) != 1 {
			t.Errorf("status after a second cancellation = %s", reply.Status)
		}
		c.write(404, "DELETE", version+"/job/99999", nil)
		c.write(404, "POST", version+"/job/99999", object{"hold": true})
	}

	id := c.submitDesc("45", nil)
	c.awaitState(id, "RUNNING")
	c.write(404, "GET", "44/job/"+id+"/requeue", nil)
	c.write(200, "GET", "45/job/"+id+"/requeue?Hold=true", nil)
	c.awaitState(id, "PENDING")
	c.write(404, "POST", "45/jobs/requeue", object{"jobs": []string{"99999"}})

	components := []object{s.jobDesc(object{"name": "het", "hold": true, "memory_per_cpu": 10}), {"name": "het", "hold": true, "memory_per_node": 20}}
	het := fmt.Sprint(c.write(200, "POST", "45/job/submit", object{"jobs": components}).JobID)
	c.expectShown("job", het, "HetJobOffset=1", "MinMemoryCPU=10M", "MinMemoryNode=20M")
	c.write(200, "DELETE", "45/jobs/", object{"job_name": "het"})
	c.awaitState(het, "CANCELLED\nCANCELLED")
	c.awaitState(id, "PENDING")
	c.write(200, "DELETE", "44/jobs?jobs="+id, nil)
	c.awaitState(id, "CANCELLED")
}

func testJobSignal(t *testing.T, s *site, c *slurmWriter) {
	output := filepath.Join(s.dir, "signal.out")
	script := "#!/bin/sh\ntrap 'echo signaled; exit' USR1\necho $GREETING $1 $(umask) $(ulimit -n)\nsleep 600 & wait\n"
	desc := s.jobDesc(object{
		"standard_output": output, "argv": []string{"job.sh", "world"}, "rlimits": object{"nofile": 100},
		"environment": object{"GREETING": "hello", "PATH": "/usr/bin:/bin"},
	})
	id := fmt.Sprint(c.write(200, "POST", "44/job/submit", object{"script": script, "job": desc}).JobID)
	awaitOutput := func(want string) {
		poll.UntilWithin(t, eventTimeout, "the output "+want, func() bool {
			text, _ := os.ReadFile(output) // the file may not exist yet
			return strings.Contains(string(text), want)
		})
	}
	awaitOutput("hello world 0022 100")
	c.write(200, "DELETE", "44/job/"+id+"?signal=SIGUSR1&flags=BATCH_JOB", nil)
	awaitOutput("signaled")
}

func testClusterWrites(t *testing.T, _ *site, c *slurmWriter) {
	c.write(200, "POST", "44/node/n4", object{"state": []string{"DRAIN"}, "reason": "fan", "comment": "ticket", "features": []string{"a", "b"}})
	c.expectShown("node", "n4", "DRAIN", "Reason=fan", "Comment=ticket", "AvailableFeatures=a,b")
	c.write(200, "POST", "45/nodes/", object{"name": []string{"n4"}, "state": []string{"RESUME"}})
	c.expectShown("node", "n4", "State=IDLE ")
	c.write(422, "POST", "45/node/n4", object{"state": []string{"DRAIN"}})
	c.write(200, "POST", "45/new/node/", object{"node_conf": "NodeName=n9 CPUs=3 RealMemory=1000 State=FUTURE"})
	c.write(200, "DELETE", "45/node/n9", nil)
	c.write(422, "DELETE", "45/node/n9", nil)

	partition := object{"name": "extra", "nodes": object{"configured": "n[1-2]"}, "flags": []string{"LLN"}}
	c.write(200, "POST", "45/partitions/", object{"partitions": []object{partition}})
	partition = object{"name": "extra", "maximums": object{"time": 90}, "partition": object{"state": []string{"DOWN"}}}
	c.write(200, "POST", "45/partitions/", object{"partitions": []object{partition}})
	c.expectShown("partition", "extra", "Nodes=n[1-2]", "LLN=YES", "MaxTime=01:30:00", "State=DOWN")
	before := c.run("scontrol", "show", "partition", "extra")
	c.write(200, "POST", "45/partitions/", string(c.expect(200, "GET", "/slurm/v0.0.45/partition/extra", nil)))
	if after := c.run("scontrol", "show", "partition", "extra"); after != before {
		t.Errorf("posting a partition's own document changed it from\n%s\nto\n%s", before, after)
	}
	c.write(200, "DELETE", "45/partition/extra", nil)
	c.write(422, "DELETE", "45/partition/extra", nil)

	reservation := object{
		"users": []string{c.user}, "node_list": []string{"n3"}, "flags": []string{"MAINT", "DAILY"},
		"start_time": object{"set": true, "number": time.Now().Add(24 * time.Hour).Unix()}, "duration": 60,
	}
	name := c.write(200, "POST", "44/reservation", reservation).Reservations[0].Name
	reservation = object{"name": name, "duration": 30, "flags": []string{"DURATION_PLUS", "NO_DAILY"}}
	c.write(200, "POST", "45/reservations/", object{"reservations": []object{reservation}})
	c.expectShown("reservation", name, "Nodes=n3", "Duration=01:30:00", "Flags=MAINT,SPEC_NODES")
	c.write(200, "DELETE", "44/reservation/"+name, nil)
	c.write(422, "DELETE", "44/reservation/"+name, nil)
	c.write(200, "GET", "44/reconfigure/", nil)
}

func testBadWrites(t *testing.T, s *site, c *slurmWriter) {
	submission := func(fields object) object { return object{"job": s.jobDesc(fields)} }
	for _, test := range []struct {
		path           string
		body           any
		status, number int
	}{
		{"job/submit", `{"job":`, 400, 9001},
		{"job/submit", strings.Repeat("[", 100_000), 400, 9001},
		{"job/submit", `{"script":"` + strings.Repeat("x", 8<<20) + `"}`, 413, 12016},
		{"job/submit", submission(object{"tasks": []int{1}}), 400, 9202},
		{"job/submit", submission(object{"script": nil}), 422, 2009},
		{"job/submit", submission(object{"environment": nil}), 422, 2127},
		{"job/submit", submission(object{"partition": "missing"}), 422, 2000},
		{"job/submit", submission(object{"user_id": "root"}), 422, 2002},
		{"job/allocate", submission(nil), 422, 2036},
		{"job/name=x", object{"hold": true}, 404, 2017},
	} {
		if reply := c.write(test.status, "POST", "45/"+test.path, test.body); reply.Errors[0].Number != test.number {
			t.Errorf("%s: errors = %+v, want number %d", test.path, reply.Errors, test.number)
		}
	}
	c.write(400, "DELETE", "45/jobs", object{})
	if body := c.expect(422, "POST", "/slurmdb/v0.0.44/clusters/", object{}); !strings.Contains(string(body), "sacctmgr") {
		t.Errorf("response to an accounting write = %s", body)
	}
}

func testDeniedWrites(t *testing.T, s *site, c *slurmWriter) {
	stranger := &slurmWriter{s.stranger(t), c.descriptions}
	id := c.submitDesc("45", object{"hold": true})
	stranger.write(422, "DELETE", "45/job/"+id, nil)
	stranger.write(422, "DELETE", "45/jobs", object{"jobs": []string{id}})
	stranger.write(422, "POST", "45/job/"+id, object{"hold": false})
	stranger.write(422, "POST", "45/job/"+id, object{"name": "stolen"})
	stranger.write(422, "POST", "45/node/n1", object{"state": "DRAIN", "reason": "denied"})
	stranger.write(422, "GET", "45/reconfigure", nil)
	c.expectShown("job", id, "JobName=sbatch", "JobState=PENDING", "Reason=JobHeld")
}
