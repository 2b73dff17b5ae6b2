package privacy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/ctld/handler"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
)

// visible is the reviewed table of what others may read of a user's jobs and services, as docs/reference/security.md
// describes it. Each level includes the one before. Whatever it does not list is for the owner and root.
var visible = map[service.Access][]string{
	service.PublicAccess: strings.Fields(`
		Name Comment Extra WCKey Mail.User
		Batch.Command Batch.WorkDir Batch.Stdin Batch.Stdout Batch.Stderr Recovery.ProgressFile
		Container.Image Container.Name Container.Bundle
		Step.Name Step.Host Step.Container Step.Stdin Step.Stdout Step.Stderr Step.Files.Dir Step.Files.JobName
		PathOfFailedCopy`),
	service.ScriptAccess: strings.Fields(`
		SubmitLine Batch.Snapshot.Root Invocation.Options Step.CommandLine Script ExportInScript Wrap Argument StepArgument Output Error
		CronScript ServiceScript ServiceReadyQuery ServiceKeyName`),
}

// notFreeText lists the text fields that cannot hold a marker, because admission sets them or accepts only a fixed syntax
// or the names of the cluster's objects.
var notFreeText = strings.Fields(`
	Account Partitions QOS Reservation Licenses Cluster AdminComment GRES Cron HealthTest Options Holder Batch.Rlimits Batch.SubmitHost
	Placement.Constraint Placement.Prefer Placement.Nodes Placement.Exclude Placement.Avoid Placement.Dist Placement.Hint Placement.Network
	Container.Mounts.Flags Batch.Snapshot.ID Batch.Snapshot.Commit
	Step.Nodes Step.Exclude Step.GRES Step.Dist Step.Constraint Step.Previous`)

// absolutePaths lists the fields that must begin with a slash.
var absolutePaths = strings.Fields(`
	Batch.WorkDir Batch.Snapshot.Store Batch.Snapshot.Root Staging.In Staging.Out.To Staging.Datasets.Source Endpoint.ReadyPath Step.Files.Dir
	Container.Image Container.Mounts.Source Container.Mounts.Target Container.WorkDir Container.Save Container.Bundle`)

var markerPattern = regexp.MustCompile(`MARK_(\w+?)_END`)

// search holds the markers that were planted, and what is needed to look for them.
type search struct {
	*site
	planted []string
	jobs    []job.ID
	blobs   []job.Hash
	secret  string // $MUSTER_SECRET of a running job
}

func (s *search) marker(name string) string {
	s.planted = append(s.planted, name)
	return "MARK_" + strings.ReplaceAll(name, ".", "_") + "_END"
}

// plant puts a marker into each text field below v, and reports whether there was any.
func (s *search) plant(v reflect.Value, name string) (found bool) {
	if slices.Contains(notFreeText, name) {
		return false
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(s.marker(name))
		if slices.Contains(absolutePaths, name) {
			v.SetString("/" + v.String())
		}
		return true
	case reflect.Struct:
		for field, value := range v.Fields() {
			found = s.plant(value, strings.TrimPrefix(name+"."+field.Name, ".")) || found
		}
	case reflect.Pointer, reflect.Slice:
		element := reflect.New(v.Type().Elem())
		if found = s.plant(element.Elem(), name); found && v.Kind() == reflect.Slice {
			v.Set(reflect.Append(v, element.Elem()))
		} else if found {
			v.Set(element)
		}
	}
	return found
}

