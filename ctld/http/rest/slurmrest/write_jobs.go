package slurmrest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/slurm"
	"muster/slurm/dataparser"
	"muster/slurm/message"
)

// Query parameters of the operations on jobs.
var (
	killJobQuery  = []string{"signal", "flags"}
	killJobsQuery = []string{
		"signal", "flags", "jobs", "account", "job_name", "job_state", "nodes", "partition", "qos", "reservation",
		"user_id", "user_name", "wckey",
	}
	requeueQuery = []string{"Incomplete", "Hold", "SpecialExit"}
)

func submitJob(c *call) error {
	request, err := convertBody(c, func(body *message.Object) (*api.SubmitRequest, error) {
		return message.Submit(body, &c.client.Caller, time.Now())
	})
	if err != nil {
		return err
	}
	var reply api.SubmitReply
	if err := invoke(c, api.MethodSubmit, request, &reply); err != nil {
		return fmt.Errorf("batch job submission failed: %w", err)
	}
	c.reply(func(w *dataparser.Writer) { writeSubmission(w, &reply) })
	return nil
}

func writeSubmission(w *dataparser.Writer, reply *api.SubmitReply) {
	w.Int("job_id", int64(reply.Jobs[0]))
	w.String("step_id", "batch")
	w.String("job_submit_user_msg", strings.Join(reply.Messages, "\n"))
}

func allocateJob(*call) error {
	return errorf(api.CodeNotSupported, "", "the REST API cannot create an allocation; submit a batch job or use salloc")
}

// targetJob returns the job ID in the request's path.
func (c *call) targetJob() (string, error) {
	id := c.request.PathValue("job_id")
	if _, err := slurm.ParseJobSpec(id); err != nil {
		return "", errorf(api.CodeNoSuchJob, "job_id", "invalid job ID %.40q", id)
	}
	return id, nil
}

func updateJob(c *call) error {
	id, err := c.targetJob()
	if err != nil {
		return err
	}
	update, err := convertBody(c, func(body *message.Object) (*message.JobUpdate, error) {
		return message.UpdateJob(body, &c.client.Caller)
	})
	if err != nil {
		return err
	}
	failures, err := applyJobUpdate(c, id, update)
	if err != nil {
		return err
	}
	c.addFailures(failures)
	c.reply(func(w *dataparser.Writer) { writeJobResults(w, "results", failures) })
	return nil
}

// applyJobUpdate sets the fields and then holds or releases the job, so that a released job cannot start
// with its old fields.
func applyJobUpdate(c *call, id string, update *message.JobUpdate) ([]api.Failure, error) {
	var updated, controlled api.ChangeReply
	defer func() {
		for _, line := range append(updated.Messages, controlled.Messages...) {
			c.warnf("job_submit.lua", "%s", line)
		}
	}()
	if len(update.Pairs) > 0 {
		request := &api.UpdateRequest{Action: "update", Pairs: slices.Insert(update.Pairs, 0, api.Pair{Name: "JobId", Value: id})}
		if err := invoke(c, api.MethodUpdateJob, request, &updated); err != nil {
			return nil, err
		}
	}
	if update.Verb == "" || len(updated.Failures) > 0 {
		return updated.Failures, nil
	}
	err := invoke(c, api.MethodControlJob, &api.ControlRequest{Verb: update.Verb, Jobs: []string{id}}, &controlled)
	return controlled.Failures, err
}

// addFailures adds an error to the response for each job that could not be changed.
func (c *call) addFailures(failures []api.Failure) {
	for _, f := range failures {
		c.addError(jobError(f))
	}
}

func jobError(f api.Failure) error {
	if f.Target == "" {
		return f.Err()
	}
	return fmt.Errorf("job %s: %w", f.Target, f.Err())
}

// numericJobID returns the number at the start of a job ID, such as 12 for 12_3, or 0.
func numericJobID(id string) int64 {
	spec, _ := slurm.ParseJobSpec(id)
	return int64(spec.ID)
}

// writeJobResults writes a job_array_response_array.
func writeJobResults(w *dataparser.Writer, key string, failures []api.Failure) {
	w.List(key, func() {
		for _, f := range failures {
			document := toFailure(jobError(f)).document
			w.Map("", func() {
				w.Int("job_id", numericJobID(f.Target))
				w.String("step_id", f.Target)
				w.String("error", document.Text)
				w.Int("error_code", int64(document.Number))
				w.String("why", f.Text)
			})
		}
	})
}

