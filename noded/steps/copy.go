package steps

import (
	"errors"
	"slices"

	"muster/api"
	"muster/noded/shepherd"
)

// copyScript writes its standard input to a file. It writes under a temporary name and renames, so
// that no partial file is visible. api.CopyProgram describes its arguments.
//
// The destination is often in /tmp, where another user may have taken its name. It therefore enters another user's
// directory, or follows their link to one, only if the path says that it is a directory.
const copyScript = `set -e
shepherd=$1
shift
to=$1
if [ -n "$6" ]; then to="$to$SLURMD_NODENAME"; fi
fail() { echo "sbcast: error: REQUEST_FILE_BCAST($SLURMD_NODENAME): $1" >&2; exit $2; }
# Root enters the directory through no other user's link, and from then on uses only names in it.
pin_directory() {
	[ -n "$shepherd" ] || return 0
	resolved=$("$shepherd" ` + shepherd.ResolveDirCommand + ` "$(dirname "$to")" $1 2>&1) || fail "$resolved" 13
	cd -P "$resolved" && [ "$PWD" = "$resolved" ] || fail "$resolved was replaced" 13
	to=./$(basename "$to")
}
check_owner() {
	case $(stat -c %u -- "$to") in
	0 | "$(id -u)") ;;
	*) fail "$to belongs to another user; $1" 13 ;;
	esac
}
enter_directory() {
	[ -d "$to" ] || return 0
	case $to in */) ;; *) check_owner "to copy into it, end the destination with a slash" ;; esac
	to="$to/$1"
}
enter_directory "$5"
if [ -n "$7" ]; then
	to="${to}_libs"
	if [ "$7" = / ]; then
		if [ "$2" != force ] && [ -e "$to" ]; then fail "File exists" 17; fi
		pin_directory create
		mkdir -p -m 0700 "$to"
		check_owner "choose another destination"
		exit
	fi
	to="$to/$7"
elif [ "$2" = create ]; then
	if [ -n "$shepherd" ]; then
		resolved=$("$shepherd" ` + shepherd.ResolveDirCommand + ` "$(dirname "${to}x")" create 2>&1) || fail "$resolved" 13
	else mkdir -p "$(dirname "${to}x")"; fi
	enter_directory "$5"
elif [ "$2" != force ] && [ -e "$to" ]; then fail "File exists" 17; fi
dir=$(dirname "$to")
if ! [ -d "$dir" ]; then fail "No such file or directory" 2; fi
if ! [ -w "$dir" ] || ! [ -x "$dir" ]; then fail "Permission denied" 13; fi
pin_directory
# Whoever can write to the directory could replace the file with a link, so it is opened once, and only if it is new.
part=$(mktemp -u "$to.sbcast.XXXXXXXXXX")
set -C
umask 077
trap 'rm -f "$part"' EXIT
trap 'exit 1' HUP INT TERM
exec 3>"$part"
cat >&3
chmod "$3" /proc/self/fd/3
if [ -n "$4" ]; then touch -d "@$4" /proc/self/fd/3; fi
exec 3>&-
mv -fT "$part" "$to"
trap - EXIT`

// copyEnvironment replaces the user's environment, through which PATH or LD_PRELOAD could select
// other code.
const copyEnvironment = "PATH=/usr/local/bin:/usr/bin:/bin\x00"

// isContainerTransfer reports whether the command line of a hidden step is one that the container hook executes.
func isContainerTransfer(args []string) bool {
	return len(args) == 2 && slices.Contains([]string{api.FindContainerProgram, api.ExportContainerProgram, api.ImportContainerProgram}, args[0])
}

// restrictToCopy returns the start message of a hidden step with everything removed that could run
// a program other than copyScript or a container transfer. A hidden step has no record and no task prolog.
// rootsHelper is the path of muster-shepherd if the job is root's, and otherwise "".
func restrictToCopy(start *api.StepStart, rootsHelper string) (*api.StepStart, error) {
	args := start.Programs[0].Args
	switch {
	case len(args) > 0 && args[0] == api.CopyProgram:
		args = slices.Concat([]string{"/bin/sh", "-c", copyScript, args[0], rootsHelper}, args[1:])
	case !isContainerTransfer(args):
		return nil, errors.New("a hidden step can only receive a file; create an ordinary step to run a program")
	}
	return &api.StepStart{
		StepReply: start.StepReply,
		Programs:  []api.Program{{Args: args}},
		Env:       []byte(copyEnvironment),
		Dir:       start.Dir,
		Umask:     start.Umask,
		Limits:    start.Limits,
		Stdin:     start.Stdin,
		StdinRank: start.StdinRank,
		Resume:    start.Resume,
	}, nil
}