// plantWithCommands runs jobs and a service as a user does, and returns the job that keeps running.
func (s *search) plantWithCommands() job.ID {
	plain := s.Cluster
	defer func() { s.Cluster = plain }()
	s.Cluster = s.WithEnv("HF_TOKEN=" + s.marker("Environment"))
	for _, name := range []string{"Output", "Error", "StepArgument", "StepExport", "Broadcast"} { // so that no script holds them
		s.Cluster = s.WithEnv(name + "=" + s.marker(name))
	}
	running := s.sbatch("--expose", "--on-node-fail=restart-step", s.script("#SBATCH --export=ALL,KEY="+s.marker("ExportInScript")+`
# `+s.marker("Script")+`
echo $Output
sbcast $0 $Broadcast
srun true $StepArgument
srun --export=ALL,KEY=$StepExport true
echo $MUSTER_SECRET >secret
sleep infinity`), s.marker("Argument"))
	s.service("create", "web", "--ready=/?"+s.marker("ServiceReadyQuery"), s.script("sleep infinity # "+s.marker("ServiceScript")))
	s.service("key", "create", "web", s.marker("ServiceKeyName"))
	for _, id := range []job.ID{
		s.sbatch("-wn1", "--mem=200", "--wrap", "echo ValueError: $Error; exit 1 # "+s.marker("Wrap"), "--export", "ALL,KEY=a "+s.marker("Export")),
		s.sbatch("--no-requeue", "--stage-in=/"+s.marker("PathOfFailedCopy"), s.script("true")),
	} {
		s.awaitEnd(id)
	}
	s.secret = s.awaitFile("secret")
	return running
}

func (s *site) service(args ...string) string {
	s.t.Helper()
	return s.RunAs(s.t, owner, s.dir, "muster", append([]string{"service"}, args...)...)
}

// plantAll creates the jobs, and notes them and their blobs.
func (s *search) plantAll(p *peer) {
	invoke := func(call *api.Call, reply wire.Message) {
		s.t.Helper()
		body, err := p.call(s.t.Context(), call)
		s.check(err)
		s.check(wire.Decode(body, reply))
	}
	step := api.StepRequest{Job: s.plantWithCommands(), Relative: -1, Overlap: true, Tasks: 1}
	s.plant(reflect.ValueOf(&step).Elem(), "Step")
	invoke(api.MethodStep.NewCall(&step), new(api.StepReply))

	request := job.Request{Recovery: job.RecoveryOptions{HangTimeout: 600, Progress: job.ProgressFile}}
	s.plant(reflect.ValueOf(&request).Elem(), "")
	image, bundle := request.Container, &job.Container{Bundle: request.Container.Bundle} // they exclude each other
	image.Bundle = ""
	request.Batch.Snapshot.ID = strings.Repeat("0", 32)
	var submitted api.SubmitReply
	for _, request.Container = range []*job.Container{image, bundle, image} {
		invoke(api.MethodSubmit.NewCall(&api.SubmitRequest{Script: []byte("#!/bin/sh\n"), Jobs: []api.SubmitJob{{Request: request, Hold: true}}}), &submitted)
	}
	s.RunAs(s.t, owner, s.dir, "scancel", submitted.Jobs[0].String())

	entry := api.CrontabEntry{Cron: job.Cron{Spec: "0 0 29 2 *"}, Script: []byte("#!/bin/sh\n" + s.marker("CronScript"))}
	entry.Job.Request = job.Request{Name: "cron", Batch: job.Batch{WorkDir: "/"}}
	invoke(api.MethodSetCrontab.NewCall(&api.CrontabRequest{Text: "# " + s.marker("Crontab"), Entries: []api.CrontabEntry{entry}}), new(api.CrontabResult))

	s.await("the replica runs", func() bool { return strings.Contains(s.service("show", "web", "--json"), "RUNNING") })
	var list api.JobList
	invoke(api.MethodJobs.NewCall(&api.JobQuery{Fields: api.JobRequest, AnyState: true}), &list)
	for _, r := range list.Jobs {
		s.jobs = append(s.jobs, r.ID)
		s.blobs = append(s.blobs, r.Request.Batch.Script, r.Request.Batch.Environment)
	}
}

// findings holds the markers that one role has seen, with a place where each appeared.
type findings struct {
	secret string
	mu     sync.Mutex
	places map[string]string
}

