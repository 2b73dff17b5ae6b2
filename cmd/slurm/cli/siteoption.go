package cli

import (
	"time"

	"muster/api"
	"muster/slurm/opt"
	"muster/slurm/sbatch"
)

// siteOptionsTimeout bounds the RPC that fetches site-defined options. Every mistyped option
// triggers that RPC, so it must not hang when no controller responds.
const siteOptionsTimeout = 3 * time.Second

// WithSiteOptions calls parse. If parse fails on an unrecognized long option, it adds the
// site-defined options ([[option]] in cluster.toml) to input and calls parse again. Command lines
// with only standard options therefore cost no extra RPC.
func (in *Invocation) WithSiteOptions(input *opt.Input, parse func() error) error {
	err := parse()
	if len(input.Site) > 0 || !sbatch.IsUnknownOption(err) {
		return err
	}
	for _, o := range in.fetchSiteOptions() {
		input.Site = append(input.Site, opt.SiteFlag(o.Name, o.TakesValue))
	}
	if len(input.Site) == 0 {
		return err
	}
	return parse()
}

// fetchSiteOptions returns the site-defined options, or nil if the cluster does not respond.
func (in *Invocation) fetchSiteOptions() []api.SiteOption {
	client, err := in.Connect()
	if err != nil {
		return nil
	}
	defer client.Close()
	client.SetTimeout(siteOptionsTimeout)
	var reply api.ConfigReply
	if err := api.MethodConfig.Invoke(client, nil, &reply); err != nil {
		return nil
	}
	return reply.Options
}
