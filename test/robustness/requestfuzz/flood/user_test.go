package flood

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	"muster/api"
	"muster/event"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
)

const (
	v1Submit    = "/api/v1/jobs"
	slurmSubmit = "/slurm/v0.0.44/job/submit"
)

// userAttacks are open to anyone with an account.
var userAttacks = []attack{
	{"unknown keys beside a long text", func(r *round) {
		body := `{"script": "` + strings.Repeat("x", r.upTo(4*mib)) + `", ` + join(r.upTo(45_000), `"k%d": 0`) + "}"
		r.post(body, v1Submit, slurmSubmit, "/api/v1/nodes/n1/drain")
	}},
	{"long lists of small values", func(r *round) {
		r.post(`{"script": "x", "options": [`+join(r.upTo(3_000_000), "0")+"]}", v1Submit)
	}},
	{"long lists of small objects", func(r *round) {
		r.post(`{"a": [`+join(r.upTo(1_100_000), `{"":0}`)+"]}", slurmSubmit)
	}},
	{"most values that are allowed", func(r *round) {
		r.post(`{"options": [`+join(r.upTo(33_000), `{"":0}`)+"]}", v1Submit, slurmSubmit)
	}},
	{"deep objects with long keys", func(r *round) {
		depth := r.upTo(45)
		open := strings.Repeat(`{"`+strings.Repeat("k", r.upTo(100*kib))+`": `, depth)
		r.post(open+"{"+join(r.upTo(30_000), `"k%d": {}`)+"}"+strings.Repeat("}", depth), v1Submit, slurmSubmit)
	}},
	{"components with a script and node lists", func(r *round) {
		script := `"#!/bin/sh\n` + strings.Repeat("x", r.upTo(3*mib)) + `"`
		nodes := hostList(r, 24)
		component := `{"current_working_directory": "/", "environment": ["A=1"], "excluded_nodes": ["` + nodes + `"]}`
		r.post(`{"script": `+script+`, "jobs": [`+join(r.upTo(128), component)+"]}", slurmSubmit)
		r.post(`{"script": `+script+`, "working_directory": "/", "options": [`+join(r.upTo(200), `"--exclude=`+nodes+`"`)+"]}", v1Submit)
	}},
	{"event streams with large filters", func(r *round) {
		r.get(
			"/api/v1/events/stream?nodes="+url.QueryEscape(hostList(r, 240)),
			"/api/v1/events/stream?nodes="+url.QueryEscape(hostList(r, 24)),
			"/api/v1/events/stream?job="+join(r.upTo(700), "1_[0-999999:3]"),
			"/api/v1/ui/changes",
		)
	}},
	{"queries that expand", func(r *round) {
		nodes := url.QueryEscape(hostList(r, 24))
		r.get(
			"/api/v1/telemetry?nodes="+nodes+"&job=1_[0-65000]",
			"/api/v1/ui/plan?nodes="+nodes,
			"/slurmdb/v0.0.44/jobs?node="+nodes+"&step=1_[0-65000]",
			"/slurm/v0.0.44/job/x?"+strings.ReplaceAll(join(r.upTo(2500), "k%d"), ",", "&"),
		)
	}},
	{"uploads that stall", func(r *round) {
		size := r.upTo(8 * mib)
		header := fmt.Sprintf("POST %s HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n", v1Submit, r.token, size)
		request := append([]byte(header), bytes.Repeat([]byte(" "), size-1)...)
		r.repeat(r.upTo(500), 16, func(int) {
			if conn := r.dial(r.address); conn != nil {
				conn.Write(request)
			}
		})
	}},
	{"RPCs that wait with large filters", func(r *round) {
		query := &api.EventQuery{Wait: true, Filter: event.Filter{Nodes: hostList(r, 24)}}
		r.call(api.MethodEvents.Name, query, r.upTo(400))
	}},
	{"large invalid RPCs", func(r *round) {
		text := strings.Repeat("\x01", r.upTo(15*mib))
		r.call(api.MethodIncidents.Name, &api.IncidentQuery{Nodes: text}, r.upTo(4))
		r.call(api.MethodSubmit.Name, &api.SubmitRequest{Jobs: []api.SubmitJob{{Request: job.Request{Name: text}}}}, r.upTo(4))
		r.call(text[:min(len(text), 4*mib)], &api.NameQuery{}, r.upTo(4))
	}},
}

// join returns count items, separated by commas. An item may contain %d for its index.
func join(count int, item string) string {
	if !strings.Contains(item, "%d") {
		return strings.Repeat(item+",", count-1) + item
	}
	items := make([]string, count)
	for i := range items {
		items[i] = fmt.Sprintf(item, i)
	}
	return strings.Join(items, ",")
}

func hostList(r *round, prefixBytes int) string {
	return fmt.Sprintf("%s[1-%d]", strings.Repeat("n", r.upTo(prefixBytes)), r.upTo(65535))
}

// post sends a body to each of the paths, many times at once.
func (r *round) post(body string, paths ...string) {
	parallel := r.upTo(24)
	r.repeat(parallel*len(paths), parallel, func(i int) { r.send(http.MethodPost, paths[i%len(paths)], body) })
}

// get requests the paths many times, and leaves the successful responses unread.
func (r *round) get(paths ...string) {
	r.repeat(r.upTo(500), r.upTo(250), func(i int) { r.send(http.MethodGet, paths[i%len(paths)], "") })
}

func (r *round) send(method, path, body string) {
	request, err := http.NewRequestWithContext(r.held, method, "http://"+r.address+path, strings.NewReader(body))
	if err != nil {
		r.t.Error(err)
		return
	}
	request.Header.Set("Authorization", "Bearer "+r.token)
	request.Header.Set("Content-Type", "application/json")
	response, err := (&http.Transport{DisableKeepAlives: true, DisableCompression: true}).RoundTrip(request)
	if err != nil {
		return // the controller may close the connection before it has read the body
	}
	r.keep(response.Body)
	if response.StatusCode < http.StatusBadRequest {
		return
	}
	text, _ := io.ReadAll(io.LimitReader(response.Body, 2*maxErrorBytes))
	r.checkErrorSize(path, len(text))
	if response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusInternalServerError {
		r.t.Errorf("%.100s: %s: %.300s", path, response.Status, text)
	}
}

// call sends an RPC through the agent, on the given number of connections at once.
func (r *round) call(method string, request wire.Message, count int) {
	frame, err := api.AppendMessage(nil, api.FrameCall, &api.Call{Method: method, Version: version.Newest, Token: r.token, Body: wire.Encode(nil, request)})
	if err != nil {
		r.t.Error(err)
		return
	}
	r.repeat(count, count, func(int) {
		conn, err := net.Dial("unix", r.Socket())
		if err != nil {
			return
		}
		r.keep(conn)
		conn.Write(frame) // an error also ends the reads
		for {
			kind, payload, err := api.ReadFrame(conn, nil)
			if err != nil {
				return
			}
			if kind == api.FrameEnd {
				r.checkErrorSize("RPC "+method, len(payload))
				return
			}
		}
	})
}