func (f *findings) scan(place string, data []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, match := range markerPattern.FindAllSubmatch(data, -1) {
		f.places[strings.ReplaceAll(string(match[1]), "_", ".")] = place
	}
	if bytes.Contains(data, []byte(f.secret)) {
		f.places[job.SecretVariable] = place
	}
}

// aim points a request at a job and its node, and sets all of its switches.
func aim(v reflect.Value, id job.ID, switches bool) {
	for field, value := range v.Fields() {
		switch target := value.Addr().Interface().(type) {
		case *job.ID:
			*target = id
		case *api.JobRef:
			target.ID = id
		case *[]api.JobRef:
			*target = []api.JobRef{{ID: id}}
		case *api.JobFields:
			*target = math.MaxUint32
		case *api.ListKinds:
			*target = ^*target
		case *bool:
			*target = switches || field.Name == "AnyState"
		case *api.JobQuery:
			aim(value, id, switches)
		case *string:
			if field.Name == "Node" {
				*target = "n1"
			}
		}
	}
}

// streamTime is how long a response that waits for events is read.
const streamTime = 500 * time.Millisecond

// callRPCs makes either all reads or all writes, for each job.
func (s *search) callRPCs(p *peer, f *findings, reads bool) {
	var polls sync.WaitGroup
	defer polls.Wait()
	for _, m := range handler.Methods() {
		if m.ReadOnly != reads {
			continue
		}
		bodies := map[string]bool{}
		for _, id := range s.jobs {
			if m.NewRequest == nil {
				bodies[fmt.Sprintf(`{"id": "%d", "name": "n1", "file": "stdout", "limit": 100, "q": "MARK"}`, id)] = true
				continue
			}
			for _, switches := range []bool{false, true} {
				request := m.NewRequest()
				aim(reflect.ValueOf(request).Elem(), id, switches)
				bodies[string(wire.Encode(nil, request))] = true
			}
		}
		for body := range bodies {
			call := func(limit time.Duration) {
				ctx, cancel := context.WithTimeout(s.t.Context(), limit)
				defer cancel()
				reply, err := p.call(ctx, &api.Call{Method: m.Name, Body: []byte(body), Read: m.Read})
				f.scan(m.Name, reply)
				if _, isRefusal := errors.AsType[*api.Error](err); err != nil && !isRefusal && !m.LongPoll {
					s.t.Errorf("%s: %v", m.Name, err)
				}
			}
			if m.LongPoll {
				polls.Go(func() { call(streamTime) })
			} else {
				call(time.Minute)
			}
		}
	}
}

func (s *search) fetchBlobs(p *peer, f *findings) {
	for _, hash := range s.blobs {
		stream, err := p.client.Blob(s.t.Context(), &pb.BlobRequest{Hash: hash[:]})
		for err == nil {
			var chunk *pb.BlobChunk
			chunk, err = stream.Recv()
			f.scan("Controller.Blob", chunk.GetData())
		}
	}
}

// get returns a response of any status, once the rate limit has let it pass.
func (s *site) get(url, token string) *http.Response {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, url, nil)
	s.check(err)
	request.Header.Set("Authorization", "Bearer "+token)
	request.URL.Host = "127.0.0.1:" + request.URL.Port() // for the names of services
	var response *http.Response
	s.await(url+" is served", func() bool {
		response, err = http.DefaultClient.Do(request)
		s.check(err)
		s.t.Cleanup(func() { response.Body.Close() })
		return response.StatusCode != http.StatusTooManyRequests
	})
	return response
}

