package main

import (
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"muster/api"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/cmd/muster/cmdline"
	"muster/internal/english"
	"muster/internal/table"
)

// maxLastLineBytes bounds a line in the table of an array.
const maxLastLineBytes = 300

// mayBeArray reports whether err may be the refusal to list the files of a whole array, and the options suit its table.
func mayBeArray(c *cli.Context, err error) bool {
	wantsLastLine := !c.Bool("follow") && !c.Bool("raw") && (!c.IsSet("tail") || c.Uint("tail") == 1)
	return wantsLastLine && hasKind(err, api.ErrInvalid)
}

// showArrayLogs prints the table of an array. It returns refusal if the job is none.
func showArrayLogs(c *cli.Context, client *api.Client, id string, refusal error) error {
	query := &viewrpc.TaskOutputQuery{JobQuery: viewrpc.JobQuery{ID: id}, File: c.String("file")}
	var tasks []v1.TaskOutput
	for {
		page, err := cmdline.ReadView(client, viewrpc.MethodTaskOutput, query)
		if hasKind(err, api.ErrState) {
			return refusal
		}
		if err != nil {
			return err
		}
		tasks = append(tasks, page.Items...)
		if query.Cursor = page.NextCursor; query.Cursor == "" {
			break
		}
	}
	if c.Bool("json") {
		return cmdline.PrintJSON(c, v1.NewList(tasks))
	}
	t := table.NewWriter(c.App.Writer, 1)
	t.Row("INDEX", "STATE", "PEAK MEMORY", "LAST LINE")
	for _, task := range tasks {
		index, memory := task.PendingTasks, "-"
		if task.Index != nil {
			index = fmt.Sprint(*task.Index)
		}
		if task.PeakMemory > 0 {
			memory = english.Megabytes((task.PeakMemory + v1.MiB - 1) / v1.MiB)
		}
		t.Row(index, task.State, memory, describeLastLine(&task))
	}
	return t.Flush()
}

func describeLastLine(task *v1.TaskOutput) string {
	line := english.Abridge(english.Printable(task.LastLine), maxLastLineBytes)
	switch {
	case task.Status == v1.FileUnknown:
		return fmt.Sprintf("(not read; try muster logs %s)", task.ID)
	case task.Status != "" && task.Status != v1.FileOK:
		return fmt.Sprintf("(%s: %s)", printable(task.Path), fileProblems[task.Status])
	case task.ModifiedAfterEnd:
		return "(written after the task ended) " + line
	}
	return line
}

func hasKind(err error, kind api.ErrorKind) bool {
	rejection, ok := errors.AsType[*api.Error](err)
	return ok && rejection.Kind == kind
}
