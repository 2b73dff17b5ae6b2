package api

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"muster/internal/progress"
	"muster/internal/statusline"
)

// ShowProgress replaces the status lines of all later calls with a single one, for work that takes many calls. describe is
// called from another goroutine. stop erases the line, and may be called during a call.
func (c *Client) ShowProgress(describe func() string) (stop func()) {
	c.status = c.startStatus(describe)
	return c.status.Stop
}

// HideProgress turns off the status lines, for a command that shows its own.
func (c *Client) HideProgress() { c.statusOut = nil }

// startStatus returns a status line, or nil if the client shows none.
func (c *Client) startStatus(describe func() string) *statusline.Line {
	if c.statusOut == nil {
		return nil
	}
	return statusline.Start(c.statusOut, func(elapsed time.Duration) string {
		return fmt.Sprintf("%s: %s (%s)", filepath.Base(os.Args[0]), describe(), elapsed.Truncate(time.Second))
	})
}

// showCall shows the status of a call if it takes long, unless waiting is its purpose.
func (c *Client) showCall(method MethodInfo) (stop func()) {
	c.received.Store(0)
	c.method.Store(&method.Name)
	if c.status != nil || method.LongPoll || c.isWaiting {
		return func() {}
	}
	c.status = c.startStatus(c.Activity)
	return func() {
		c.status.Stop()
		c.status = nil
	}
}

// Activity says what the current call is waiting for. It may be called from any goroutine.
func (c *Client) Activity() string {
	switch received := c.received.Load(); {
	case received > 0:
		return activityOf(*c.method.Load()) + ", " + progress.Bytes(received) + " received"
	case c.isAnswering.Load():
		return activityOf(*c.method.Load())
	}
	return "waiting for a controller to answer"
}

func activityOf(method string) string {
	switch method {
	case MethodAccounting.Name, MethodFindJobs.Name, MethodIncidents.Name, MethodAudit.Name:
		return "searching the history"
	case MethodUsage.Name, MethodReliability.Name:
		return "adding up the history"
	case MethodConfigure.Name:
		return "the controller is working through the cluster file"
	case MethodCancel.Name, MethodUpdateJob.Name, MethodControlJob.Name:
		return "the controller is working through the jobs"
	case MethodSubmit.Name, MethodAllocate.Name:
		return "the controller is checking the job"
	case MethodCheckHosts.Name, MethodBundle.Name, MethodStacks.Name, MethodLogs.Name, MethodCacheList.Name, MethodCachePrune.Name:
		return "waiting for the nodes"
	}
	return "the controller is working on the request"
}

// hidingStatus returns onChunk such that what it prints does not mix with the status line.
func (c *Client) hidingStatus(onChunk func([]byte) error) func([]byte) error {
	return func(chunk []byte) error {
		defer c.status.Hide()()
		return onChunk(chunk)
	}
}
