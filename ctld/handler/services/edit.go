package services

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"muster/api"
	"muster/ctld/handler/admit"
	"muster/slurm/sbatch"
	"muster/state"
)

// maxEditBytes bounds the options of an edit, each of which is compared with all stored ones.
const maxEditBytes = 8 << 10

// editedTemplate applies the request's Edit to the current template, as muster rerun does to a job.
func (c *serviceChange) editedTemplate(ctx context.Context) (*state.Template, error) {
	old, edit := &c.old.Current, c.req.Edit
	if len(strings.Join(edit.Options, " ")) > maxEditBytes {
		return nil, api.Invalid(fmt.Sprintf("the changed options exceed %d bytes; give them with the script and --reset", maxEditBytes))
	}
	script, environment, err := admit.ReadTemplate(ctx, c.core, old)
	if err != nil {
		return nil, api.Invalid(err.Error())
	}
	original := &api.Original{Job: c.old.Name, IsOwn: true, Request: new(old.Request), Script: script, Environment: environment}
	batch := &original.Request.Batch
	batch.Command = cmp.Or(edit.Command, batch.Command)
	if len(edit.Args) > 0 {
		batch.Args = edit.Args
	}
	rerun := &sbatch.Rerun{
		Script: edit.Script, More: edit.Options, Replaces: true, SubmitLine: commandLine(c.req), UID: c.old.UID, Now: c.core.Now().Std(),
		SiteOptions: func() (options []api.SiteOption) {
			for _, o := range c.snap.Cluster().Options {
				options = append(options, api.SiteOption(o))
			}
			return options
		},
	}
	submit, warnings, err := rerun.Request(original)
	if err != nil {
		return nil, api.Invalid(err.Error())
	}
	t, blobs, messages, err := admit.Template(ctx, c.core, c.r, submit)
	if err != nil {
		return nil, err
	}
	c.blobs = blobs
	c.messages = append(warnings, messages...)
	// What is kept deserves no more trust than the host or token that it came through.
	t.Owner.Origin = c.extendOrigin(old.Owner.Origin)
	t.Unprivileged = t.Unprivileged || old.Unprivileged
	return t, nil
}
