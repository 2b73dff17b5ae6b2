package control

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
)

// scontrolToken implements "scontrol token", which prints a token that authenticates the calling
// user on other hosts.
func scontrolToken(in *cli.Invocation, _ *ScontrolOptions, args []string) int {
	var q api.UserTokenRequest
	for _, w := range args {
		name, value, _ := strings.Cut(w, "=")
		switch strings.ToLower(name) {
		case "lifespan":
			n, err := strconv.ParseUint(value, 10, 31)
			if err != nil || n == 0 {
				fmt.Fprintf(in.Stderr, "scontrol: error: lifespan=%s: want a number of seconds up to %d; tokens that never expire are not supported\n", value, math.MaxInt32)
				return 1
			}
			q.Lifetime = uint32(n)
		case "username":
			fmt.Fprintf(in.Stderr, "scontrol: error: tokens are issued only for the calling user: run scontrol token as %s, for example with runuser\n", value)
			return 1
		default:
			fmt.Fprintf(in.Stderr, "Invalid option: `%s`\n", w)
			return 1
		}
	}
	var reply api.UserTokenReply
	if code := sendChangeWithPrefix(in, "slurm_fetch_token error: ", api.MethodUserToken, &q, &reply); code != 0 {
		return code
	}
	fmt.Fprintf(in.Stdout, "SLURM_JWT=%s\n", reply.Token)
	return 0
}
