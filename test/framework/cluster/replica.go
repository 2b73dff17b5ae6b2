package cluster

// ReplicaScript is the script of a service on n1 that answers every request with the IDs of its job and its process.
const ReplicaScript = `#!/bin/sh
#SBATCH --nodelist=n1 --mem=100 --output=/dev/null
exec perl -MIO::Socket::INET -e '
$SIG{PIPE} = "IGNORE";
$server = IO::Socket::INET->new(LocalAddr => "127.0.0.1:$ENV{MUSTER_PORT}", Listen => 16) or die "listen: $!";
while ($client = $server->accept) {
	1 while <$client> =~ /\S/;
	print $client "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\njob $ENV{SLURM_JOB_ID}, process $$";
	close $client;
}'
`
