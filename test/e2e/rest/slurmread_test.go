package rest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/test/framework/poll"

	"github.com/getkin/kin-openapi/openapi3"
)

var slurmVersions = []string{"v0.0.42", "v0.0.43", "v0.0.44", "v0.0.45"}

// slurmPath inserts a version into a path such as /slurm/jobs.
func slurmPath(version, path string) string {
	plugin, rest, _ := strings.Cut(path[1:], "/")
	return "/" + plugin + "/" + version + "/" + rest
}

// pluck returns the values at a path such as "jobs/name" in a JSON document, descending into all elements
// of lists.
func pluck(value any, path string) []string {
	if list, ok := value.([]any); ok {
		var values []string
		for _, element := range list {
			values = append(values, pluck(element, path)...)
		}
		return values
	}
	key, rest, _ := strings.Cut(path, "/")
	switch value := value.(type) {
	case nil:
		return nil
	case map[string]any:
		if path != "" {
			return pluck(value[key], rest)
		}
	case float64:
		return []string{fmt.Sprintf("%.0f", value)}
	}
	return []string{fmt.Sprint(value)}
}

// readSlurm returns the values at a path in the response to a GET request, separated by spaces.
func (c *client) readSlurm(status int, url, path string) string {
	c.t.Helper()
	var document any
	if err := json.Unmarshal(c.expect(status, http.MethodGet, url, nil), &document); err != nil {
		c.t.Fatalf("GET %s: %v", url, err)
	}
	return strings.Join(pluck(document, path), " ")
}

