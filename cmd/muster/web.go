package main

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/cmd/muster/cmdline"
)

func webCommand() *cli.Command {
	return &cli.Command{
		Name:      "web",
		Usage:     "print a one-time link that signs you in to the web interface",
		UsageText: "muster web [--url URL] [JOB | PAGE]",
		Description: "The link works once, within 5 minutes. Anyone who opens it acts as you, so do not share it.\n" +
			"It leads to the overview, to a job by its ID or name, or to a page such as nodes or nodes/gpu017.",
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name: "url", Usage: "`URL` at which your browser reaches a controller, such as through an SSH tunnel",
				DefaultText: "$MUSTER_URL, web.url in cluster.toml, or a running controller",
			},
		},
		Action: cmdline.WithArgs(0, 1, "a job's ID or name, or a page", printWebLink),
	}
}

// webPages are the top-level pages of the web interface. They take precedence over the names of jobs.
var webPages = []string{"jobs", "services", "schedule", "nodes", "teams", "usage", "incidents", "messages"}

func printWebLink(c *cli.Context) (err error) {
	page := c.Args().First()
	if page != "" && !strings.ContainsAny(page, "/?") && !slices.Contains(webPages, page) {
		if page, err = resolveJob(c, page, toRead); err != nil {
			return err
		}
	}
	link, err := newWebLink(c.String("url"), page)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(c.App.Writer, link)
	return err
}

// newWebLink returns a one-time sign-in link to a page. If address is "", it chooses a controller.
func newWebLink(address, page string) (string, error) {
	ticket := rand.Text()
	var reply api.WebLinkReply
	if err := invoke(api.MethodWebLink, &api.WebLinkRequest{Ticket: sha256.Sum256([]byte(ticket))}, &reply); err != nil {
		return "", err
	}
	base := strings.TrimSuffix(os.Getenv("MUSTER_URL"), "/")
	switch {
	case address != "":
		base = strings.TrimSuffix(address, "/")
	case base == "" || slices.Contains(reply.Down, base):
		base = reply.URL
	}
	if base == "" {
		return "", errors.New("no running controller serves HTTP; set http_port in cluster.toml, or use --url")
	}
	return webLink(base, ticket, page), nil
}

var jobIDPattern = regexp.MustCompile(`^[0-9]+([_+][0-9]+)?$`)

// webLink returns the link to a page. The ticket is in the fragment, which browsers do not send, so it
// stays out of the logs of proxies and survives link previews.
func webLink(base, ticket, page string) string {
	link := base + "/login#ticket=" + ticket
	switch {
	case page == "":
		return link
	case jobIDPattern.MatchString(page):
		page = "jobs/" + page
	}
	return link + "&next=" + url.QueryEscape("/"+strings.TrimPrefix(page, "/"))
}
