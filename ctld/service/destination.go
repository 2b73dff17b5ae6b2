package service

import (
	"errors"
	"os/exec"
	"strings"

	"muster/api"
	"muster/conf/settings"
	"muster/internal/urlhost"
	"muster/job"
	"muster/slurm"
	"muster/state"
)

// CheckMailProgram returns an error if this controller cannot send mail.
func CheckMailProgram(c *settings.Cluster) error {
	if c.Mail.Program == "" {
		return errors.New("mail_prog is empty in [policy]")
	}
	if _, err := exec.LookPath(c.Mail.Program); err != nil {
		return errors.New("the controller lacks the mail program " + c.Mail.Program + " (mail_prog in [policy])")
	}
	return nil
}

// CheckDestination returns an error unless the cluster sends messages to such a destination. It is called again for each
// message, because the administrator may have withdrawn a host. The error has none of a URL's secrets.
func CheckDestination(c *settings.Cluster, medium job.Medium, address string) error {
	hosts := c.Notify.UserWebhookHosts
	hint := "an administrator can allow hosts with user_webhook_hosts in [notify]"
	if len(hosts) > 0 {
		hint = "webhooks may be on " + strings.Join(hosts, ", ") + "; " + hint
	}
	switch {
	case medium.String() == "":
		return api.Invalid("the kind of a destination is one of " + strings.Join(job.MediumNames(), ", "))
	case len(address) > state.MaxAddressBytes:
		return api.Errorf(api.ErrInvalid, "an address has at most %d bytes", state.MaxAddressBytes)
	case medium != job.ByMail:
		if err := urlhost.Check(hosts, address); err != nil {
			return &api.Error{Kind: api.ErrInvalid, Text: err.Error(), Hint: hint}
		}
		return nil
	case address != "" && (strings.ContainsAny(address, ",:/") || !slurm.ValidMailUser(address)):
		return api.Invalid("the address is not one mail address, such as anna@example.org")
	}
	if err := CheckMailProgram(c); err != nil {
		return &api.Error{Kind: api.ErrInvalid, Text: "no mail can be sent, because " + err.Error(), Hint: "choose a webhook instead; " + hint}
	}
	return nil
}