// newPopulatedSite starts a cluster with accounts, a reservation, licenses and these jobs: 1 has failed
// after a step, 2 runs on GPUs, 3 is held, 4 is a held array, and 5 and 6 are a running heterogeneous job.
func newPopulatedSite(t *testing.T) *site {
	s := newSite(t, "[[license]]\nname = \"matlab\"\ntotal = 4\n", "--defaults", "slurm")
	admin := s.admin
	for _, line := range []string{
		"add qos high priority=10 maxtresperuser=gres/gpu=4,mem=16G maxwall=1-00:00:00 flags=DenyOnLimit preemptmode=within,requeue",
		"add account physics description=matter grptres=cpu=64",
		"add account optics parent=physics",
		"add user " + admin.user + " account=physics qos=normal,high",
		"add user " + admin.user + " account=optics",
		"add coordinator account=optics names=" + admin.user,
	} {
		admin.run("sacctmgr", append([]string{"-i"}, strings.Fields(line)...)...)
	}
	admin.run("scontrol", "create", "reservation", "reservationname=repair", "start=now", "duration=60", "nodes=n4", "flags=maint,daily,ignore_jobs,purge_comp=50,no_hold_jobs_after_end", "users="+admin.user)
	admin.run("scontrol", "update", "nodename=n3", "state=drain", "reason=fan")
	admin.awaitState(admin.sbatch("-J", "failed", "-A", "optics", "--wckey=paper", "--wrap", "srun true; exit 3"), "FAILED")
	admin.awaitState(admin.sbatch("-J", "train", "-w", "n1", "-t", "10", "--gpus=2", "-L", "matlab:1", "--qos=high", "--wrap", "srun sleep 600"), "RUNNING")
	admin.sbatch("-J", "held", "-H", "-A", "optics", "--mail-type=ALL", "--wrap", "true")
	admin.sbatch("-J", "array", "-H", "--array=1-5%2", "--wrap", "true")
	script := filepath.Join(s.dir, "het.sh")
	if err := os.WriteFile(script, []byte("#!/bin/sh\n#SBATCH -J het -t 10\n#SBATCH hetjob\n#SBATCH -J het -t 10\nsleep 600\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	admin.sbatch(script)
	poll.UntilWithin(t, eventTimeout, "the heterogeneous job to run", func() bool { return admin.run("squeue", "-h", "-n", "het", "-o", "%t") == "R\nR" })
	return s
}

func TestSlurmRead(t *testing.T) {
	t.Parallel()
	s := newPopulatedSite(t)
	as := func(t *testing.T) *client { return &client{site: s, t: t, user: s.admin.user, token: s.admin.token} }
	t.Run("queries", func(t *testing.T) { testSlurmQueries(as(t)) })
	t.Run("versions", func(t *testing.T) { testSlurmVersions(as(t)) })
	t.Run("own description", func(t *testing.T) { testOwnDescription(as(t)) })
	t.Run("Slurm's specification", func(t *testing.T) { testSlurmSpecification(as(t)) })
}

func testSlurmQueries(c *client) {
	for _, q := range []struct {
		url        string
		status     int
		path, want string
	}{
		{"/slurm/ping/", 200, "pings/primary", "true"},
		{"/slurm/ping?colour=red", 200, "warnings/source", "colour"},
		{"/slurm/nothing", 404, "errors/error_number", "9006"},
		{"/slurm/diag", 200, "statistics/jobs_running", "3"},
		{"/slurm/jobs", 200, "jobs/name", "failed train held array het het"},
		{"/slurm/jobs/?flags=ALL,DETAIL", 200, "jobs/job_id", "1 2 3 4 5 6"},
		{"/slurm/jobs?flags=SOME", 422, "errors/source", "flags"},
		{"/slurm/jobs?update_time=soon", 422, "errors/error_number", "9000"},
		{"/slurm/jobs/state?job_id=2,4", 200, "jobs/state", "RUNNING PENDING"},
		{"/slurm/job/2", 200, "jobs/gres_detail", "gpu:2(IDX:0-1)"},
		{"/slurm/job/4_2", 200, "jobs/array_task_id/number", "2"},
		{"/slurm/job/5+1", 200, "jobs/job_id", "6"},
		{"/slurm/job/99", 404, "errors/error", "Invalid job id specified"},
		{"/slurm/job/x", 422, "errors/source", "job_id"},
		{"/slurm/resources/2", 200, "nodes/gres/index", "0-1"},
		{"/slurm/resources/3", 422, "errors/error", "Job is not running"},
		{"/slurm/nodes", 200, "nodes/name", "n1 n2 n3 n4"},
		{"/slurm/node/n3", 200, "nodes/state", "IDLE DRAIN"},
		{"/slurm/node/n9", 404, "errors/description", "Failure to query node n9"},
		{"/slurm/partitions", 200, "partitions/nodes/total", "4"},
		{"/slurm/partition/none", 200, "warnings/description", "Unable to find partition none"},
		{"/slurm/reservation/repair", 200, "reservations/node_list", "n4"},
		{"/slurm/reservation/none", 404, "errors/error_number", "2053"},
		{"/slurm/licenses", 200, "licenses/Free", "3"},
		{"/slurm/shares?accounts=optics", 200, "shares/shares/name", "optics " + c.user},
		{"/slurm/shares?accounts=optics&users=other", 200, "shares/shares/name", "optics"},
		{"/slurmdb/jobs", 200, "jobs/name", "failed train het het"},
		{"/slurmdb/jobs?state=failed&start_time=1&end_time=4000000000", 200, "jobs/job_id", "1"},
		{"/slurmdb/jobs?state=running&qos=high", 200, "jobs/job_id", "2"},
		{"/slurmdb/jobs?start_time=1&account=optics", 200, "jobs/job_id", "1"},
		{"/slurmdb/jobs?start_time=1&exit_code=3", 200, "jobs/job_id", "1"},
		{"/slurmdb/jobs?start_time=1&job_name=train&node=n[1-2]", 200, "jobs/job_id", "2"},
		{"/slurmdb/jobs?start_time=1&cluster=other", 200, "jobs", ""},
		{"/slurmdb/jobs?start_time=1&end_time=2", 200, "jobs", ""},
		{"/slurmdb/jobs?step=1.0", 200, "jobs/steps/step/id", "1.0"},
		{"/slurmdb/jobs?step=1&skip_steps=true", 200, "jobs/steps", ""},
		{"/slurmdb/jobs?step=1&show_job_environment=true", 200, "warnings/source", "show_job_environment"},
		{"/slurmdb/jobs?state=tired", 422, "errors/source", "state"},
		{"/slurmdb/jobs?reservation_id=1", 422, "errors/source", "reservation_id"},
		{"/slurmdb/job/1", 200, "jobs/steps/step/id", "1.batch 1.0"},
		{"/slurmdb/job/99", 200, "warnings/description", "The query found nothing"},
		{"/slurmdb/accounts?description=matter", 200, "accounts/name", "physics"},
		{"/slurmdb/account/optics", 200, "accounts/associations", ""},
		{"/slurmdb/account/optics?with_assocs", 200, "accounts/associations/account", "optics optics"},
		{"/slurmdb/account/optics?with_coords=true", 200, "accounts/coordinators/name", c.user},
		{"/slurmdb/account/optics?with_coords=perhaps", 422, "errors/source", "with_coords"},
		{"/slurmdb/users?default_account=physics", 200, "users/name", c.user},
		{"/slurmdb/user/" + c.user + "?with_assocs=1", 200, "users/associations/account", "physics optics"},
		{"/slurmdb/associations?qos=high", 200, "associations/account", "physics"},
		{"/slurmdb/associations?account=physics&" + url.QueryEscape("Include sub acct information"), 200, "associations/account", "physics physics optics optics"},
		{"/slurmdb/association?account=optics&user=" + c.user, 200, "associations/is_default", "false"},
		{"/slurmdb/association?account=optics", 422, "errors/error_number", "9211"},
		{"/slurmdb/qos?preempt_mode=REQUEUE", 200, "qos/name", "high"},
		{"/slurmdb/qos/high", 200, "qos/limits/max/tres/per/user/count", "4 16384"},
		{"/slurmdb/job/1", 200, "jobs/time/planned/set", "true"},
		{"/slurmdb/clusters", 200, "clusters/nodes", "n[1-4]"},
	} {
		for _, version := range slurmVersions {
			if strings.Contains(q.url, "/resources/") && version < "v0.0.44" {
				continue
			}
			if got := c.readSlurm(q.status, slurmPath(version, q.url), q.path); got != q.want {
				c.t.Errorf("GET %s: %s is %q, want %q", slurmPath(version, q.url), q.path, got, q.want)
			}
		}
	}
	c.expect(http.StatusNotFound, http.MethodGet, "/slurm/v0.0.46/ping", nil)
	c.expect(http.StatusMethodNotAllowed, http.MethodPut, "/slurm/v0.0.45/ping", nil)

	req := c.newRequest(c.t.Context(), http.MethodGet, "/slurm/v0.0.45/ping", nil)
	req.Header.Set("Accept", "application/yaml")
	if _, body := do(c.t, req); !strings.HasPrefix(string(body), "%YAML") {
		c.t.Errorf("the response to a request for YAML is %.100s", body)
	}
}

// The API and the commands write each version in its own shape.
func testSlurmVersions(c *client) {
	for _, q := range []struct{ url, command, path, v44, v45 string }{
		{"/slurm/ping", "scontrol ping", "pings/pinged", "UP", ""},
		{"/slurm/partitions", "scontrol show partition", "partitions/cpus/task_binding", "0", ""},
		{"/slurm/job/2", "squeue -j 2", "jobs/job_resources/select_type", "CORE MEMORY", "CR_CORE_MEMORY"},
		{"/slurm/node/n1", "scontrol show node n1", "nodes/suspend_time/infinite", "", "true"},
		{"/slurmdb/job/1", "sacct -j 1", "jobs/exclusive", "", "NO"},
		{"/slurmdb/qos", "sacctmgr show qos", "meta/plugin/data_parser", "data_parser/v0.0.44", "data_parser/v0.0.45"},
		{"/slurm/nodes", "sinfo", "warnings", "", ""},
	} {
		for version, want := range map[string]string{"v0.0.44": q.v44, "v0.0.45": q.v45} {
			if got := c.readSlurm(http.StatusOK, slurmPath(version, q.url), q.path); got != want {
				c.t.Errorf("GET %s: %s is %q, want %q", slurmPath(version, q.url), q.path, got, want)
			}
			words := slices.Insert(strings.Fields(q.command), 1, "--json="+version)
			var document any
			if err := json.Unmarshal([]byte(c.run(words[0], words[1:]...)), &document); err != nil {
				c.t.Fatalf("%s: %v", words, err)
			}
			if got := strings.Join(pluck(document, q.path), " "); got != want {
				c.t.Errorf("%s: %s is %q, want %q", words, q.path, got, want)
			}
		}
	}
}

// ownDescription returns the OpenAPI description that the controller serves.
func (c *client) ownDescription() *openapi3.T {
	description, err := openapi3.NewLoader().LoadFromData(c.expect(http.StatusOK, http.MethodGet, "/openapi/v3", nil))
	if err == nil {
		err = description.Validate(c.t.Context())
	}
	if err != nil {
		c.t.Fatalf("/openapi/v3: %v", err)
	}
	visited := map[*openapi3.Schema]bool{}
	for _, schema := range description.Components.Schemas {
		closeSchema(schema, visited) // to find keys that the examples lack
	}
	return description
}

// validateSlurmReads sends each GET operation that the controller describes, and validates the response
// against the schema in description, unless that lacks the operation.
func validateSlurmReads(c *client, description *openapi3.T) {
	fill := strings.NewReplacer(
		"{job_id}", "2", "{node_name}", "n1", "{partition_name}", c.readSlurm(http.StatusOK, "/slurm/v0.0.45/partitions", "partitions/name"),
		"{reservation_name}", "repair", "{account_name}", "optics", "{name}", c.user, "{qos}", "high", "{id}", "1",
		"{cluster_name}", c.readSlurm(http.StatusOK, "/slurm/v0.0.45/ping", "meta/slurm/cluster"),
	)
	validated := 0
	for path, own := range c.ownDescription().Paths.Map() {
		item := description.Paths.Find(path)
		if item == nil {
			item = description.Paths.Find(path + "/")
		}
		changesCluster := strings.HasSuffix(path, "/reconfigure") || strings.HasSuffix(path, "/requeue")
		if own.Get == nil || item == nil || changesCluster {
			continue
		}
		url := fill.Replace(path) + "?with_assocs&with_coords&with_wckeys&WithAssociations&WithCoordinators"
		switch {
		case strings.HasSuffix(path, "/association"):
			url += "&account=optics&user=" + c.user
		case strings.HasSuffix(path, "/jobs"):
			url = path
		}
		var document any
		if err := json.Unmarshal(c.expect(http.StatusOK, http.MethodGet, url, nil), &document); err != nil {
			c.t.Fatalf("GET %s: %v", url, err)
		}
		schema := item.Get.Responses.Status(http.StatusOK).Value.Content.Get("application/json").Schema.Value
		if err := schema.VisitJSON(document, openapi3.MultiErrors(), openapi3.SetSchemaErrorMessageCustomizer(briefSchemaError)); err != nil {
			c.t.Errorf("GET %s: %.1500v", path, err)
		}
		validated++
	}
	c.t.Logf("validated %d operations", validated)
	if validated == 0 {
		c.t.Error("the description has none of the controller's operations")
	}
}

func briefSchemaError(err *openapi3.SchemaError) string {
	return fmt.Sprintf("%s: %.100s: %.60v", strings.Join(err.JSONPointer(), "/"), err.Reason, fmt.Sprint(err.Value))
}

func testOwnDescription(c *client) { validateSlurmReads(c, c.ownDescription()) }

// testSlurmSpecification needs MUSTER_SLURM_OPENAPI, a directory with the files v0.0.42.json to
// v0.0.45.json from slurmrestd --generate-openapi-spec.
func testSlurmSpecification(c *client) {
	dir := os.Getenv("MUSTER_SLURM_OPENAPI")
	if dir == "" {
		c.t.Skip("MUSTER_SLURM_OPENAPI does not name a directory with Slurm's OpenAPI specifications")
	}
	for _, version := range slurmVersions {
		validateSlurmReads(c, loadSlurmSpecification(c.t, dir, version))
	}
}

func loadSlurmSpecification(t *testing.T, dir, version string) *openapi3.T {
	specification, err := openapi3.NewLoader().LoadFromFile(filepath.Join(dir, version+".json"))
	if err != nil {
		t.Fatal(err)
	}
	visited := map[*openapi3.Schema]bool{}
	for _, schema := range specification.Components.Schemas {
		closeSchema(schema, visited)
	}
	// slurmrestd itself contradicts its specification in these places.
	specification.Paths.Delete("/slurm/" + version + "/jobs/state/")
	specification.Paths.Value("/slurmdb/" + version + "/user/{name}").Delete = nil // lacks removed_users
	specification.Components.Schemas[version+"_job_res"].Value.Nullable = true
	specification.Components.Schemas[version+"_tres"].Value.
		WithProperty("node", openapi3.NewStringSchema()).WithProperty("task", openapi3.NewIntegerSchema())
	return specification
}

// closeSchema makes a schema reject undeclared keys. It removes required keys such as "cpus/count", which
// are paths in Slurm's parser tables and not keys.
func closeSchema(ref *openapi3.SchemaRef, visited map[*openapi3.Schema]bool) {
	if ref == nil || visited[ref.Value] {
		return
	}
	schema := ref.Value
	visited[schema] = true
	schema.Required = slices.DeleteFunc(schema.Required, func(key string) bool { return strings.Contains(key, "/") })
	if len(schema.Properties) > 0 {
		schema.WithoutAdditionalProperties()
	}
	closeSchema(schema.Items, visited)
	for _, property := range schema.Properties {
		closeSchema(property, visited)
	}
}

func TestSlurmUpdateTimeAndPrivateData(t *testing.T) {
	t.Parallel()
	s := newSite(t, `private_data = ["jobs"]`+"\n")
	admin := s.admin
	first := admin.sbatch("-H", "--wrap", "true")

	// awaitUnchanged polls a list as clients do, and returns the URL at which it is reported as unchanged.
	awaitUnchanged := func(list string) string {
		path := "/slurm/v0.0.44/" + list
		var url string
		poll.UntilWithin(t, eventTimeout, "unchanged "+list, func() bool {
			url = path + "?update_time=" + admin.readSlurm(http.StatusOK, path, "last_update/number")
			response, body := do(t, admin.newRequest(t.Context(), http.MethodGet, url, nil))
			if list == "jobs" {
				return strings.Contains(string(body), `"jobs":[]`) && strings.Contains(string(body), "No job changes")
			}
			return response.StatusCode == http.StatusNotModified
		})
		return url
	}
	urls := map[string]string{}
	for _, list := range []string{"jobs", "nodes", "partitions", "reservations"} {
		urls[list] = awaitUnchanged(list)
	}
	second := admin.sbatch("-H", "--wrap", "true")
	if got := admin.readSlurm(http.StatusOK, urls["jobs"], "jobs/job_id"); got != first+" "+second {
		t.Errorf("jobs after a submission: got %q, want both jobs", got)
	}
	admin.expect(http.StatusNotModified, http.MethodGet, urls["reservations"], nil)
	admin.run("scontrol", "update", "nodename=n1", "state=drain", "reason=fan")
	admin.run("scontrol", "create", "reservation", "reservationname=repair", "start=now", "duration=60", "nodes=n4", "users="+admin.user)
	admin.run("scontrol", "update", "partitionname="+admin.readSlurm(http.StatusOK, "/slurm/v0.0.44/partitions", "partitions/name"), "state=down")
	for list, want := range map[string][2]string{"nodes": {"reason", "fan"}, "partitions": {"partition/state", "DOWN"}, "reservations": {"name", "repair"}} {
		if got := admin.readSlurm(http.StatusOK, urls[list], list+"/"+want[0]); !strings.Contains(got, want[1]) {
			t.Errorf("%s after a change: %s is %q, want %q", list, want[0], got, want[1])
		}
	}

	t.Run("private jobs", func(t *testing.T) {
		stranger := s.stranger(t)
		for _, path := range []string{"/slurm/jobs", "/slurm/jobs/state", "/slurmdb/jobs", "/slurmdb/job/" + first} {
			if got := stranger.readSlurm(http.StatusOK, slurmPath("v0.0.45", path), "jobs/job_id"); got != "" {
				t.Errorf("GET %s shows another user's jobs: %s", path, got)
			}
		}
		stranger.expect(http.StatusNotFound, http.MethodGet, "/slurm/v0.0.45/job/"+first, nil)
		stranger.expect(http.StatusNotFound, http.MethodGet, "/slurm/v0.0.45/resources/"+first, nil)
	})
}
