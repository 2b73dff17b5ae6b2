package main

import (
	"errors"

	"github.com/urfave/cli/v2"

	"muster/api/convert"
	"muster/cmd/muster/cmdline"
)

// withJSONError makes an action that fails with --json also print the error as the REST API would. A statusError follows
// the action's own document, so nothing is added for it.
func withJSONError(action cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		err := action(c)
		if _, hasPrinted := errors.AsType[*statusError](err); err != nil && !hasPrinted && c.Bool("json") {
			cmdline.PrintJSON(c, convert.CommandError(err)) // the error itself is reported in any case
		}
		return err
	}
}