func killJob(c *call) error {
	id, err := c.targetJob()
	if err != nil {
		return err
	}
	kill, err := convertObject(c, message.FromQuery(c.query, killJobQuery), func(query *message.Object) (*message.Kill, error) {
		return message.KillJob(query, id)
	})
	if err != nil {
		return err
	}
	if !kill.Requeue {
		return sendKill(c, kill)
	}
	var reply api.ChangeReply
	if err := invoke(c, api.MethodControlJob, &api.ControlRequest{Verb: "requeue", Jobs: []string{id}}, &reply); err != nil {
		return err
	}
	c.addFailures(reply.Failures)
	c.reply(func(w *dataparser.Writer) { writeKillStatus(w, reply.Failures) })
	return nil
}

// killJobs takes the filter from the query string if the request has no body, which some HTTP clients
// cannot send with DELETE.
func killJobs(c *call) error {
	filter := message.FromQuery(c.query, killJobsQuery)
	if c.request.ContentLength != 0 {
		if len(c.query) > 0 {
			return errorf(api.CodeBadRequest, "", "give the filter either in the body or in the query string")
		}
		body, err := c.readBody()
		if err != nil {
			return err
		}
		filter = body
	}
	kill, err := convertObject(c, filter, message.KillJobs)
	if err != nil {
		return err
	}
	return sendKill(c, kill)
}

// sendKill cancels or signals jobs. The request as a whole fails only if it reaches no job, and a job that
// has already ended is not a failure.
func sendKill(c *call, kill *message.Kill) error {
	var reply api.CancelReply
	if err := invoke(c, api.MethodCancel, &kill.Request, &reply); err != nil {
		return err
	}
	var status, failures []api.Failure
	for _, j := range reply.Jobs {
		result := api.Failure{Target: j.Job, Errno: j.Errno, Text: j.Failure}
		switch {
		case j.Failure != "":
			failures = append(failures, result)
		case !j.Known:
			result.Errno, result.Text = api.CodeNoSuchJob, api.CodeNoSuchJob.Text()
			failures = append(failures, result)
		case j.Finished:
			result.Errno, result.Text = api.CodeFinished, api.CodeFinished.Text()
		}
		if result.Text != "" || kill.Verbose {
			status = append(status, result)
		}
	}
	switch {
	case len(reply.Jobs) == 0:
		c.warnf("", "No active job matches the filter")
	case len(failures) == len(reply.Jobs):
		c.addFailures(failures)
	case len(failures) > 0:
		c.warnf("", "%d of %d jobs were not signaled; see status", len(failures), len(reply.Jobs))
	}
	c.reply(func(w *dataparser.Writer) { writeKillStatus(w, status) })
	return nil
}

// writeKillStatus writes a kill_jobs_resp_msg. A result without a text is a success.
func writeKillStatus(w *dataparser.Writer, results []api.Failure) {
	w.List("status", func() {
		for _, result := range results {
			document := dataparser.Error{Text: "No error"}
			if result.Text != "" {
				document = toFailure(jobError(result)).document
			}
			w.Map("", func() {
				w.Map("error", func() {
					w.String("string", document.Text)
					w.Int("code", int64(document.Number))
					w.String("message", result.Text)
				})
				w.String("step_id", result.Target)
				w.NonZeroNumber("job_id", numericJobID(result.Target))
				w.Map("federation", func() { w.String("sibling", "") })
			})
		}
	})
}

func requeueJob(c *call) error {
	id, err := c.targetJob()
	if err != nil {
		return err
	}
	request, err := convertObject(c, message.FromQuery(c.query, requeueQuery), func(query *message.Object) (*api.ControlRequest, error) {
		return message.RequeueJob(query, id)
	})
	if err != nil {
		return err
	}
	var reply api.ChangeReply
	if err := invoke(c, api.MethodControlJob, request, &reply); err != nil {
		return err
	}
	c.addFailures(reply.Failures)
	c.reply(func(w *dataparser.Writer) { writeJobResults(w, "status", reply.Failures) })
	return nil
}

func requeueJobs(c *call) error {
	request, err := convertBody(c, message.RequeueJobs)
	if err != nil {
		return err
	}
	var reply api.ChangeReply
	if err := invoke(c, api.MethodControlJob, request, &reply); err != nil {
		return err
	}
	c.addFailures(reply.Failures)
	c.reply(func(w *dataparser.Writer) {
		w.List("status", func() {
			for _, f := range reply.Failures {
				writeJobResults(w, "", []api.Failure{f})
			}
		})
	})
	return nil
}
