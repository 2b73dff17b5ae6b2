package submit

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"muster/api"
	"muster/internal/retry"
	"muster/internal/sharedpath"
	"muster/job"
)

// markDirectories appends a slash to the destinations that are existing directories. If each node decided that, the
// layout of the results would depend on which node or which try came first.
func markDirectories(results []job.FileCopy) {
	for i, c := range results {
		if !filepath.IsAbs(c.To) || strings.HasSuffix(c.To, "/") {
			continue
		}
		if info, err := os.Stat(strings.ReplaceAll(c.To, "%%", "%")); err == nil && info.IsDir() {
			results[i].To += "/"
		}
	}
}

// checkDestinations refuses what the nodes would refuse, but only after the job has run.
func checkDestinations(results []job.FileCopy) error {
	for _, c := range results {
		if !filepath.IsAbs(c.To) {
			continue
		}
		if err := sharedpath.CheckDestination(strings.ReplaceAll(c.To, "%%", "%")); err != nil {
			return fmt.Errorf("--stage-out: %w", err)
		}
	}
	return nil
}

// progressInterval is the time between updates of the progress bar.
const progressInterval = time.Second

// showStaging draws the progress of a job's staging on a terminal, until the returned function is called.
func showStaging(socket string, id job.ID, terminal io.Writer) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var drawing sync.WaitGroup
	drawing.Go(func() {
		client := api.New(socket)
		defer client.Close()
		client.SetTimeout(3 * progressInterval)
		bar := stagingBar{terminal: terminal}
		defer bar.draw(nil)
		for retry.Wait(ctx, progressInterval) {
			var reply api.TransfersReply
			if api.MethodTransfers.Invoke(client, &api.WhyRequest{Job: api.JobRef{ID: id}}, &reply) == nil { // the wait reports outages
				bar.draw(reply.Transfers)
			}
		}
	})
	return func() {
		cancel()
		drawing.Wait()
	}
}

// stagingBar is a progress bar below a line that names the transfer.
type stagingBar struct {
	terminal io.Writer
	label    string // of the transfer on display; "" if there is none
}

// draw shows the first of the transfers, or erases the bar if there is none.
func (b *stagingBar) draw(transfers []api.Transfer) {
	if b.label != "" {
		fmt.Fprint(b.terminal, "\r\x1b[K")
	}
	if len(transfers) == 0 {
		b.label = ""
		return
	}
	if label := transfers[0].Label(); label != b.label {
		b.label = label
		fmt.Fprintf(b.terminal, "sbatch: %s\n", label)
	}
	fmt.Fprint(b.terminal, transfers[0].Status.Bar())
}