// routes returns the URLs of all metrics, and of all that the OpenAPI descriptions offer for GET.
func (s *search) routes() []string {
	base := s.URL()
	var urls []string
	for _, path := range strings.Fields("/ /metrics /metrics/budgets /metrics/jobs /metrics/jobs-users-accts /metrics/nodes /metrics/partitions /metrics/scheduler /sd/nodes") {
		urls = append(urls, base+path)
	}
	var nodes []struct{ Targets []string }
	s.check(json.NewDecoder(s.get(base+"/sd/nodes", "").Body).Decode(&nodes))
	for _, n := range nodes {
		urls = append(urls, "http://"+n.Targets[0]+"/metrics")
	}
	for _, prefix := range []string{"", "/api/v1"} {
		var description struct {
			Paths map[string]struct{ Get any }
		}
		s.check(json.NewDecoder(s.get(base+prefix+"/openapi.json", "").Body).Decode(&description))
		for path, operations := range description.Paths {
			if operations.Get == nil || strings.Contains(path, "/requeue") { // in Slurm's API, a GET does that
				continue
			}
			for _, id := range s.jobs {
				urls = append(urls, base+prefix+strings.NewReplacer(
					"{id}", id.String(), "{job_id}", id.String(), "{node_name}", "n1", "/nodes/{name}", "/nodes/n1", "/search", "/search?q=MARK",
					"/services/{name}", "/services/web?user="+owner, "/reports/{name}", "/reports/waste", "/stream", "/stream?after=1",
				).Replace(strings.TrimPrefix(path, prefix)))
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(urls)))
}

func (s *search) callRoutes(urls []string, token string, f *findings) {
	var streams sync.WaitGroup
	defer streams.Wait()
	for _, url := range urls {
		response := s.get(url, token)
		read := func() {
			body, _ := io.ReadAll(response.Body) // a stream ends with an error
			f.scan(url, body)
		}
		if response.Header.Get("Content-Type") != "text/event-stream" {
			read()
			continue
		}
		time.AfterFunc(streamTime, func() { response.Body.Close() })
		streams.Go(read)
	}
}

func TestReplies_HoldOnlyWhatTheRoleMaySee(t *testing.T) {
	s := &search{site: newSite(t)}
	login, remote := s.certs("login"), filepath.Join(t.TempDir(), "certs")
	s.MustRun(s.dir, "muster", "certs", "issue", "--ca", s.certs("ctld/*"), "--role=remote", "--name=laptop", "--output", remote)
	s.plantAll(s.peer(login, owner))
	urls := s.routes()

	public := visible[service.PublicAccess]
	scripts := slices.Concat(public, visible[service.ScriptAccess])
	roles := []struct {
		name, certs, user string
		want              []string
	}{
		{"a remote host without a token", remote, owner, nil},
		{"an idle node in the owner's name", s.certs("noded/n2"), owner, public},
		{"root on an idle node", s.certs("noded/n2"), "root", public},
		{"another user", login, otherUser, public},
		{"a coordinator", login, coordinator, public},
		{"an operator", login, operator, scripts},
		{"an administrator", login, administrator, scripts},
		{"the owner", login, owner, s.planted}, // which shows that each marker can be found
	}
	found := make([]findings, len(roles))
	for i, role := range roles {
		found[i] = findings{secret: s.secret, places: map[string]string{}}
		p := s.peer(role.certs, role.user)
		s.callRPCs(p, &found[i], true)
		s.fetchBlobs(p, &found[i])
		if role.certs == login {
			s.callRoutes(urls, s.Token(t, role.user), &found[i])
		}
	}
	for i, role := range roles {
		s.callRPCs(s.peer(role.certs, role.user), &found[i], false) // last, because some end the jobs
		for name, place := range found[i].places {
			if !slices.Contains(role.want, name) {
				t.Errorf("%s sees %s in %s", role.name, name, place)
			}
		}
		for _, name := range role.want {
			if found[i].places[name] == "" {
				t.Errorf("%s does not see %s", role.name, name)
			}
		}
	}
	t.Logf("%d markers, %d jobs, %d RPCs, %d URLs", len(s.planted), len(s.jobs), len(handler.Methods()), len(urls))
}
