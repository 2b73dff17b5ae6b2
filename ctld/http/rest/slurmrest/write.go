package slurmrest

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"muster/api"
	"muster/slurm/dataparser"
	"muster/slurm/message"
)

// writeOperations returns the operations that change the cluster.
func writeOperations() []operation {
	submit := reads(func(o *message.Object) (*api.SubmitRequest, error) {
		return message.Submit(o, &api.Caller{}, time.Time{})
	})
	update := reads(func(o *message.Object) (*message.JobUpdate, error) { return message.UpdateJob(o, &api.Caller{}) })
	nodes := reads(func(o *message.Object) (*api.UpdateRequest, error) { return message.UpdateNodes(o, "") })
	return []operation{
		{
			method: http.MethodPost, path: "/slurm/job/submit", summary: "Submit a batch job",
			body: submit, result: exampleSubmission, handle: submitJob,
		},
		{method: http.MethodPost, path: "/slurm/job/allocate", summary: "Not supported: always fails", handle: allocateJob},
		{
			method: http.MethodPost, path: "/slurm/job/{job_id}", summary: "Update, hold or release a job",
			body: update, result: exampleJobResults("results"), handle: updateJob,
		},
		{
			method: http.MethodDelete, path: "/slurm/job/{job_id}", summary: "Cancel or signal a job",
			query: killJobQuery, result: exampleKillStatus, handle: killJob,
		},
		{
			method: http.MethodDelete, path: "/slurm/jobs", summary: "Cancel or signal the jobs that match a filter",
			query: killJobsQuery, body: reads(message.KillJobs), result: exampleKillStatus, handle: killJobs,
		},
		{
			method: http.MethodGet, path: "/slurm/job/{job_id}/requeue", summary: "Requeue a job", since: dataparser.V45,
			query: requeueQuery, result: exampleJobResults("status"), handle: requeueJob,
		},
		{
			method: http.MethodPost, path: "/slurm/jobs/requeue", summary: "Requeue jobs", since: dataparser.V45,
			body: reads(message.RequeueJobs), result: exampleRequeueStatus, handle: requeueJobs,
		},
		{method: http.MethodPost, path: "/slurm/node/{node_name}", summary: "Update a node", body: nodes, handle: updateNodes},
		{method: http.MethodPost, path: "/slurm/nodes", summary: "Update nodes", body: nodes, handle: updateNodes},
		{method: http.MethodPost, path: "/slurm/new/node", summary: "Create nodes", since: dataparser.V44, body: reads(message.CreateNodes), handle: createNodes},
		{
			method: http.MethodDelete, path: "/slurm/node/{node_name}", summary: "Delete a node",
			handle: deleteObject(api.MethodUpdateNode, "NodeName", "node_name"),
		},
		{
			method: http.MethodPost, path: "/slurm/partitions", summary: "Create or update partitions", since: dataparser.V45,
			body: reads(message.Partitions), handle: setPartitions,
		},
		{
			method: http.MethodDelete, path: "/slurm/partition/{partition_name}", summary: "Delete a partition", since: dataparser.V45,
			handle: deleteObject(api.MethodUpdatePartition, "PartitionName", "partition_name"),
		},
		{
			method: http.MethodPost, path: "/slurm/reservation", summary: "Create or update a reservation", since: dataparser.V43,
			body: reads(message.Reservation), result: exampleReservationDescs, handle: setReservation,
		},
		{
			method: http.MethodPost, path: "/slurm/reservations", summary: "Create or update reservations", since: dataparser.V43,
			body: reads(message.Reservations), result: exampleReservationDescs, handle: setReservations,
		},
		{
			method: http.MethodDelete, path: "/slurm/reservation/{reservation_name}", summary: "Delete a reservation",
			handle: deleteObject(api.MethodUpdateReservation, "ReservationName", "reservation_name"),
		},
		{method: http.MethodGet, path: "/slurm/reconfigure", summary: "Check that the current configuration is in effect", handle: reconfigure},
	}
}

// unsupportedWrite returns an error if a request is a write to /slurmdb, and otherwise nil. It is
// for requests that match no operation.
func unsupportedWrite(r *http.Request) error {
	isWrite := r.Method == http.MethodPost || r.Method == http.MethodDelete
	for _, version := range dataparser.Versions() {
		if isWrite && strings.HasPrefix(r.URL.Path, "/slurmdb/"+version.String()+"/") {
			return errorf(api.CodeNotSupported, "", "%s %s is not supported; post accounts, users, associations or qos, or use sacctmgr", r.Method, r.URL.Path)
		}
	}
	return nil
}

// readBody parses the request body, to which package web has applied its limits.
func (c *call) readBody() (*message.Object, error) {
	data, err := io.ReadAll(c.request.Body)
	if err != nil {
		return nil, errorf(api.CodeBadRequest, "", "read the request body: %v", err)
	}
	body, err := message.Parse(data)
	return body, messageFailure(err)
}

// convertBody reads the request body and converts it.
func convertBody[T any](c *call, convert func(*message.Object) (T, error)) (T, error) {
	body, err := c.readBody()
	if err != nil {
		var zero T
		return zero, err
	}
	return convertObject(c, body, convert)
}

// convertObject converts an object and adds the warnings about it to the response.
func convertObject[T any](c *call, o *message.Object, convert func(*message.Object) (T, error)) (T, error) {
	value, err := convert(o)
	for _, w := range o.Warnings() {
		c.warnf(w.Path, "%s", w.Text)
	}
	return value, messageFailure(err)
}

var messageErrorNumbers = map[message.Kind]api.Code{
	message.Malformed:          api.CodeParse,
	message.WrongType:          api.CodeConversion,
	message.Invalid:            api.CodeBadRequest,
	message.Unsupported:        api.CodeNotSupported,
	message.Denied:             api.CodeDenied,
	message.MissingScript:      api.CodeNoScript,
	message.MissingEnvironment: api.CodeNoEnvironment,
	message.MissingDirectory:   api.CodeNoWorkDir,
}

// messageFailure converts a *message.Error and returns any other error unchanged.
func messageFailure(err error) error {
	if e, ok := errors.AsType[*message.Error](err); ok {
		return errorf(messageErrorNumbers[e.Kind], e.Path, "%v", e)
	}
	return err
}

// change makes an RPC that changes one object.
func (c *call) change(method api.UpdateMethod, request *api.UpdateRequest) (*api.ChangeReply, error) {
	var reply api.ChangeReply
	if err := invoke(c, method, request, &reply); err != nil {
		return nil, err
	}
	if len(reply.Failures) > 0 {
		f := reply.Failures[0]
		return nil, fmt.Errorf("%s: %w", f.Target, f.Err())
	}
	return &reply, nil
}
