package cli

import (
	"errors"
	"strings"
	"time"

	"muster/api"
	"muster/api/slurm/opt"
)

// optionsTimeout bounds the question for the site's own options: it is asked to tell a
// mistyped option from one of those, also where no controller answers.
const optionsTimeout = 3 * time.Second

// WithSite reads options, and if there is one that Slurm has not, again with those of the
// site's own ([[option]] in the cluster file). So the others cost no question.
func (in *Invocation) WithSite(input *opt.Input, read func() error) error {
	err := read()
	var usage *opt.UsageError
	if len(input.Site) > 0 || !errors.As(err, &usage) || !strings.HasPrefix(usage.Text, "unrecognized option '--") {
		return err
	}
	for _, o := range in.siteOptions() {
		input.Site = append(input.Site, opt.SiteFlag(o.Name, o.Value))
	}
	if len(input.Site) == 0 {
		return err
	}
	return read()
}

// siteOptions asks for the site's own options; there are none if nobody answers.
func (in *Invocation) siteOptions() []api.SiteOption {
	client, err := in.Connect()
	if err != nil {
		return nil
	}
	defer client.Close()
	client.SetTimeout(optionsTimeout)
	var reply api.ConfigReply
	if _, err := client.Ask(api.MethodConfig, &api.NameQuery{}, &reply); err != nil {
		return nil
	}
	return reply.Options
}
