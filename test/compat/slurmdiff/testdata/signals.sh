# Functions for the signal probes; see signalSuites in probe_signals.go.

# The observer logs each signal that it catches and survives all but SIGKILL. It starts a child that
# does the same. As the batch script, it also starts srun and a child in a session of its own.
cat >observe <<'END'
use POSIX;
$role = $ARGV[0] =~ s/%t/$ENV{SLURM_PROCID}/r;
sub append { open my $f, '>>', $_[0]; print $f $_[1]; close $f }
sub srun { my $pid = fork; exec 'srun', '--overlap', @_ unless $pid; $pid }
sub pause { select undef, undef, undef, 0.1 }
if ($role eq 'script') {
	append 'srun', srun 'perl', 'observe', 'task%t';
	if ($ARGV[1]) { pause until -e 'task0.pid'; srun '-N1', '-n1', 'perl', 'observe', 'other' }
	unless (fork) { setsid; $role = 'detached' }
}
$role .= '_child' if $role ne 'detached' and not fork;
$SIG{CHLD} = 'IGNORE';
$SIG{$_} = sub { append "$role.log", "$_[0]\n" } for qw(HUP INT QUIT USR1 USR2 TERM CONT TSTP URG);
append "$role.log", '';
append "$role.pid", "$$\n";
for (1 .. 3000) { unlink "$role.ping"; pause }
END

# started N succeeds once N observers have installed their handlers.
started() { (($(cat ./*.pid 2>/dev/null | wc -l) >= $1)); }

# observe_job N ARG... submits the observer with sbatch options, sets job and waits for N observers.
observe_job() {
	job=$(submit -o out --wrap "exec perl observe script $second_step" "${@:2}")
	await started "$1"
}

# exited ROLE succeeds if an observer has exited.
exited() { ! grep -qs '^State:.[^Z]' "/proc/$(<"$1.pid")/status"; }

# await_exit [ROLE...] waits until the given observers, or all of them, have exited.
await_exit() {
	local role roles=(*.pid)
	for role in "${@:-${roles[@]%.pid}}"; do
		await exited "$role"
	done
}

# await_signal NAME waits until an observer has caught the signal, and then gives the signal time
# to reach the others.
await_signal() {
	await grep -qx "$1" ./*.log
	sleep 1
}

# report PHASE prints how often each observer has caught each signal since the last report.
report() {
	local log
	for log in *.log; do
		echo "$1 ${log%.log}=$(sort "$log" | uniq -c | awk '{ printf "%s:%s ", $2, $1 }')"
		: >"$log"
	done
}

# report_names PHASE is like report without the counts. When it ends a job for its time limit or
# for preemption, Slurm sends the tasks two SIGTERMs, which may or may not merge into one.
report_names() {
	local log
	for log in *.log; do
		echo "$1 ${log%.log}=$(sort -u "$log" | xargs)"
	done
}

# report_halted PHASE prints the observers that have exited or are stopped.
report_halted() {
	local pid tries
	for pid in *.pid; do
		: >"${pid%.pid}.ping"
	done
	for ((tries = 0; tries < 30; tries++)); do
		compgen -G '*.ping' >/dev/null || break
		sleep 0.1
	done
	echo "$1 halted=$(compgen -G '*.ping' | sort | sed 's/.ping$//' | xargs)"
}

# report_messages prints the reasons in the job's cancellation messages.
report_messages() {
	echo "messages=$(sed -n "s/.*\*\*\* \($1\) .* CANCELLED AT [^ ]* \(.*\) \*\*\*/\1 \2/p" out | sort | xargs)"
}
