// Package scripts tests the commands from the outside. Each file in testdata is a script that
// runs the real programs, usually against a development cluster of its own.
//
// # Running scripts
//
//	go test ./test/e2e/scripts
//	go test ./test/e2e/scripts -v -run TestScripts/scrontab
//
// The test builds the programs first. The -v flag prints every command and its
// output, and -testwork keeps the scripts' working directories. A script that fails keeps its
// cluster's logs and prints where they are.
//
// # Writing a script
//
// A script is a txtar archive: a list of commands followed by the files that they need. See
// [github.com/rogpeppe/go-internal/testscript] for the syntax and the standard commands.
//
//	# A held job runs once it is released.
//	cluster
//	exec sbatch --parsable --hold --wrap true
//	capture JOB '^(\d+)$'
//	exec scontrol release $JOB
//	eventually '^COMPLETED$' sacct -nXP -j $JOB -o state
//
// This package adds four commands. In their patterns, ^ and $ match at line boundaries.
//
//	cluster [flag...]
//		Start a cluster named dev that stops when the script ends. It has one controller, c1,
//		and two nodes, n1 and n2, with 2 CPUs and 1000 MB each. The flags are passed to
//		"muster dev up" and override these defaults; --conf needs an absolute path.
//		The command sets $CLUSTER to the cluster's directory, $MUSTER_CONF to its cluster.toml
//		and $MUSTER_SOCKET to its socket.
//
//	capture name pattern
//		Set the variable name to the first group of pattern in the last standard output.
//
//	[!] eventually pattern program [arg...]
//		Run the program until it succeeds and its standard output matches pattern or, with !,
//		does not match. Fail after 30 seconds.
//
//	exits code program [arg...]
//		Run the program and check its exit code.
//
// $USER and $UID identify the user who runs the test and administers the cluster. Scripts must
// pass both as root and as an ordinary user, and may rely only on sh and the POSIX utilities. The
// condition [root] holds when the test runs as root.
//
// Open a script with a comment that says what it checks. Check the output or the effect of every
// command, capture job IDs instead of assuming them, and wait with eventually instead of sleep.
// Match Slurm-compatible output exactly, but only the key words of Muster's own messages.
package scripts
